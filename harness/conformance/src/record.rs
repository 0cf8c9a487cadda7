//! Creates recordings: sends the cases to a fresh real server and stores the answers.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use indexmap::IndexMap;
use tandem_targets::Cluster;
use tandem_targets::spec::is_first_generation;
use tokio::time::{Instant, sleep, sleep_until};

use super::answer::{KEPT_BODY, WHOLE_BODY};
use super::case::{Case, CaseSet, Topology};
use super::place::Fixture;
use super::play::{Pace, Player};
use super::recording::{Line, RecordedWith, WITH_FILE, cases_file, packed, read_lines};
use super::runner::{place, topology};
use super::session::NO_CONSOLE;

/// Subject and location of a recording.
#[derive(Debug)]
pub struct Recording<'a> {
    /// Name of the sequence. Its answers are stored in `NAME-cases.jsonl.gz`.
    pub sequence: &'a str,
    /// Ids of the cases with answers to replace; empty for all cases.
    pub only: &'a [String],
    /// Version of the recorded server.
    pub version: &'a str,
    /// Folder of the version (`compat/recordings/VERSION`).
    pub folder: &'a Path,
}

/// Sends all cases to a fresh server. Writes the answers, and the file's entry in `recorded-with.json`. Each file is
/// replaced atomically. Returns the number of recorded answers.
///
/// There is no expected answer for reads yet. Each read therefore waits until the last write has had time to take
/// effect, and a case with a `deadline` waits for its whole length.
///
/// # Errors
/// When a case gets no answer (the message names it), or when a file cannot be written.
pub async fn record(target: &Cluster, cases: &CaseSet, recording: &Recording<'_>) -> Result<usize> {
    let topology = topology(target).context("only one server or a cluster of three can be recorded")?;
    let (pace, settle) = match topology {
        // A real server reads a published configuration every 100 ms.
        Topology::Standalone if recording.sequence != "naming" => (Pace::standalone(), Duration::from_millis(500)),
        // From 2.0 on, lists are renewed by a task that runs every 100 ms.
        Topology::Standalone if !is_first_generation(recording.version) => {
            (Pace::standalone(), Duration::from_millis(250))
        }
        Topology::Standalone => (Pace::standalone(), Duration::from_millis(80)),
        Topology::Cluster3 => (Pace::cluster(), Duration::from_millis(2500)),
    };
    let fixture = Fixture::open().await.context("cannot open a port for health checks")?;
    let place = place(target, &fixture);
    let mut player = Player::new(&place, &pace);
    let mut lines = Vec::new();
    let mut settled = Instant::now();
    let (asked, unreachable): (Vec<_>, Vec<_>) = cases
        .select(recording.version, topology)
        .into_iter()
        .partition(|case| target.has_consoles || !case.is_of_console());
    if !unreachable.is_empty() {
        tracing::warn!("{} cases are not recorded: {NO_CONSOLE}", unreachable.len());
    }
    for (position, case) in asked.iter().enumerate() {
        player.send_ahead(asked.iter().skip(position).copied()).await;
        if let Some(seconds) = case.deadline {
            sleep(Duration::from_secs_f64(seconds)).await;
        }
        // In a cluster, most reads are only steps without a verdict. Waiting for all of them would take 15 minutes.
        if case.may_repeat(topology) && case.judged(topology) {
            sleep_until(settled).await;
        }
        let answer = player
            .ask(case, topology, false, |_| true)
            .await
            .map_err(|error| anyhow::anyhow!("case {}: {error}", case.id))?;
        if !case.may_repeat(topology) {
            settled = Instant::now() + settle;
        }
        if case.judged(topology)
            && case.unjudged.is_none()
            && (recording.only.is_empty() || recording.only.contains(&case.id))
        {
            let mut line = blank(case, topology);
            line.set_answer(&answer);
            lines.push(line);
        }
    }
    ensure!(!lines.is_empty(), "none of these cases applies to {}", recording.version);
    let when = jiff::Timestamp::now().to_string();
    let with = RecordedWith {
        how: format!(
            "the cases in their order, at one fresh {} server; reads {} ms after the last write; bodies over \
             {WHOLE_BODY} bytes cut at {KEPT_BODY} characters",
            topology.name(),
            settle.as_millis()
        ),
        when,
        artifacts: target.nodes.iter().map(|node| format!("{} {}", node.launch, node.artifact)).collect(),
        places: BTreeMap::from([(topology.name().to_owned(), place.clone())]),
    };
    let unasked: Vec<_> = unreachable.iter().map(|case| case.id.as_str()).collect();
    save(&lines, &unasked, with, topology, recording)?;
    Ok(lines.len())
}

/// The line of a case, with an empty answer.
pub(super) fn blank(case: &Case, topology: Topology) -> Line {
    Line {
        id: case.id.clone(),
        topology,
        method: case.method.clone(),
        path: case.path.clone(),
        status: 0,
        reason_phrase: false,
        content_type: None,
        body: String::new(),
        body_length: None,
        response_headers: BTreeMap::new(),
    }
}

/// Replaces the lines of the recorded cases. Lines of other runs and of `unasked` cases stay, and so do the addresses of
/// their servers. New lines then use the same addresses.
fn save(
    lines: &[Line],
    unasked: &[&str],
    mut with: RecordedWith,
    topology: Topology,
    recording: &Recording<'_>,
) -> Result<()> {
    let out = recording.folder;
    std::fs::create_dir_all(out).with_context(|| format!("cannot create {}", out.display()))?;
    let file = cases_file(recording.sequence);
    let (cases_path, with_path) = (out.join(&file), out.join(WITH_FILE));
    let mut all: BTreeMap<String, RecordedWith> = match std::fs::read_to_string(&with_path) {
        Ok(text) => serde_json::from_str(&text).with_context(|| format!("in {}", with_path.display()))?,
        Err(_) => BTreeMap::new(),
    };
    let mut kept = IndexMap::new();
    let stored = if cases_path.exists() { read_lines(&cases_path)? } else { String::new() };
    for text in stored.lines() {
        let line: Line = serde_json::from_str(text).with_context(|| format!("in {}", cases_path.display()))?;
        if line.topology != topology || !recording.only.is_empty() || unasked.contains(&line.id.as_str()) {
            kept.insert((line.topology, line.id), text.to_owned());
        }
    }
    let earlier = all.remove(&file);
    let stays = kept.keys().any(|(of, _)| *of == topology);
    for line in lines {
        let mut text = serde_json::to_string(line).context("cannot write a recording")?;
        if let Some(place) = earlier.as_ref().filter(|_| stays).and_then(|it| it.places.get(topology.name())) {
            let now = with.places.get(topology.name()).map_or(&[][..], |it| &it.members);
            for (now, then) in now.iter().zip(&place.members) {
                text = text.replace(now, then);
            }
        }
        kept.insert((topology, line.id.clone()), text);
    }
    match earlier {
        Some(earlier) if stays => with = earlier,
        Some(earlier) => earlier.places.into_iter().for_each(|(name, place)| {
            with.places.entry(name).or_insert(place);
        }),
        None => {}
    }
    all.insert(file, with);
    replace(&cases_path, packed(&kept.into_values().map(|line| line + "\n").collect::<String>())?)?;
    replace(&with_path, format!("{}\n", serde_json::to_string_pretty(&all).context("cannot write the origin")?))
}

/// Replaces a file atomically.
pub(super) fn replace(path: &Path, content: impl AsRef<[u8]>) -> Result<()> {
    let dir = path.parent().unwrap_or(Path::new("."));
    let mut file =
        tempfile::NamedTempFile::new_in(dir).with_context(|| format!("cannot write in {}", dir.display()))?;
    file.write_all(content.as_ref()).with_context(|| format!("cannot write {}", path.display()))?;
    file.persist(path).with_context(|| format!("cannot replace {}", path.display()))?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_whole_recording_keeps_the_cases_that_it_could_not_ask() {
        let folder = tempfile::tempdir().unwrap();
        let recording = Recording { sequence: "v3", only: &[], version: "3.1.0", folder: folder.path() };
        let saved = |ids: &[&str], status: u16, unasked: &[&str]| {
            let line = |id| serde_json::json!({"id": id, "topology": "standalone", "method": "GET", "path": "/", "status": status, "body": ""});
            let lines: Vec<Line> = ids.iter().map(|id| serde_json::from_value(line(id)).unwrap()).collect();
            let with = serde_json::json!({"how": "", "when": "", "artifacts": [], "places": {}});
            save(&lines, unasked, serde_json::from_value(with).unwrap(), Topology::Standalone, &recording).unwrap();
            let text = read_lines(&folder.path().join(cases_file("v3"))).unwrap();
            let lines = text.lines().map(|it| serde_json::from_str::<Line>(it).unwrap());
            lines.map(|it| format!("{} {}", it.id, it.status)).collect::<Vec<_>>()
        };
        saved(&["console", "admin", "removed"], 200, &[]);
        assert_eq!(saved(&["admin"], 400, &["console"]), ["console 200", "admin 400"]);
    }
}
