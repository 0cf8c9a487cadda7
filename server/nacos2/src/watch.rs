//! Learns the time zone in which the members write times. It looks at each member when that comes up, and again from time to time.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::Value;
use tandem_cluster::members::Members;
use tandem_common::clock;
use tandem_database::Database;
use tandem_database::servers::offset_text;
use tandem_settings::Settings;
use tokio::time::Instant;

use crate::comparison::{Own, clocks};
use crate::finish::Progress;
use crate::questions::Asked;
use crate::survey::{self, Seen};

const TICK: Duration = Duration::from_secs(2);
/// Time between two looks at a member: while its zone is unknown, and otherwise. Zones change with the seasons.
const SOON: Duration = Duration::from_secs(10);
const LATER: Duration = Duration::from_secs(600);

/// What a running node knows about the settings of its members.
#[derive(Debug)]
pub struct Watch {
    members: Arc<Members>,
    database: Arc<Database>,
    /// Keeps the zone for the time when no official member is left.
    zone_file: PathBuf,
    zone_s: Mutex<Option<i32>>,
    /// The Tandem members that responded when the node started.
    tandem_members: Vec<String>,
}

fn zone_file(home: &Path) -> PathBuf {
    survey::folder(home).join("time-zone")
}

/// The offset from UTC at which the members of this home's last run wrote times, seconds.
pub fn remembered_zone(home: &Path) -> Option<i32> {
    let of_member = std::fs::read_to_string(zone_file(home)).ok().and_then(|text| text.trim().parse().ok());
    of_member.or_else(|| Progress::read(home).ok()??.zone_s)
}

impl Watch {
    /// Gives the database the zone of the members that respond, or else the one of the last run.
    pub async fn begin(settings: &Settings, members: Arc<Members>, database: Arc<Database>) -> Self {
        let (zone_file, remembered) = (zone_file(&settings.home), remembered_zone(&settings.home));
        remembered.inspect(|offset_s| database.follow_zone_of_members(*offset_s));
        let peers = members.peers();
        let seen = futures::future::join_all(peers.iter().map(|peer| survey::ask(settings, &peer.address))).await;
        let tandem_members = seen.iter().flatten().filter(|it| it.is_tandem).map(|it| it.address.clone()).collect();
        let watch = Watch { members, database, zone_file, zone_s: remembered.into(), tandem_members };
        for member in seen.iter().flatten() {
            watch.learn_zone(settings, member).await;
        }
        watch
    }

    /// The addresses of the Tandem members that responded when the node started.
    pub fn tandem_members(&self) -> &[String] {
        &self.tandem_members
    }

    /// The offset from UTC at which official members write times, seconds.
    pub fn zone_s(&self) -> Option<i32> {
        *self.zone_s.lock()
    }

    /// Whether a member says at its HTTP port that it reaches a majority without this node.
    pub async fn has_majority_elsewhere(&self, settings: &Settings) -> bool {
        let peers = self.members.peers();
        let lists =
            futures::future::join_all(peers.iter().map(|it| Asked { settings, address: &it.address }.members()));
        let is_up = |it: &&Value| it["state"] == "UP" && it["address"] != self.members.self_address();
        let is_majority = |list: &Vec<Value>| list.iter().filter(is_up).count() * 2 > peers.len() + 1;
        lists.await.iter().flatten().filter_map(Value::as_array).any(is_majority)
    }

    /// Returns whether there is no more to learn from this member.
    async fn learn_zone(&self, settings: &Settings, member: &Seen) -> bool {
        if member.is_tandem && self.zone_s().is_some() {
            return true;
        }
        let own = Own { settings, database: Some(&self.database), listed: &[], members: None };
        let Some(offset_s) = clocks::zone_of(own, member).await else { return member.is_tandem };
        if self.zone_s.lock().replace(offset_s) != Some(offset_s) {
            tracing::info!(
                member = member.address,
                zone = offset_text(offset_s),
                "the members write timestamps in this time zone"
            );
            self.database.follow_zone_of_members(offset_s);
            if let Err(error) = std::fs::write(&self.zone_file, format!("{offset_s}\n")) {
                tracing::warn!(%error, "{} cannot be written", self.zone_file.display());
            }
        }
        true
    }

    /// Runs until dropped. `present` returns the settings of this node with their changes since the start.
    pub async fn run(&self, present: impl Fn() -> Option<Settings>) {
        // With the start of the member that was looked at, because a restart may fit between two ticks.
        let mut due = HashMap::<String, (Option<i64>, Instant)>::new();
        loop {
            clock::next_tick(TICK).await;
            due.retain(|address, _| self.members.is_up(address));
            for peer in self.members.peers() {
                let (start, address) = (peer.start_ms(), peer.address);
                let is_known = due.get(&address).is_some_and(|(seen, due)| *seen == start && *due > Instant::now());
                if is_known || !self.members.is_up(&address) {
                    continue;
                }
                let Some(settings) = present() else { return };
                let Some(member) = survey::ask(&settings, &address).await.filter(|it| it.is_ready) else { continue };
                let pause = if self.learn_zone(&settings, &member).await { LATER } else { SOON };
                due.insert(address, (start, Instant::now() + pause));
            }
        }
    }
}
