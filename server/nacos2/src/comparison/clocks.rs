//! The time of a member, and the zone in which it writes times. Before Nacos 2.4, a member ignores a publish that is dated
//! before the one that it has (compat/spec/members-2.md §6).

use jiff::Timestamp;
use jiff::fmt::temporal::Pieces;
use tandem_common::clock::now_ms;
use tandem_common::compat::Behaviour;
use tandem_database::servers::offset_text;
use tandem_settings::exceptions::Topic;

use super::{Effect, Finding, Own, database};
use crate::survey::Seen;

/// Differences between clocks from which the operator is warned, and from which the node does not start; ms.
const SKEW_WARNED_MS: i64 = 1_000;
const SKEW_REFUSED_MS: i64 = 5_000;
/// The offset of a zone changes by this much in summer, seconds.
const SUMMER_S: i32 = 3_600;
/// Offsets are multiples of this, ms.
const OFFSET_STEP_MS: i64 = 900_000;

/// What the page for an unknown path says about the clock of a member.
struct Reading {
    /// By how much it is ahead of this node's at least, or behind if negative; ms.
    ahead_ms: i64,
    /// The offset of the JVM's zone from UTC, seconds. Nacos 3 does not tell.
    offset_s: Option<i32>,
}

async fn read(own: Own<'_>, member: &Seen) -> Option<Reading> {
    let before_ms = now_ms();
    let (_, page) = own.ask(&member.address).as_member("/tandem-survey").await?;
    let text = page["timestamp"].as_str()?;
    let time_ms = text.parse::<Timestamp>().ok()?.as_millisecond();
    let offset =
        Pieces::parse(text).ok()?.to_numeric_offset().filter(|_| !own.version_of(member).has(Behaviour::PublicTenant));
    let ahead_ms = time_ms - time_ms.clamp(before_ms, now_ms().max(before_ms));
    Some(Reading { ahead_ms, offset_s: offset.map(|it| it.seconds()) })
}

fn offset_s(local_ms: i64, utc_ms: i64) -> Option<i32> {
    let steps = (local_ms.checked_sub(utc_ms)? + OFFSET_STEP_MS / 2).div_euclid(OFFSET_STEP_MS);
    i32::try_from(steps * OFFSET_STEP_MS / 1000).ok().filter(|seconds| seconds.abs() <= 14 * 3_600)
}

/// The offsets at which an official member and this node read the same row.
async fn offsets_of_row(own: Own<'_>, member: &Seen) -> Option<[i32; 2]> {
    let (sample, shown) = database::sample(own, member).await?;
    Some([offset_s(sample.local_ms, shown?["modifyTime"].as_i64()?)?, offset_s(sample.local_ms, sample.modified_ms)?])
}

/// The offset from UTC at which a member writes times now, seconds. A row shows a `serverTimezone` of the member, but it
/// may date from another season.
pub(crate) async fn zone_of(own: Own<'_>, member: &Seen) -> Option<i32> {
    if member.is_tandem {
        return member.zone_s;
    }
    let of_jvm = read(own, member).await.and_then(|it| it.offset_s);
    let of_row = offsets_of_row(own, member).await.map(|[of_member, _]| of_member);
    of_row.filter(|of_row| of_jvm.is_none_or(|of_jvm| (of_row - of_jvm).abs() > SUMMER_S)).or(of_jvm)
}

pub(super) async fn compare(own: Own<'_>, member: &Seen) -> Vec<Finding> {
    let address = &member.address;
    // Later versions date rows by the clock of the database, and Tandem nodes do not compare times.
    let does_split = !member.is_tandem && !own.version_of(member).has(Behaviour::DatabaseClock);
    let finding = |is_large: bool, what: String, way_out: &str| {
        let (effect, consequence) = match does_split {
            true => (
                if is_large { Effect::Refusal } else { Effect::Warning },
                ", so Nacos members would ignore published configurations",
            ),
            false => (Effect::Warning, ""),
        };
        Finding::differs(Topic::Clock, effect, format!("{what}{consequence}: {way_out}"))
    };
    let Some(Reading { ahead_ms, .. }) = read(own, member).await else { return Vec::new() };
    let mut findings = Vec::new();
    if ahead_ms.abs() >= SKEW_WARNED_MS {
        let (seconds, side) = (ahead_ms.abs() / 1000, if ahead_ms > 0 { "ahead of" } else { "behind" });
        let what = format!("the clock of the member {address} is {seconds} s {side} the clock of this node");
        findings.push(finding(ahead_ms.abs() >= SKEW_REFUSED_MS, what, "synchronise the clocks of both hosts"));
    }
    // Without a zone in its URL, this node follows the members.
    let has_own_zone = own.settings.storage.servers().iter().any(|server| server.time_zone.is_some());
    if has_own_zone
        && !member.is_tandem
        && let Some([there, here]) = offsets_of_row(own, member).await.filter(|[there, here]| there != here)
    {
        let what = format!(
            "the member {address} writes timestamps in the time zone {}, but this node uses {}",
            offset_text(there),
            offset_text(here)
        );
        findings.push(finding(true, what, "set the same serverTimezone in db.url as the members, or remove it"));
    }
    if findings.is_empty() && does_split {
        findings.push(Finding::Agrees(Topic::Clock));
    }
    findings
}
