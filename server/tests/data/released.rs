//! The data folders and backups of all releases open whole. `compat/released/data` has them.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde_json::json;
use tandem_test_support::mariadb::MariaDb;
use zip::ZipArchive;

use super::layouts::database_of;
use super::locks::{acquire, served_sdk};
use super::moving::on_mysql;
use super::node::{AS_1_4, Node, list_members, text};

/// A node that responds as Nacos 3.1 then serves all routes of `expected.json`.
const ALL_ROUTES: [&str; 5] = [
    "-Dnacos.core.api.compatibility.admin.enabled=true",
    "-Dnacos.core.api.compatibility.console.enabled=true",
    "-Dnacos.core.auth.admin.enabled=false",
    "-Dnacos.core.auth.console.enabled=false",
    "-Dnacos.deployment.type=server",
];

/// A request, and what the release answered.
#[derive(Deserialize)]
struct Expected {
    path: String,
    status: u16,
    #[serde(default)]
    contains: Vec<String>,
    #[serde(default)]
    lacks: Vec<String>,
}

/// A folder of `compat/released/data`.
pub(super) struct Fixture(PathBuf);

impl Fixture {
    /// Puts the files of the fixture into the node's home: `data`, and from 0.2.0 on a `backup`.
    pub(super) fn unpack_at(node: &Node, name: &str) -> Self {
        let fixture = Path::new(env!("CARGO_MANIFEST_DIR")).join("../compat/released/data").join(name);
        let archive = File::open(fixture.join("files.zip")).unwrap();
        ZipArchive::new(archive).unwrap().extract(node.home.path()).unwrap();
        Fixture(fixture)
    }

    /// Starts the node, which must respond as the release did.
    #[track_caller]
    fn is_served_by(&self, node: &mut Node) {
        let expected: Vec<Expected> = serde_json::from_slice(&fs::read(self.0.join("expected.json")).unwrap()).unwrap();
        node.start().until_ready();
        for Expected { path, status, contains, lacks } in &expected {
            // From 2.2 on, these lists need to be told how to search.
            let path = path.replace("s?pageNo=", "s?search=accurate&pageNo=");
            let (found, body) = node.get(path.strip_prefix("/nacos").unwrap());
            let is_right = contains.iter().all(|it| body.contains(it)) && !lacks.iter().any(|it| body.contains(it));
            assert!(found == *status && is_right, "{}: {path}: {found} {body}", self.0.display());
        }
    }

    /// Restores a backup at a new node with the embedded database, which must respond as the release did.
    #[track_caller]
    fn is_restored_from(&self, backup: &Path, flags: &[&str]) {
        let mut restored = Node::with(flags);
        restored.run(&["restore", text(backup)]);
        self.is_served_by(&mut restored);
    }
}

fn new_backup_of(node: &Node) -> PathBuf {
    let backup = node.home.path().join("new-backup");
    node.run(&["backup", text(&backup)]);
    backup
}

/// One lock is in the snapshot, and one in the log after it. Both last until 2097 or later.
#[track_caller]
fn holds_the_locks(node: &Node) {
    let sdk = served_sdk(node);
    let granted = ["订单", "report", "订单-released", "report-released"].map(|key| acquire(&sdk, key, 1));
    assert_eq!(granted, [Some(false), Some(false), Some(true), Some(true)]);
}

/// The same for locks with owners. Their owner holds a reentrant lock twice, and another lock once.
#[track_caller]
fn holds_the_locks_with_owners(node: &Node) {
    let sdk = served_sdk(node);
    let renewed_depth = |key: &str, lock_type: &str, owner: &str| {
        let lock = json!({"key": key, "lockType": lock_type, "owner": owner, "expiredTime": 60_000});
        let response = sdk.ask("LockOperationRequest", json!({"lockOperationEnum": "RENEW", "lockInstance": lock}));
        let result = &response["lockResult"];
        result["reentrantCount"].as_u64().filter(|_| result["success"] == true)
    };
    for stem in ["订单", "report"] {
        for (suffix, lock_type, depth) in [("twice", "REENTRANT", 2), ("once", "NON_REENTRANT", 1)] {
            let key = format!("{stem}-{suffix}");
            assert_eq!(
                ["thread-2", "thread-1"].map(|owner| renewed_depth(&key, lock_type, owner)),
                [None, Some(depth)],
                "{key}"
            );
        }
    }
}

#[test]
fn the_folders_of_all_releases_open_whole() {
    for (release, format) in [
        ("26ea54e", "format 1 or 2"),
        ("1f58d26", "format 1 or 2"),
        ("ee24a25", "format 3"),
        ("57eccb3", "format 4"),
        ("fcccfc17", "format 4"),
        ("7834b002", "format 4"),
    ] {
        let mut node = Node::with(&[AS_1_4]);
        let fixture = Fixture::unpack_at(&node, release);
        assert!(node.run(&["inspect"]).contains(format));
        let backup = new_backup_of(&node);
        // The other members are gone.
        if ["fcccfc17", "7834b002"].contains(&release) {
            node.run(&["recover"]);
        }
        fixture.is_served_by(&mut node);
        node.snapshot();
        fixture.is_served_by(&mut node);
        fixture.is_restored_from(&backup, &[AS_1_4]);
    }
}

#[test]
fn the_locks_and_the_backups_of_releases_open_whole() {
    for release in ["fcccfc17", "7834b002"] {
        let mut node = Node::new();
        let fixture = Fixture::unpack_at(&node, release);
        node.run(&["recover"]);
        node.start().until_ready();
        holds_the_locks(&node);
        if release == "7834b002" {
            holds_the_locks_with_owners(&node);
        }
        fixture.is_restored_from(&node.home.path().join("backup"), &[AS_1_4]);
    }
}

#[test]
fn the_folder_of_a_member_of_nacos_2_opens_whole() {
    let mut member = Node::new();
    let fixture = Fixture::unpack_at(&member, "57eccb3-member-of-2.3.2");
    let said = member.run(&["inspect"]);
    assert!(said.contains("Nacos 2.3.2") && said.contains(" 8 persistent instances"), "{said}");
    assert_eq!(said.matches("of format 4").count(), 4, "{said}");

    let Some(server) = MariaDb::start() else { return };
    member.flags = on_mysql(&server, "nacos2");
    // The other members are gone, and this one has another address.
    member.run(&["recover"]);
    list_members(std::slice::from_ref(&member));
    fixture.is_served_by(&mut member);
    fixture.is_restored_from(&new_backup_of(&member), &["-Dtandem.compat=2.3"]);
}

#[test]
fn the_folder_and_the_backup_of_a_member_of_nacos_3_open_whole() {
    for name in ["fcccfc17-member-of-3.1.0", "7834b002-member-of-3.1.0"] {
        opens_as_a_member_of_nacos_3(name);
    }
}

fn opens_as_a_member_of_nacos_3(name: &str) {
    let mut member = Node::new();
    let fixture = Fixture::unpack_at(&member, name);
    let backup = member.home.path().join("backup");
    fixture.is_restored_from(&backup, &ALL_ROUTES);

    let Some(server) = MariaDb::start() else { return };
    member.flags = database_of("3.1", &server);
    // The tables are not in the folder of a member, so another node gives them to the database server.
    Node { flags: member.flags.clone(), ..Node::new() }.run(&["restore", text(&backup), "--force"]);
    member.flags.extend(ALL_ROUTES.map(str::to_owned));
    member.run(&["recover"]);
    list_members(std::slice::from_ref(&member));
    fixture.is_served_by(&mut member);
    holds_the_locks(&member);
}
