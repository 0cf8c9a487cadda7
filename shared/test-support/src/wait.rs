//! Waits for conditions. Each wait panics at its timeout, and names what it waited for.

use std::fmt::Display;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

/// Timeout of a wait whose length is not under test. Only a failing test spends it, so it suits the busiest machine.
pub const PATIENCE: Duration = Duration::from_secs(120);

const PAUSE_MIN: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_millis(100);

/// The pause after a failed check. It grows with the wait: short waits are exact, and long ones cost little CPU time.
#[track_caller]
fn pause(begun: Instant, limit: Duration, what: impl Display) -> Duration {
    assert!(begun.elapsed() < limit, "not within {limit:?}: {what}");
    (begun.elapsed() / 8).clamp(PAUSE_MIN, PAUSE_MAX)
}

/// Blocks until the condition holds.
#[track_caller]
pub fn until(what: impl Display, mut holds: impl FnMut() -> bool) {
    until_ok(PATIENCE, || holds().then_some(()).ok_or(&what));
}

/// Blocks until the check returns a value. Its error describes what it found instead.
#[track_caller]
pub fn until_ok<T, E: Display>(limit: Duration, mut check: impl FnMut() -> Result<T, E>) -> T {
    let begun = Instant::now();
    loop {
        match check() {
            Ok(value) => return value,
            Err(found) => std::thread::sleep(pause(begun, limit, found)),
        }
    }
}

/// [`until`] in a runtime.
pub async fn eventually(what: impl Display, mut holds: impl AsyncFnMut() -> bool) {
    eventually_ok(PATIENCE, async || holds().await.then_some(()).ok_or(&what)).await;
}

/// [`until_ok`] in a runtime.
pub async fn eventually_ok<T, E: Display>(limit: Duration, mut check: impl AsyncFnMut() -> Result<T, E>) -> T {
    let begun = Instant::now();
    loop {
        match check().await {
            Ok(value) => return value,
            Err(found) => sleep(pause(begun, limit, found)).await,
        }
    }
}

/// Waits for a condition whose time limit is under test. Returns how long the wait took.
pub async fn within(what: impl Display, limit: Duration, mut holds: impl FnMut() -> bool) -> Duration {
    let begun = Instant::now();
    eventually_ok(limit, async || holds().then_some(()).ok_or(&what)).await;
    begun.elapsed()
}

/// Runs work on loopback sockets under tokio's paused clock, and returns how long it took there. That clock counts
/// waits for timers, and ignores a busy machine.
pub async fn on_paused_clock<T>(work: impl Future<Output = T>) -> (T, Duration) {
    let (begun, mut work) = (Instant::now(), std::pin::pin!(work));
    loop {
        // The clock jumps to the next timer whenever the work waits for a socket, so a timer must always be near.
        if let Ok(done) = timeout(PAUSE_MIN, &mut work).await {
            return (done, begun.elapsed());
        }
    }
}

/// Makes tokio's paused clock advance by a millisecond whenever all tasks have waited for a millisecond.
///
/// The clock then counts only the time in which the nodes of a test are idle. A time limit is not used up by a busy
/// machine, and a sleep of the test ends only after the nodes have handled all earlier timers. Call this at the start of
/// a test with `start_paused = true`.
pub fn count_only_idle_time() {
    tokio::spawn(async {
        loop {
            // The kernel delivers packets in real time, so the paused clock must not run faster than that.
            std::thread::sleep(PAUSE_MIN);
            sleep(PAUSE_MIN).await;
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "not within 5ms: two voters")]
    fn a_blocking_wait_fails_with_its_last_finding() {
        until_ok(Duration::from_millis(5), || Err::<(), _>("two voters"));
    }

    #[tokio::test]
    #[should_panic(expected = "not within 5ms: a leader")]
    async fn a_wait_in_a_runtime_fails_at_its_limit() {
        within("a leader", Duration::from_millis(5), || false).await;
    }
}
