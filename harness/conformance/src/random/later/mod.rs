//! Generated sequences for Nacos 2.x: calls of gRPC and HTTP clients, and changes that an operator makes over HTTP.
//!
//! A sequence is one conversation ([`raw`]), because its connections hold the instances. The instances are read after every
//! call, and responses are compared by their meaning.

mod calls;

use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Context as _, Result};
use futures::future::{join_all, ready};
use futures::stream::FuturesOrdered;
use futures::{StreamExt as _, TryStreamExt as _};
use tandem_client::Access;
use tandem_results::{Random, RandomDifference};
use tandem_targets::Cluster;
use tokio::time::Instant;

use self::calls::{Call, NAME};
use super::pair::Pair;
use super::session::{Options, stamp};
use crate::answer::Answer;
use crate::case::{Case, Topology};
use crate::compare::{At, noticed};
use crate::normal::Rules;
use crate::place::{Fixture, Place};
use crate::play::described;
use crate::raw::{self, Step};
use crate::runner::place;

/// Sequences that run at the same time. They wait most of the time.
const SIDE_BY_SIDE: usize = 40;

/// Seconds between a call and the read of the instances, in which real Nacos applies the call.
const SETTLE: f64 = 0.4;

/// [`SETTLE`] for a sequence that has differed, which rules out timing as the cause.
const CAREFUL: f64 = 0.9;

/// Calls between two health checks.
const CHECKED_EVERY: usize = 8;

/// Differences that are shrunk in one run.
const SHRUNK_MAX: usize = 4;

/// Runs the sequences.
///
/// # Errors
/// When a server takes no connection.
pub async fn run(reference: &Cluster, subject: &Cluster, options: &Options) -> Result<Random> {
    let began = Instant::now();
    let fixture = Fixture::open().await.context("cannot open a port")?;
    let pair = Pair { reference: place(reference, &fixture), subject: place(subject, &fixture) };
    let run = &Run { pair, stamp: stamp(), plays: AtomicU64::new(0) };
    let mut found = Random {
        reference: reference.target.clone(),
        target: subject.target.clone(),
        seed: options.seed,
        planned: options.operations,
        ..Random::default()
    };
    let (sequences, length) = options.shape();
    let play = |number| {
        let calls = calls::sequence(options.seed, number, length(number));
        async move { anyhow::Ok((number, run.judge(&calls).await?, calls)) }
    };
    let mut played = futures::stream::iter(0..sequences).map(play).buffer_unordered(SIDE_BY_SIDE);
    let mut differing = Vec::new();
    while let Some((number, (first, again), calls)) = played.next().await.transpose()? {
        found.sequences += 1;
        found.operations += calls.len() as u64;
        found.compared += first.compared;
        match again {
            Some(again) if again.difference.is_some() => differing.push((number, calls, again)),
            _ => found.unrepeated.extend(first.difference.map(|(reason, ..)| format!("sequence {number}: {reason}"))),
        }
        options.progress.iter().for_each(|progress| progress(found.sequences, sequences));
    }
    found.differing = differing.len() as u64;
    differing.truncate(SHRUNK_MAX);
    for shrunk in join_all(differing.into_iter().map(|(number, calls, played)| run.shrink(number, calls, played))).await
    {
        found.differences.push(shrunk?);
    }
    Ok(Random { duration_s: began.elapsed().as_secs_f64(), ..found })
}

struct Run {
    pair: Pair,
    stamp: u64,
    plays: AtomicU64,
}

/// The result of a conversation with both servers.
struct Played {
    compared: u64,
    /// The first responses whose difference a client would notice, with its description.
    difference: Option<(String, Answer, Answer)>,
}

impl Run {
    /// Plays a sequence, and again with longer pauses if it differs.
    async fn judge(&self, calls: &[Call]) -> Result<(Played, Option<Played>)> {
        let first = self.play(calls, SETTLE).await?;
        let again = if first.difference.is_some() { Some(self.play(calls, CAREFUL).await?) } else { None };
        Ok((first, again))
    }

    /// Plays a sequence at both servers, with a name of its own.
    async fn play(&self, calls: &[Call], settle: f64) -> Result<Played> {
        let name = format!("r{}p{}", self.stamp, self.plays.fetch_add(1, Ordering::Relaxed));
        let steps = (1..).zip(calls).flat_map(|(number, call)| {
            let checks = if number % CHECKED_EVERY == 0 { calls::keep_alive() } else { Vec::new() };
            [call.clone(), vec![Step::Pause(settle)], calls::look(), checks]
        });
        let named = |step| match step {
            Step::Ask(text) => Step::Ask(text.replace(NAME, &name)),
            Step::Send(text) => Step::Send(text.replace(NAME, &name)),
            other => other,
        };
        let steps: Vec<_> = steps.chain([calls::last_push()]).flatten().map(named).collect();
        let Pair { reference, subject } = &self.pair;
        let (expected, observed) = tokio::try_join!(responses(reference, &steps), responses(subject, &steps))?;
        let rules = Rules::of(&Case { volatile: vec!["lastRefTime".into()], ..Case::default() }, Topology::Standalone);
        let difference = expected.iter().zip(&observed).find_map(|(a, b)| {
            let reason = noticed(At { answer: a, place: reference }, At { answer: b, place: subject }, &rules)?;
            Some((reason, a.clone(), b.clone()))
        });
        Ok(Played { compared: expected.len() as u64 - 1, difference })
    }

    /// Cuts off the end of a sequence, and then leaves out runs of calls, for as long as it differs.
    async fn shrink(&self, number: u64, mut calls: Vec<Call>, mut played: Played) -> Result<RandomDifference> {
        let mut shorter: Vec<Vec<Call>> = (1..=calls.len()).map(|end| calls[..end].to_vec()).collect();
        loop {
            let tries = shorter.into_iter().map(async |calls| anyhow::Ok((self.play(&calls, SETTLE).await?, calls)));
            let differing = FuturesOrdered::from_iter(tries).try_filter(|it| ready(it.0.difference.is_some()));
            let Some(best) = pin!(differing).try_next().await? else { break };
            (played, calls) = best;
            shorter = without_runs(&calls);
        }
        let (reason, expected, observed) = played.difference.context("only a difference is shrunk")?;
        Ok(RandomDifference {
            sequence: number,
            steps: calls.into_iter().map(|raw| described(&Case { raw, ..Case::default() })).collect(),
            reason,
            expected: expected.to_result(),
            observed: Some(observed.to_result()),
            case_file: None,
        })
    }
}

/// The sequence without each run of calls, the longest runs first. The first call stays: without its subscription, no push
/// ends the conversation.
fn without_runs(calls: &[Call]) -> Vec<Vec<Call>> {
    let lengths = std::iter::successors(Some(calls.len().div_ceil(2)), |length| (*length > 1).then_some(length / 2));
    let runs = lengths.flat_map(|length| (1..calls.len()).step_by(length).map(move |at| (at, at + length)));
    runs.map(|(at, end)| [&calls[..at], calls.get(end..).unwrap_or_default()].concat()).collect()
}

/// What a server says in a conversation. The last entry marks the end, so that a missing response is a difference.
async fn responses(place: &Place, steps: &[Step]) -> Result<Vec<Answer>> {
    let said = raw::counted_answers(&raw::converse(place, &Access::default(), steps).await?.body);
    // One server may repeat a response where the other one reorders it.
    let said = said.into_iter().flat_map(|(times, it)| vec![Answer::plain(it.status, it.body); times]);
    Ok(said.chain([Answer::plain(0, "[end]".to_owned())]).collect())
}
