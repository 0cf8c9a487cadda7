//! The clock for timestamps of beats, changes and reports.
//!
//! It follows the system clock, but not at once when that jumps. Timestamps of beats are compared with each other, so
//! an hour of wrong time could keep a dead instance for an hour on every member. After a jump this clock goes on by the
//! monotonic clock. Clock jumps shorter than a minute are ignored. A lasting jump is adopted in both directions, and missing
//! beats count only from then on.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use jiff::Timestamp;

/// How HTTP writes a time, as a format of `strftime`.
pub const HTTP_DATE: &str = "%a, %d %b %Y %T GMT";

/// Time between two comparisons with the system clock.
const LOOK: Duration = Duration::from_secs(1);
/// Smaller differences are adopted at once, because clocks are adjusted all the time.
const FOLLOWED_MS: i64 = 500;
/// How long a jump must last before it is adopted.
const BELIEVED_AFTER: Duration = Duration::from_secs(60);

/// Both clocks at the first call in this process.
static BEGIN: LazyLock<(Instant, i64)> = LazyLock::new(|| (Instant::now(), machine_ms()));
/// Sum of all adopted differences, ms.
static ADJUSTED: AtomicI64 = AtomicI64::new(0);
/// The last jump that was adopted, ms since the epoch.
static JUMPED_AT: AtomicI64 = AtomicI64::new(0);

/// Now, ms since the epoch.
pub fn now_ms() -> i64 {
    #[cfg(feature = "simulation")]
    if let Some(now) = crate::simulation::now_ms() {
        return now;
    }
    let since = i64::try_from(BEGIN.0.elapsed().as_millis()).unwrap_or(i64::MAX);
    BEGIN.1.saturating_add(since).saturating_add(ADJUSTED.load(Ordering::Relaxed))
}

/// A time in ms since the epoch, in UTC and in a format of `strftime`. A time after the year 9999 shows as the epoch.
pub fn format_utc(ms: i64, format: &str) -> String {
    Timestamp::from_millisecond(ms).unwrap_or_default().strftime(format).to_string()
}

/// Waits until the clock shows the next whole number of periods. Periodic work that waits this way wakes an idle node once
/// for everything that is due, also for what other nodes send it, and not once for each task.
pub async fn next_tick(period: Duration) {
    tokio::time::sleep(period.saturating_sub(since_tick(period))).await;
}

/// The time since the clock last showed a whole number of periods.
pub(crate) fn since_tick(period: Duration) -> Duration {
    let period_ms = u64::try_from(period.as_millis()).unwrap_or(u64::MAX).max(1);
    Duration::from_millis(now_ms().unsigned_abs() % period_ms)
}

/// Missing beats count from this time on, ms since the epoch: earlier beats were stamped before the clock jumped. 0 if
/// it never did.
pub fn jumped_at() -> i64 {
    JUMPED_AT.load(Ordering::Relaxed)
}

/// A random factor between 0.8 and 1.2, which keeps nodes from retrying at the same moment.
pub fn jitter() -> f64 {
    #[cfg(feature = "simulation")]
    if let Some(process) = crate::simulation::current() {
        return process.jitter();
    }
    rand::random_range(0.8..1.2)
}

/// Compares this clock with the system clock, for ever.
pub async fn watch() {
    #[cfg(feature = "simulation")]
    if crate::simulation::now_ms().is_some() {
        return std::future::pending().await;
    }
    let mut jump = None;
    loop {
        next_tick(LOOK).await;
        let ahead_ms = machine_ms() - now_ms();
        let (step, next) = judge(ahead_ms, jump, Instant::now());
        ADJUSTED.fetch_add(step, Ordering::Relaxed);
        if step.abs() > FOLLOWED_MS {
            JUMPED_AT.store(now_ms(), Ordering::Relaxed);
            tracing::warn!(
                by_ms = step,
                "the jump of the system clock is permanent, so heartbeat timeouts are counted from now"
            );
        } else if jump.is_none() && next.is_some() {
            tracing::warn!(by_ms = ahead_ms, "the system clock jumped; this node ignores the jump unless it lasts");
        }
        jump = next;
    }
}

/// By how much to adjust this clock when the system clock is `ahead_ms` ahead, in ms, and since when the two have
/// differed.
fn judge(ahead_ms: i64, off_since: Option<Instant>, now: Instant) -> (i64, Option<Instant>) {
    let off_since_or_now = off_since.unwrap_or(now);
    let is_believed = now.duration_since(off_since_or_now) >= BELIEVED_AFTER;
    if ahead_ms.abs() <= FOLLOWED_MS || is_believed { (ahead_ms, None) } else { (0, Some(off_since_or_now)) }
}

fn machine_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_formatted_in_utc() {
        assert_eq!(format_utc(1_767_323_045_060, HTTP_DATE), "Fri, 02 Jan 2026 03:04:05 GMT");
        assert_eq!(format_utc(1_767_323_045_060, "%FT%T%.3f"), "2026-01-02T03:04:05.060");
        assert_eq!(format_utc(i64::MAX, "%F %T"), "1970-01-01 00:00:00");
    }

    #[test]
    fn adjustments_are_followed_and_jumps_only_when_they_stay() {
        const HOUR_MS: i64 = 3_600_000;
        let begin = Instant::now();
        let after = |seconds| begin + Duration::from_secs(seconds);
        assert_eq!(judge(3, None, begin), (3, None));
        assert_eq!(judge(-400, None, begin), (-400, None));
        // An hour ahead: first only noted, then forgotten if the jump ends, or adopted if it lasts.
        assert_eq!(judge(HOUR_MS, None, begin), (0, Some(begin)));
        assert_eq!(judge(1, Some(begin), after(15)), (1, None));
        assert_eq!(judge(HOUR_MS, Some(begin), after(59)), (0, Some(begin)));
        assert_eq!(judge(HOUR_MS, Some(begin), after(60)), (HOUR_MS, None));
        assert_eq!(judge(-HOUR_MS, Some(begin), after(59)), (0, Some(begin)));
        assert_eq!(judge(-HOUR_MS, Some(begin), after(60)), (-HOUR_MS, None));
    }
}
