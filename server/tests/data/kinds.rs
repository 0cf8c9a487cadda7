//! The kinds of cluster that one suite of tests holds to the same guarantees.

use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tandem_persistent::disk::folder::Folder;
use tandem_test_support::mariadb::MariaDb;

use super::moving::on_mysql;
use super::node::{Node, start_cluster};

/// Makes a node a member of a cluster that came from Nacos 2.3.2.
pub(super) const STATED: &str = "-Dtandem.cluster.nacos=2.3.2";

pub(super) enum Kind {
    /// It began as Tandem, and has the embedded database.
    Own,
    /// It came from Nacos 2.x, and has only Tandem nodes.
    Nacos2(Arc<MariaDb>),
}

/// Makes two tests of each function that takes a [`Kind`]. `(nacos2 at night)` after its name leaves the second test to
/// `.ci/nightly`, and `(both at night)` both.
macro_rules! at_both_kinds {
    ($($test:ident $(($which:ident at night))?),+ $(,)?) => {
        mod own {
            $(at_both_kinds!(@test own $($which)?, fn $test() {
                super::$test(&crate::kinds::Kind::Own);
            });)+
        }
        mod nacos2 {
            $(at_both_kinds!(@test nacos2 $($which)?, fn $test() {
                crate::kinds::Kind::nacos2().inspect(super::$test);
            });)+
        }
    };
    (@test own nacos2, $test:item) => { #[test] $test };
    (@test $kind:ident, $test:item) => { #[test] $test };
    (@test $kind:ident $which:ident, $test:item) => { #[test] #[ignore = "takes long; .ci/nightly runs it"] $test };
}

impl Kind {
    /// `None` skips the test. Tests that run at the same time share the database server.
    pub(super) fn nacos2() -> Option<Self> {
        static SERVER: Mutex<Weak<MariaDb>> = Mutex::new(Weak::new());
        let mut shared = SERVER.lock();
        let server = shared.upgrade().or_else(|| MariaDb::start().map(Arc::new))?;
        *shared = Arc::downgrade(&server);
        Some(Kind::Nacos2(server))
    }

    /// The members of a new cluster, before their start.
    pub(super) fn nodes<const COUNT: usize>(&self, more: &[impl AsRef<str>]) -> [Node; COUNT] {
        static DATABASES: AtomicU32 = AtomicU32::new(0);
        let mut flags = match self {
            Kind::Own => Vec::new(),
            Kind::Nacos2(server) => {
                let database = format!("nacos{}", DATABASES.fetch_add(1, Ordering::Relaxed));
                [on_mysql(server, &database), vec![STATED.to_owned()]].concat()
            }
        };
        flags.extend(more.iter().map(|flag| flag.as_ref().to_owned()));
        std::array::from_fn(|_| Node { flags: flags.clone(), ..Node::new() })
    }

    pub(super) fn cluster(&self) -> [Node; 3] {
        self.cluster_with(&[""; 0])
    }

    pub(super) fn cluster_with(&self, flags: &[impl AsRef<str>]) -> [Node; 3] {
        let mut nodes = self.nodes(flags);
        start_cluster(&mut nodes);
        nodes
    }
}

/// Values that only the Raft log has: configurations, or with a database server the metadata of persistent instances.
impl Node {
    pub(super) fn is_of_nacos_2(&self) -> bool {
        self.flags.iter().any(|flag| flag == STATED)
    }

    /// The folder of all its Raft groups.
    pub(super) fn groups(&self) -> PathBuf {
        let own = Folder::of_home(self.home.path()).path().to_owned();
        if self.is_of_nacos_2() { self.data().join("protocol/tandem") } else { own }
    }

    /// The folder of the group with the [stored](Node::store) values.
    pub(super) fn folder(&self) -> PathBuf {
        if self.is_of_nacos_2() { self.groups().join("naming_persistent_service_v2") } else { self.groups() }
    }

    /// The folders of its snapshots, the newest last.
    pub(super) fn snapshots(&self) -> Vec<PathBuf> {
        let archive = tandem_raft::snapshot::Archive::at(self.folder().join("snapshot"));
        archive.indices().unwrap().into_iter().map(|index| archive.place(index)).collect()
    }

    pub(super) fn try_store(&self, name: &str, value: &str) -> u16 {
        let instance = format!("serviceName={name}&ip=127.0.0.1&port=1&ephemeral=false&metadata=value%3D{value}");
        if self.is_of_nacos_2() {
            self.send("POST /v1/ns/instance", &instance).0
        } else {
            self.try_publish(name, value).0
        }
    }

    #[track_caller]
    pub(super) fn store(&self, name: &str, value: &str) {
        self.until(&format!("{name} is stored"), |node| node.try_store(name, value) == 200);
    }

    /// The status, and the value if that is 200.
    pub(super) fn stored(&self, name: &str) -> (u16, String) {
        if !self.is_of_nacos_2() {
            return self.read(name);
        }
        let (status, list) = self.get(&format!("/v1/ns/instance/list?serviceName={name}"));
        let list: serde_json::Value = serde_json::from_str(&list).unwrap_or_default();
        match list["hosts"][0]["metadata"]["value"].as_str() {
            None if status == 200 => (404, String::new()),
            value => (status, value.unwrap_or_default().to_owned()),
        }
    }

    #[track_caller]
    pub(super) fn until_stored(&self, name: &str, value: &str) {
        self.until(&format!("{name} is served"), |node| {
            node.is_ready() && node.stored(name) == (200, value.to_owned())
        });
    }

    /// How `inspect` counts so many of these values.
    pub(super) fn counted(&self, count: usize) -> String {
        format!(" {count} {}", if self.is_of_nacos_2() { "persistent instances" } else { "configurations" })
    }
}
