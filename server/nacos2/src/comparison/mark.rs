//! Finds out whether two Tandem members use the same database server. Their URLs cannot tell: `localhost` is another server
//! on each host, and two names may lead to one server. Their rows cannot tell either, if the database is empty or a copy.
//!
//! So a node writes a row with a random name, asks the member whether it reads that row, and deletes the row. The row is
//! a tag of the configuration with the id 0, which does not exist, so no Nacos version shows it.

use std::time::Duration;

use tandem_database::{Database, Statement, sql};
use tokio::time::{Instant, sleep};
use twox_hash::XxHash3_64;

use super::Own;
use super::profile::{MARK, PATH, Profile};

/// How long a mark may take to reach another server of a replicated database.
const REPLICATION_MAX: Duration = Duration::from_secs(2);
/// Time between two questions to the member during that time.
const QUESTION_PAUSE: Duration = Duration::from_millis(200);
/// The length of the name of a mark.
const NAME_CHARS: usize = 32;

/// The outcome of a test with a mark.
pub(super) enum MarkTest {
    SameDatabase,
    OtherDatabase,
    /// The database of this node takes no writes, for example because it is a standby.
    NotWritten,
    /// The member cannot read its database, or has stopped responding.
    NoResponse,
}

/// Whether the database has a mark. `None` if the database cannot be read, or is not a server.
pub(super) async fn exists(database: &Database, name: &str) -> Option<bool> {
    if !database.is_shared() || name.len() != NAME_CHARS {
        return None;
    }
    let query = sql("SELECT 1 FROM config_tags_relation WHERE id = 0 AND tag_name = ?").bind(name);
    database.query(query).await.ok().map(|rows| !rows.is_empty())
}

fn deletion(data_id: &str) -> Statement {
    sql("DELETE FROM config_tags_relation WHERE id = 0 AND data_id = ?").bind(data_id)
}

/// Tests whether the member with this address reads what this node writes.
pub(super) async fn test(own: Own<'_>, database: &Database, address: &str) -> MarkTest {
    // The data id depends only on the two members, so the next test deletes a mark that a crash has left.
    let pair = format!("{} {address}", own.settings.address());
    let data_id = format!("tandem-mark-{:016x}", XxHash3_64::oneshot(pair.as_bytes()));
    let name = format!("{:0NAME_CHARS$x}", rand::random::<u128>());
    let insertion =
        sql("INSERT INTO config_tags_relation (id, tag_name, tag_type, data_id, group_id, tenant_id) VALUES (0, ?, '', ?, 'tandem', '')")
            .bind(&*name)
            .bind(&*data_id);
    if let Err(error) = database.write(vec![insertion]).await {
        tracing::debug!(%error, "the databases cannot be compared with a marker row");
        return MarkTest::NotWritten;
    }
    let outcome = ask_for_mark(own, address, &name).await;
    if let Err(error) = database.write(vec![deletion(&data_id)]).await {
        tracing::debug!(%error, "a marker row stays in the database until the next comparison");
    }
    outcome
}

async fn ask_for_mark(own: Own<'_>, address: &str, name: &str) -> MarkTest {
    let deadline = Instant::now() + REPLICATION_MAX;
    loop {
        let response = own.ask(address).as_peer(own.members, &format!("{PATH}?{MARK}={name}")).await;
        let profile = response.and_then(|(_, body)| serde_json::from_value::<Profile>(body).ok());
        match profile.and_then(|profile| profile.has_mark) {
            None => return MarkTest::NoResponse,
            Some(true) => return MarkTest::SameDatabase,
            Some(false) if Instant::now() >= deadline => return MarkTest::OtherDatabase,
            Some(false) => sleep(QUESTION_PAUSE).await,
        }
    }
}
