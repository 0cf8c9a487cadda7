use std::fs::File;
use std::path::PathBuf;

use prost::Message as _;
use tandem_naming::model::{HealthChecker, InstanceKey, Selector, ServiceId, ServiceState};
use tandem_persistent::locks::{Holder, Lease, LockOperation};
use tandem_persistent::messages::WriteRequest;
use tandem_persistent::state::archive;

use super::locks::{self, Locks};
use super::machine::{Operation, Records, Shown};
use super::overrides::Overrides;
use super::persistent::Persistent;
use super::services::Services;
use super::switches::SwitchRecord;

const VERSIONS: [&str; 2] = ["2.3.2", "3.1.0"];

fn sample(version: &str, name: &str) -> PathBuf {
    [env!("CARGO_MANIFEST_DIR"), "samples", version, name].iter().collect()
}

fn apply<R: Records>(records: &mut R, request: &WriteRequest, shown: &Shown) {
    records.apply(R::parse(request).unwrap(), shown);
}

fn entry<R: Records>(version: &str, operation: &str) -> WriteRequest {
    let bytes = std::fs::read(sample(version, &format!("{}.{operation}.entry", R::GROUP))).unwrap();
    WriteRequest::decode(&*bytes).unwrap()
}

/// Loads an official snapshot into `shown`, and this node's snapshot of that into `again`.
fn load<R: Records>(version: &str, shown: &Shown, again: &Shown) -> R {
    let mut records = R::default();
    records.load(&archive::unpack(File::open(sample(version, R::ARCHIVE)).unwrap()).unwrap(), shown).unwrap();
    let (path, content) = records.save(shown).unwrap();
    let name = path.rsplit('/').next().unwrap().to_owned();
    R::default().load(&[(name.into(), content.into())].into(), again).unwrap();
    records
}

fn id(name: &str) -> ServiceId {
    ServiceId::new("public", format!("DEFAULT_GROUP@@{name}"))
}

fn state(shown: &Shown, name: &str) -> ServiceState {
    shown.registry.get(&id(name)).unwrap().read().clone()
}

#[test]
fn official_snapshots_are_shown_and_written_again_in_any_order_of_the_groups() {
    for (version, is_reversed) in VERSIONS.into_iter().flat_map(|it| [(it, false), (it, true)]) {
        let (shown, again) = (Shown::default(), Shown::default());
        let mut loads: [&dyn Fn(); 4] = [
            &|| drop(load::<Persistent>(version, &shown, &again)),
            &|| drop(load::<Services>(version, &shown, &again)),
            &|| drop(load::<Overrides>(version, &shown, &again)),
            &|| drop(load::<SwitchRecord>(version, &shown, &again)),
        ];
        if is_reversed {
            loads.reverse();
        }
        loads.iter().for_each(|load| load());
        for shown in [&shown, &again] {
            let (stored, checked) = (state(shown, "stored"), state(shown, "checked"));
            let one = stored.all_shown().find(|it| it.meta("by") == Some("operator")).unwrap();
            assert_eq!((one.weight, one.meta("text"), one.ephemeral), (7.0, Some("中😀"), false), "{version}");
            assert_eq!((stored.protect_threshold, &*stored.metadata["team"]), (0.3, "a"));
            assert!(
                matches!(&stored.clusters["WEB"].health_checker, HealthChecker::Http { path, .. } if path == "/up")
            );
            assert!(matches!(&checked.selector, Selector::Label { labels, .. } if *labels == ["a"]));
            assert_eq!((checked.persistent[0].healthy, checked.is_ephemeral()), (false, false));
            assert_eq!(shown.switches.get().default_push_cache_millis, 12_345);
        }
    }
}

#[test]
fn a_snapshot_removes_what_it_lacks() {
    let shown = Shown::default();
    let (mut instances, mut services, mut overrides): (Persistent, Services, Overrides) =
        (load("2.3.2", &shown, &shown), load("2.3.2", &shown, &shown), load("2.3.2", &shown, &shown));
    services.load(&[].into(), &shown).unwrap();
    let stored = state(&shown, "stored");
    assert_eq!((stored.protect_threshold, stored.clusters.len(), stored.is_empty()), (0.0, 1, false));
    instances.load(&[].into(), &shown).and(overrides.load(&[].into(), &shown)).unwrap();
    assert!(state(&shown, "stored").is_empty() && shown.registry.all_overrides().is_empty());
}

#[test]
fn an_address_has_one_persistent_instance_and_a_change_adds_none() {
    for version in VERSIONS {
        let (mut records, shown) = (Persistent::default(), Shown::default());
        for operation in ["CHANGE", "ADD", "DELETE"] {
            apply(&mut records, &entry::<Persistent>(version, operation), &shown);
        }
        assert!(shown.registry.get(&id("checked")).is_none());
        let mut one = state(&shown, "stored").persistent[0].clone();
        assert_eq!((one.weight, one.meta("text")), (2.5, Some("中😀")));
        (one.cluster_name, one.enabled) = ("east".into(), false);
        apply(&mut records, &Persistent::request(Operation::Add, &id("stored"), &one), &shown);
        assert!(state(&shown, "stored").persistent.values().eq([&one]));
        one.cluster_name = "west".into();
        apply(&mut records, &Persistent::request(Operation::Delete, &id("stored"), &one), &shown);
        assert!(state(&shown, "stored").is_empty());
    }
}

#[test]
fn settings_and_clusters_of_a_service_are_written_apart() {
    for version in VERSIONS {
        let (mut records, shown) = (Services::default(), Shown::default());
        ["ADD", "CHANGE"].iter().for_each(|it| apply(&mut records, &entry::<Services>(version, it), &shown));
        let mut own = state(&shown, "stored");
        assert_eq!((own.protect_threshold, &own.clusters["DEFAULT"].health_checker), (0.3, &HealthChecker::None));
        own.protect_threshold = 0.9;
        own.ensure_cluster("db");
        own.clusters["db"].health_checker = HealthChecker::Mysql { user: Some("u".into()), pwd: None, cmd: None };
        apply(&mut records, &Services::request(Operation::Add, &id("stored"), &own, &["db"]), &shown);
        let after = state(&shown, "stored");
        assert_eq!((after.protect_threshold, &after.clusters), (0.3, &own.clusters));
        apply(&mut records, &Services::request(Operation::Delete, &id("stored"), &own, &[]), &shown);
        assert!(shown.registry.is_empty());
    }
}

#[test]
fn overrides_are_found_at_addresses_with_colons() {
    let (mut records, shown) = (Overrides::default(), Shown::default());
    apply(&mut records, &entry::<Overrides>("3.1.0", "CHANGE"), &shown);
    let changes = shown.registry.overrides(&id("stored")).unwrap()[0].clone();
    let address = InstanceKey { ip: "[::1]".into(), port: 80, cluster: "east".into() };
    for changes in [Some(&changes), None] {
        apply(&mut records, &Overrides::request(&id("stored"), &address, changes), &shown);
        assert_eq!(shown.registry.overrides(&id("stored")).unwrap().get(&address), changes);
    }
}

#[test]
fn an_entry_of_an_official_leader_never_shortens_a_lock_and_a_tandem_leader_logs_only_what_it_grants() {
    let shown = Shown::default();
    let acquire = |ms, connection: &str| {
        let holder = Holder { connection: connection.to_owned(), ..Holder::default() };
        locks::request("a", &LockOperation::Acquire(Lease { holder, ms }))
    };
    let expiries = [50_000_000, 30_000_000, 60_000_000].map(|ms| {
        apply(&mut Locks, &acquire(ms, "first"), &shown);
        shown.locks.lock().get("a").unwrap().expiry_ms
    });
    assert!(expiries[0] == expiries[1] && expiries[1] < expiries[2]);

    let is_logged = |request| {
        locks::decide("a", &request, &shown).unwrap().inspect(|entry| apply(&mut Locks, entry, &shown)).is_some()
    };
    let release = |connection: &str| {
        let holder = Holder { connection: connection.to_owned(), ..Holder::default() };
        locks::request("a", &LockOperation::release(holder))
    };
    let requests =
        [acquire(1, "second"), release("any"), acquire(9_000_000, "second"), release("first"), release("second")];
    assert_eq!(requests.map(is_logged), [false, true, true, false, true]);
}
