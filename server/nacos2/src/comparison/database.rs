//! Whether a member reads the database of this node. The requests here are those that a member answers from its database,
//! and not from its memory.

use serde_json::Value;
use tandem_common::compat::{Behaviour, Version};
use tandem_common::peers::client::encode;
use tandem_database::{Database, sql};
use tandem_settings::exceptions::Topic;
use tandem_settings::storage::Choice;

use super::mark::{self, MarkTest};
use super::profile::{Profile, Storage};
use super::{Effect, Finding, Own};
use crate::survey::{self, Seen};

/// Attempts at a comparison while clients change the configuration.
const ATTEMPTS: usize = 3;
/// The code of `/v3` for a missing configuration.
const NOT_FOUND: i64 = 20_004;
const WAY_OUT: &str = "give this node the db.* settings of the members";

/// The configuration that was changed last.
#[derive(PartialEq)]
pub(super) struct Sample {
    names: [String; 3],
    md5: String,
    /// Its time as the column has it, as if that were UTC, and as this node reads it; ms.
    pub(super) local_ms: i64,
    pub(super) modified_ms: i64,
}

/// A row of this node's database, with the member's view of it. `None` in its place if the member has no such row.
pub(super) async fn sample(own: Own<'_>, member: &Seen) -> Option<(Sample, Option<Value>)> {
    let database = own.database?;
    for _ in 0..ATTEMPTS {
        let sample = latest(own.version_of(member), database).await??;
        let [data_id, group, tenant] = sample.names.each_ref().map(|name| encode(name));
        let path = match own.version_of(member).has(Behaviour::RetiredApis) {
            true => format!("/v3/admin/cs/config?dataId={data_id}&groupName={group}&namespaceId={tenant}"),
            false => format!("/v1/cs/configs?show=all&dataId={data_id}&group={group}&tenant={tenant}"),
        };
        let shown = match own.ask(&member.address).as_member(&path).await? {
            (200, body) => Some(body.get("data").cloned().unwrap_or(body)).filter(Value::is_object),
            (404, body) if body["code"] == NOT_FOUND => None,
            _ => return None,
        };
        if latest_of(database, "data_id = ? AND group_id = ? AND tenant_id = ?", &sample.names).await?.as_ref()
            == Some(&sample)
        {
            return Some((sample, shown));
        }
    }
    None
}

async fn latest(version: Version, database: &Database) -> Option<Option<Sample>> {
    // Members may answer for a twin with the other row.
    let twin = if version.has(Behaviour::PublicTenant) { "" } else { "public" };
    latest_of(database, "md5 <> '' AND tenant_id <> ?", &[twin.to_owned()]).await
}

/// `None` if the database does not answer, and `Some(None)` if it has no such row.
async fn latest_of(database: &Database, condition: &str, values: &[String]) -> Option<Option<Sample>> {
    let local = if database.layout().is_postgres { "0" } else { "TIMESTAMPDIFF(SECOND, '1970-01-01', gmt_modified)" };
    let modified = database.dialect().millis_of("gmt_modified");
    let text = format!(
        "SELECT data_id, group_id, tenant_id, md5, {local} AS local_s, {modified} AS modified FROM config_info \
         WHERE {condition} ORDER BY gmt_modified DESC, id DESC LIMIT 1"
    );
    let Some(row) = database.query(sql(text).bind_all(values)).await.ok()?.pop() else { return Some(None) };
    let text = |column| row.text(column).ok().map(|it| it.to_string());
    let (local_s, modified_ms) = (row.integer("local_s").ok()?, row.integer("modified").ok()?);
    let names = [text("data_id")?, text("group_id")?, text("tenant_id")?];
    Some(Some(Sample { names, md5: text("md5")?, local_ms: local_s * 1000, modified_ms }))
}

/// Compares with a Tandem member. `None` if the member cannot tell yet which database it has.
pub(super) async fn compare_by_profile(own: Own<'_>, address: &str, profile: &Profile) -> Option<Vec<Finding>> {
    let other_database = |why: &str| {
        let text = format!("the member {address} {why}, so it uses another database: {WAY_OUT}");
        Some(vec![Finding::differs(Topic::Database, Effect::Refusal, text)])
    };
    match (Storage::of(own.settings), profile.storage) {
        (Storage::Nowhere, _) | (_, Storage::Nowhere) => return Some(Vec::new()),
        (Storage::Embedded, Storage::Embedded) => return Some(vec![Finding::Agrees(Topic::Database)]),
        (Storage::Embedded, Storage::Server) => {
            return other_database("uses a database server, but this node does not");
        }
        // The member may have the same settings: without a platform, a node with embedded data does not use its db.url.
        (Storage::Server, Storage::Embedded) if own.settings.storage_choice == Choice::Implied => {
            let text = format!(
                "the member {address} uses the embedded database, but this node would use the database in db.url: \
                 remove db.url, or set spring.datasource.platform=derby"
            );
            return Some(vec![Finding::differs(Topic::Database, Effect::Refusal, text)]);
        }
        (Storage::Server, Storage::Embedded) => {
            return other_database("uses the embedded database, but this node uses a database server");
        }
        (Storage::Server, Storage::Server) => {}
    }
    let test = match own.database {
        Some(database) if own.members.is_some() => mark::test(own, database, address).await,
        _ => MarkTest::NotWritten,
    };
    match test {
        MarkTest::SameDatabase => Some(vec![Finding::Agrees(Topic::Database)]),
        MarkTest::OtherDatabase => other_database("cannot read a row that this node has just written"),
        MarkTest::NoResponse => None,
        MarkTest::NotWritten => {
            let Some(member) = survey::ask(own.settings, address).await else { return Some(Vec::new()) };
            Some(Vec::from_iter(compare_by_sample(own, &member).await))
        }
    }
}

/// Compares the configuration that was changed last. This cannot tell a database from a fresh copy, or two empty ones apart.
pub(super) async fn compare_by_sample(own: Own<'_>, member: &Seen) -> Option<Finding> {
    if Storage::of(own.settings) != Storage::Server {
        return None;
    }
    let why = match sample(own, member).await {
        Some((sample, Some(shown))) if shown["md5"].as_str()? == sample.md5 => {
            return Some(Finding::Agrees(Topic::Database));
        }
        Some((Sample { names: [data_id, ..], .. }, _)) => {
            format!("has another version of the configuration {data_id:?} than this node's database")
        }
        None if is_empty(own).await? && has_configs(own, member).await && is_empty(own).await? => {
            "has configurations, and this node's database has none".to_owned()
        }
        None => return None,
    };
    let text = format!("the member {} {why}, so it uses another database: {WAY_OUT}", member.address);
    Some(Finding::differs(Topic::Database, Effect::Refusal, text))
}

async fn is_empty(own: Own<'_>) -> Option<bool> {
    Some(own.database?.query(sql("SELECT 1 FROM config_info LIMIT 1")).await.ok()?.is_empty())
}

async fn has_configs(own: Own<'_>, member: &Seen) -> bool {
    let [of_default, namespaces] = match own.version_of(member).has(Behaviour::RetiredApis) {
        true => ["/v3/admin/cs/config/list?dataId=&groupName=&pageNo=1&pageSize=1", "/v3/admin/core/namespace/list"],
        false => ["/v1/cs/configs?search=accurate&dataId=&group=&pageNo=1&pageSize=1", "/v1/console/namespaces"],
    };
    let (asked, is_some) = (own.ask(&member.address), |count: &Value| count.as_u64().is_some_and(|count| count > 0));
    let is_in_any = |all: Value| all.as_array().is_some_and(|all| all.iter().any(|it| is_some(&it["configCount"])));
    asked.payload(of_default).await.is_some_and(|page| is_some(&page["totalCount"]))
        || asked.payload(namespaces).await.is_some_and(is_in_any)
}

/// What the database itself says about running members: it has tables, and their connections. A copy of their database
/// has the same rows, so only this tells it apart. `database` is `None` if it does not respond.
pub(super) async fn use_by_others(database: Option<Option<&Database>>, members: &[Seen]) -> Option<Finding> {
    let Some(database) = database? else {
        // Tandem members that start together may be about to create the tables.
        let address = &members.iter().find(|member| member.is_ready)?.address;
        let text =
            format!("this node's database has no tables, so the member {address} uses another database: {WAY_OUT}");
        return Some(Finding::differs(Topic::Database, Effect::Refusal, text));
    };
    let others = "SELECT 1 FROM information_schema.processlist WHERE db = DATABASE() AND id <> CONNECTION_ID() LIMIT 1";
    let is_unused = members.iter().any(|member| member.is_ready) && database.query(sql(others)).await.ok()?.is_empty();
    let text = "this node's database shows no connection from another member: make sure that the members use this \
        database, and not a copy. A proxy or a different database user also hides their connections";
    is_unused.then(|| Finding::differs(Topic::Database, Effect::Warning, text.to_owned()))
}
