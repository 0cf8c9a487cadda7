//! Creates entries for the log of the group `naming_persistent_service` (compat/spec/jraft.md §7), and refuses those
//! that would harm official members.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost::Message as _;
use serde::Serialize;
use tandem_database::transaction::Transaction;
use tandem_naming::datum::keys::{SWITCH_KEY, list_key, meta_key};
use tandem_naming::datum::{overrides, record};
use tandem_naming::model::validate::name_of;
use tandem_naming::model::{Instance, InstanceKey, Overrides, ServiceId, ServiceState};
use tandem_naming::switches::SwitchDomain;
use tandem_raft::format::{FORMAT, Format};

use super::messages::WriteRequest;

/// The group that keeps persistent naming data.
pub const GROUP: &str = "naming_persistent_service";

/// Key in the `extendInfo` of a request with a transaction of the embedded database.
pub const TRANSACTION: &str = "tandem.transaction";

/// Key in the `extendInfo` of a request with the data format that it needs, from format 3 on.
pub const NEEDS: &str = "tandem.format";
/// Key in the `extendInfo` of a request with the key and the value of a record that official members must not get, as a JSON
/// array. The value `null` removes the record.
pub(crate) const RECORD: &str = "tandem.record";
/// As [`RECORD`], with an array of such records. Either all of them are removed, or none.
pub(crate) const RECORDS: &str = "tandem.records";
/// Key in the `extendInfo` of a request that changes one instance of a list: a JSON array of the list's key, the
/// instance's identity, and its text or `null`.
pub const INSTANCE: &str = "tandem.instance";
/// Key in the `extendInfo` of a request at which every member hashes its state.
pub const CHECK: &str = "tandem.check";

/// The data format with [`RECORD`], [`INSTANCE`] and entries of any size.
pub(crate) const TANDEM_ENTRIES: Format = 3;
/// The data format with [`RECORDS`].
pub(crate) const SMALL_CHANGES: Format = 4;

/// Maximum bytes of an entry that official members and formats 1 and 2 take.
pub(crate) const SMALL_BYTES_MAX: usize = 3 * 1024 * 1024;
/// Longest file name of common file systems. Official members store each key in a file of its name.
const KEY_BYTES_MAX: usize = 255;

/// Why a record must not get into the shared log: official members would fail on it after every restart
/// (compat/DIFFERENCES.md D10).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Poison {
    /// The key is no valid file name. Official members store each key in a file of its name.
    #[error("the namespace and the name do not form a file name that every member can store")]
    FileName,
    /// The service has no name. Official members then fail to list its namespace.
    #[error("a service needs a name after its group")]
    NoName,
    /// The record contains a port that official members cannot read back.
    #[error("cluster {0} has port 0, which members cannot read back")]
    Port(String),
    /// The status is unknown. Official members would never update their status again.
    #[error("{0} is not a server status")]
    Status(String),
}

/// Checks whether official members can store a service.
///
/// # Errors
/// The reason why they cannot.
pub(crate) fn check_id(id: &ServiceId) -> Result<(), Poison> {
    let namespace = &id.namespace;
    let legal = |c: char| c.is_ascii_graphic() && !matches!(c, '/' | '\\' | '#');
    let is_folder = !namespace.is_empty() && !matches!(&**namespace, "." | "..") && namespace.chars().all(legal);
    if !is_folder || id.name.contains(['/', '\\', '\0']) || meta_key(id).len() > KEY_BYTES_MAX {
        return Err(Poison::FileName);
    }
    if name_of(&id.name).is_empty() {
        return Err(Poison::NoName);
    }
    Ok(())
}

/// Checks whether official members keep working with these switches.
///
/// # Errors
/// The reason why they would not.
pub fn check_switches(switches: &SwitchDomain) -> Result<(), Poison> {
    const KNOWN: [&str; 7] = ["", "UP", "DOWN", "STARTING", "PAUSED", "WRITE_ONLY", "READ_ONLY"];
    match &switches.overridden_server_status {
        Some(status) if !KNOWN.contains(&status.as_str()) => Err(Poison::Status(status.clone())),
        _ => Ok(()),
    }
}

/// A change of one key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    key: String,
    value: String,
    operation: &'static str,
}

#[derive(Serialize)]
struct Batch {
    keys: Vec<String>,
    values: Vec<String>,
}

impl Entry {
    /// A service's own record.
    ///
    /// # Errors
    /// When official members could not read the record back.
    pub fn meta(id: &ServiceId, state: &ServiceState, checksum: &str) -> Result<Self, Poison> {
        for (name, cluster) in &state.clusters {
            if cluster.check_port == 0 || cluster.default_port == 0 {
                return Err(Poison::Port(name.clone()));
            }
        }
        Ok(Entry::write(meta_key(id), &record::write_meta(id, state, checksum)))
    }

    /// A service's persistent instances.
    pub fn list<'a>(id: &ServiceId, instances: impl Iterator<Item = &'a Instance>) -> Self {
        Entry::write(list_key(id), &record::write_instances(instances))
    }

    /// A record as the table holds it.
    pub(crate) fn held(key: String, value: &[u8]) -> Self {
        Entry { key, value: String::from_utf8_lossy(value).into_owned(), operation: "Write" }
    }

    /// All switches.
    pub fn switches(switches: &SwitchDomain) -> Self {
        Entry::write(SWITCH_KEY.to_owned(), &serde_json::to_vec(switches).unwrap_or_default())
    }

    /// Removes a service. Members then remove its instances, ephemeral ones included.
    pub fn remove(id: &ServiceId) -> Self {
        Entry { key: meta_key(id), value: String::new(), operation: "Delete" }
    }

    /// Removes a service's persistent instances.
    pub(crate) fn remove_list(id: &ServiceId) -> Self {
        Entry { key: list_key(id), value: String::new(), operation: "Delete" }
    }

    fn write(key: String, value: &[u8]) -> Self {
        let value = String::from_utf8_lossy(&record::wrap(&key, value)).into_owned();
        Entry { key, value, operation: "Write" }
    }

    /// The changed key.
    pub fn key(&self) -> &str {
        &self.key
    }

    /// The request that goes to the leader.
    pub fn into_request(self) -> WriteRequest {
        batch(&[self])
    }
}

/// Puts changes of the same kind into one request, which members apply atomically and in order. Official members send
/// one change per request and accept several.
pub fn batch(entries: &[Entry]) -> WriteRequest {
    let texts = |of: fn(&Entry) -> &str| entries.iter().map(|entry| STANDARD.encode(of(entry))).collect();
    let batch = Batch { keys: texts(|entry| &entry.key), values: texts(|entry| &entry.value) };
    WriteRequest {
        group: GROUP.to_owned(),
        data: serde_json::to_vec(&batch).unwrap_or_default(),
        operation: entries.first().map_or("Write", |entry| entry.operation).to_owned(),
        ..WriteRequest::default()
    }
}

/// The request with a transaction of the embedded database.
pub fn transaction(transaction: &Transaction) -> WriteRequest {
    let request = of_tandem(TRANSACTION, serde_json::to_string(transaction).unwrap_or_default());
    match request.encoded_len() > SMALL_BYTES_MAX || transaction.names_data_key() {
        true => for_tandem_members(request),
        false => request,
    }
}

/// The request that replaces the overrides of a service.
pub fn overrides(id: &ServiceId, all: &Overrides) -> WriteRequest {
    let value = (!all.is_empty()).then(|| overrides::write(all));
    record(&overrides::key(id), value.as_deref())
}

/// The request that stores or removes a record that official members must not get.
pub(crate) fn record(key: &str, value: Option<&str>) -> WriteRequest {
    for_tandem_members(of_tandem(RECORD, serde_json::json!([key, value]).to_string()))
}

/// The request that stores several records that official members must not get, or removes them all.
pub(crate) fn records(records: &[(String, Option<String>)]) -> WriteRequest {
    let mut request = of_tandem(RECORDS, serde_json::json!(records).to_string());
    request.extend_info.insert(NEEDS.to_owned(), SMALL_CHANGES.to_string());
    request
}

/// The request that stores one persistent instance in the list of a service, or removes it.
pub fn instance(id: &ServiceId, key: &InstanceKey, instance: Option<&Instance>) -> WriteRequest {
    let change = serde_json::json!([list_key(id), key, instance.map(record::instance_text)]);
    for_tandem_members(of_tandem(INSTANCE, change.to_string()))
}

/// Marks a request as one of format 3, which has no limit of [`SMALL_BYTES_MAX`].
pub(crate) fn for_tandem_members(mut request: WriteRequest) -> WriteRequest {
    request.extend_info.insert(NEEDS.to_owned(), TANDEM_ENTRIES.to_string());
    request
}

/// The request at which every member hashes its state. It also puts the format of this program in force.
pub fn check() -> WriteRequest {
    let mut request = of_tandem(CHECK, String::new());
    request.extend_info.insert(NEEDS.to_owned(), FORMAT.to_string());
    request
}

/// The data format that a member needs for a request.
pub(crate) fn format_of(request: &WriteRequest) -> Format {
    match request.extend_info.get(NEEDS) {
        Some(number) => number.parse().unwrap_or(Format::MAX),
        None if request.extend_info.contains_key(TRANSACTION) => 2,
        None => 1,
    }
}

/// A request for Tandem nodes. It also removes no keys at all, which is what official members do with it.
fn of_tandem(key: &str, value: String) -> WriteRequest {
    let nothing = Batch { keys: Vec::new(), values: Vec::new() };
    WriteRequest {
        group: GROUP.to_owned(),
        data: serde_json::to_vec(&nothing).unwrap_or_default(),
        operation: "Delete".to_owned(),
        extend_info: [(key.to_owned(), value)].into(),
        ..WriteRequest::default()
    }
}

#[cfg(test)]
mod tests {
    use tandem_naming::model::{Cluster, HealthChecker, Metadata};

    use super::*;

    fn id(name: &str) -> ServiceId {
        ServiceId::new("public", name)
    }

    #[test]
    fn records_are_those_that_real_nodes_write() {
        // From the log of real 1.4.1 nodes (compat/spec/jraft.md §7).
        let mut state = ServiceState::new("DEFAULT_GROUP");
        state.last_modified = 1795224029994;
        let entry = Entry::meta(&id("DEFAULT_GROUP@@s"), &state, "5740").unwrap();
        assert_eq!(entry.key, "com.alibaba.nacos.naming.domains.meta.public##DEFAULT_GROUP@@s");
        assert_eq!(
            entry.value,
            r#"{"key":"com.alibaba.nacos.naming.domains.meta.public##DEFAULT_GROUP@@s","value":{"name":"DEFAULT_GROUP@@s","protectThreshold":0.0,"groupName":"DEFAULT_GROUP","metadata":{},"finalizeCount":0,"owners":[],"resetWeight":false,"enabled":true,"selector":{"type":"none"},"namespaceId":"public","ipDeleteTimeout":30000,"lastModifiedMillis":1795224029994,"checksum":"5740","clusterMap":{},"empty":true},"timestamp":0}"#
        );
        let cluster = Cluster {
            health_checker: HealthChecker::Http {
                path: "/x".to_owned(),
                headers: "a:b".to_owned(),
                expected_response_code: 201,
            },
            check_port: 81,
            default_port: 81,
            use_instance_port: false,
            metadata: Metadata::from([("z".to_owned(), "1".to_owned())]),
        };
        state.clusters.insert("HC".to_owned(), cluster);
        let entry = Entry::meta(&id("DEFAULT_GROUP@@decl"), &state, "").unwrap();
        let clusters = r#""clusterMap":{"HC":{"serviceName":"DEFAULT_GROUP@@decl","name":"HC","healthChecker":{"type":"HTTP","path":"/x","headers":"a:b","expectedResponseCode":201},"defaultPort":80,"defaultCheckPort":80,"useIPPort4Check":false,"metadata":{"z":"1"},"sitegroup":"","defCkport":81,"empty":true,"defIPPort":81}},"empty":true},"timestamp":0}"#;
        assert!(entry.value.ends_with(clusters), "{}", entry.value);

        let instance = Instance {
            instance_id: "127.0.0.9#80#C1#DEFAULT_GROUP@@p1".into(),
            ip: "127.0.0.9".into(),
            port: 80,
            ephemeral: false,
            cluster_name: "C1".into(),
            service_name: "DEFAULT_GROUP@@p1".into(),
            metadata: Some(Metadata::from([("k".to_owned(), "v".to_owned())])),
            last_beat: 1795244586200,
            app: Some("DEFAULT".into()),
            ..Instance::default()
        };
        let entry = Entry::list(&id("DEFAULT_GROUP@@p1"), [instance].iter());
        let value: serde_json::Value = serde_json::from_str(&entry.value).unwrap();
        let real: serde_json::Value = serde_json::from_str(r#"{"key":"com.alibaba.nacos.naming.iplist.public##DEFAULT_GROUP@@p1","value":{"instanceList":[{"instanceId":"127.0.0.9#80#C1#DEFAULT_GROUP@@p1","ip":"127.0.0.9","port":80,"weight":1.0,"healthy":true,"enabled":true,"ephemeral":false,"clusterName":"C1","serviceName":"DEFAULT_GROUP@@p1","metadata":{"k":"v"},"lastBeat":1795244586200,"marked":false,"app":"DEFAULT","instanceHeartBeatInterval":5000,"instanceHeartBeatTimeOut":15000,"ipDeleteTimeout":30000}]},"timestamp":0}"#).unwrap();
        assert_eq!(value, real);
    }

    #[test]
    fn requests_hold_one_key() {
        // compat/spec/jraft.md §7
        let request = Entry::remove(&id("g@@s")).into_request();
        assert_eq!((request.group.as_str(), request.operation.as_str()), (GROUP, "Delete"));
        assert_eq!(
            String::from_utf8(request.data).unwrap(),
            r#"{"keys":["Y29tLmFsaWJhYmEubmFjb3MubmFtaW5nLmRvbWFpbnMubWV0YS5wdWJsaWMjI2dAQHM="],"values":[""]}"#
        );
    }

    #[test]
    fn poison_is_refused() {
        assert_eq!(check_id(&id("g@@s")), Ok(()));
        assert_eq!(check_id(&id("x@@")), Err(Poison::NoName));
        for namespace in ["..", "a/b", "a\\b", "a##b", "a b", "服务", &"n".repeat(300)] {
            let id = ServiceId::new(namespace, "g@@s");
            assert_eq!(check_id(&id), Err(Poison::FileName), "{namespace}");
        }
        let mut state = ServiceState::new("g");
        state.clusters.insert("C".to_owned(), Cluster { check_port: 0, ..Cluster::default() });
        assert_eq!(Entry::meta(&id("g@@s"), &state, ""), Err(Poison::Port("C".to_owned())));
        let status = |text: &str| {
            check_switches(&SwitchDomain { overridden_server_status: Some(text.to_owned()), ..SwitchDomain::default() })
        };
        assert_eq!(status("BOGUS"), Err(Poison::Status("BOGUS".to_owned())));
        assert!(status("READ_ONLY").is_ok());
    }
}
