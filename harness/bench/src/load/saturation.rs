//! Measures the highest rate of a target: every connection sends its next call as soon as the last is answered.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use tandem_client::Call;
use tandem_client::load::saturate;
use tandem_results::stats::Round;

use crate::{Session, bulk};

/// Duration of a rate sample.
pub(crate) const SLICE: Duration = Duration::from_millis(250);

/// The results of a saturation.
#[derive(Debug, Default)]
pub(crate) struct SaturationDone {
    /// Successful answers per second, one value per [`SLICE`].
    pub rates: Round,
    /// Calls with the expected answer.
    pub answered: u64,
    /// Calls without the expected answer; the rates exclude them.
    pub errors: u64,
    /// Error of the first failed call.
    pub first_error: Option<String>,
}

/// Saturates the target for `time`, rounded down to whole slices. `first` is the index of the first call.
///
/// # Errors
/// When the connections cannot be opened.
pub(crate) async fn run(
    session: &Session<'_>,
    time: Duration,
    connections: usize,
    calls: Arc<[Call]>,
    first: usize,
) -> Result<SaturationDone> {
    let connections = bulk::connect(&session.cluster.nodes, connections).await?;
    let slices = (time.as_millis() / SLICE.as_millis()).max(1) as usize;
    let done = saturate(connections, calls, first, (slices, SLICE), session.stop.clone()).await?;
    let whole = done.intervals.iter().filter(|_| !session.stop.is_cancelled());
    let rates = Round::of(whole.map(|count| *count as f64 / SLICE.as_secs_f64()));
    Ok(SaturationDone { rates, answered: done.answered, errors: done.errors, first_error: done.first_error })
}
