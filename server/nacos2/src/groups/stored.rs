//! The groups of a stopped node: reads them, and seeds new ones from them or from a backup (docs/backup.md). Everything
//! here blocks.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use tandem_common::compat::Version;
use tandem_naming::registry::Registry;
use tandem_naming::switches::SwitchDomain;
use tandem_persistent::disk::folder::Folder;
use tandem_persistent::disk::salvage::Salvage;
use tandem_persistent::entries::Entry;
use tandem_persistent::messages::WriteRequest;
use tandem_persistent::state::KeyValues;
use tandem_persistent::state::project::Projection;
use tandem_raft::core::store::{StateMachine as _, StoreError};
use tandem_raft::snapshot::Archive;
use tandem_raft::{Configuration, Payload, SnapshotMeta};

use super::NAMES;
use super::locks::Locks;
use super::machine::{Machine, Operation, Records, Shown};
use super::overrides::Overrides;
use super::persistent::Persistent;
use super::services::Services;
use super::switches::SwitchRecord;
use crate::survey;

/// The persistent naming data of a member, outside a running node.
pub struct Stored {
    version: Version,
    shown: Shown,
    groups: Vec<StoredGroup>,
}

/// Writes the records of a group as a snapshot.
type Save = Box<dyn FnOnce(Archive, &SnapshotMeta) -> Result<(), StoreError>>;

struct StoredGroup {
    name: &'static str,
    /// The last entry that the records have, and the voters at it.
    meta: SnapshotMeta,
    /// `None` for records from a backup.
    salvage: Option<Salvage>,
    save: Save,
}

impl std::fmt::Debug for Stored {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Stored").field("version", &self.version).finish_non_exhaustive()
    }
}

impl StoredGroup {
    fn of<R: Records>(
        Machine { records, shown, .. }: Machine<R>,
        meta: SnapshotMeta,
        salvage: Option<Salvage>,
    ) -> Self {
        let save = Box::new(move |archive, meta: &SnapshotMeta| Machine { records, shown, archive }.save(meta));
        StoredGroup { name: R::GROUP, meta, salvage, save }
    }

    fn replay<R: Records>(within: &Path, shown: &Shown) -> Result<Self> {
        let folder = Folder::at(within.join(R::GROUP));
        let (salvage, mut meta) = (Salvage::of_group(&folder)?, SnapshotMeta::default());
        let mut machine =
            Machine { records: R::default(), shown: shown.clone(), archive: Archive::at(folder.snapshots()) };
        if let Some(base) = salvage.base() {
            machine.load_from(&base.folder)?;
            meta = base.meta.clone();
        }
        for index in meta.last_included_index + 1..=salvage.last {
            let entry = salvage.log().entry(index)?;
            (meta.last_included_index, meta.last_included_term) = (index, entry.term);
            match entry.payload {
                Payload::Data(data) => _ = machine.apply(index, &data)?,
                Payload::Configuration(voters) => meta.configuration = voters,
                Payload::NoOp => {}
            }
        }
        Ok(Self::of(machine, meta, Some(salvage)))
    }

    fn write<R: Records>(requests: &[WriteRequest], shown: &Shown) -> Result<Self> {
        let mut machine = Machine { records: R::default(), shown: shown.clone(), archive: Archive::at("") };
        for request in requests {
            machine.records.apply(R::parse(request)?, shown);
        }
        Ok(Self::of(machine, SnapshotMeta::default(), None))
    }
}

impl Stored {
    /// Whether a node runs in this folder of groups.
    pub fn is_in_use(folder: &Path) -> bool {
        NAMES.iter().any(|name| Folder::at(folder.join(name)).is_in_use())
    }

    /// The Nacos version of the groups in a folder. `None` for any other folder.
    ///
    /// # Errors
    /// If its file is damaged.
    pub fn version_in(folder: &Path) -> Result<Option<Version>> {
        if NAMES.iter().any(|name| folder.join(name).is_dir()) { survey::version_in(folder) } else { Ok(None) }
    }

    /// Verifies and replays the groups in a folder, and changes nothing. `None` for any other folder.
    ///
    /// # Errors
    /// If a node runs in it, the disk fails, or the data is of a newer release.
    pub fn read(folder: &Path) -> Result<Option<Self>> {
        let Some(version) = Self::version_in(folder)? else { return Ok(None) };
        ensure!(!Self::is_in_use(folder), "a node is running in {}: stop it first", folder.display());
        let shown = Shown::default();
        let mut groups = vec![
            StoredGroup::replay::<Persistent>(folder, &shown)?,
            StoredGroup::replay::<Services>(folder, &shown)?,
            StoredGroup::replay::<Overrides>(folder, &shown)?,
            StoredGroup::replay::<SwitchRecord>(folder, &shown)?,
        ];
        if folder.join(Locks::GROUP).is_dir() {
            groups.push(StoredGroup::replay::<Locks>(folder, &shown)?);
        }
        Ok(Some(Stored { version, shown, groups }))
    }

    /// Converts the naming data of a backup for a cluster of this version.
    ///
    /// # Errors
    /// If such a cluster cannot hold an instance.
    pub fn of_backup(version: Version, naming: &KeyValues) -> Result<Self> {
        let (given, shown) = (Shown::default(), Shown::default());
        Projection::new(Arc::clone(&given.registry), Arc::clone(&given.switches)).replaced(&KeyValues::new(), naming);
        let (mut instances, mut services, mut overrides) = (Vec::new(), Vec::new(), Vec::new());
        for service in given.registry.services() {
            let (id, state) = (service.id(), service.read());
            let mut addresses = std::collections::HashSet::new();
            for one in state.persistent.values() {
                ensure!(
                    addresses.insert((&one.ip, one.port)),
                    "the service {:?} has {:?}, port {}, in two clusters, but Nacos {version} stores only one \
                     instance per address: restore to a node that is not in a Nacos 2.x or 3.x cluster",
                    id.name,
                    one.ip,
                    one.port
                );
                instances.push(Persistent::request(Operation::Add, id, one));
            }
            let clusters: Vec<_> = state.clusters.keys().map(String::as_str).collect();
            services.push(Services::request(Operation::Change, id, &state, &clusters));
        }
        for (id, all) in given.registry.all_overrides() {
            overrides.extend(all.iter().map(|(address, changes)| Overrides::request(&id, address, Some(changes))));
        }
        let groups = vec![
            StoredGroup::write::<Persistent>(&instances, &shown)?,
            StoredGroup::write::<Services>(&services, &shown)?,
            StoredGroup::write::<Overrides>(&overrides, &shown)?,
            StoredGroup::write::<SwitchRecord>(&[Entry::switches(&given.switches.get()).into_request()], &shown)?,
        ];
        Ok(Stored { version, shown, groups })
    }

    /// The Nacos version of the cluster.
    pub fn version(&self) -> Version {
        self.version
    }

    /// The services and the switches.
    pub fn shown(&self) -> (&Registry, Arc<SwitchDomain>) {
        (&self.shown.registry, self.shown.switches.get())
    }

    pub(crate) fn locks(&self) -> std::collections::BTreeMap<String, tandem_persistent::locks::Grant> {
        self.shown.locks.lock().all().map(|(key, grant)| (key.to_owned(), grant.clone())).collect()
    }

    /// The name, the files and the voters of each group that was read from a folder.
    pub fn groups(&self) -> impl Iterator<Item = (&str, &Salvage, &Configuration)> {
        self.groups.iter().filter_map(|it| Some((it.name, it.salvage.as_ref()?, &it.meta.configuration)))
    }

    /// Makes the node in a home the only voter of new groups with this data. `last` runs before anything is replaced.
    /// Returns where the former groups are now.
    ///
    /// # Errors
    /// Those of `last` and of the disk.
    pub fn seed(self, home: &Path, reason: &str, last: impl FnOnce() -> Result<()>) -> Result<Option<PathBuf>> {
        Folder::at(survey::folder(home)).replace(reason, |new| {
            for StoredGroup { name, meta, salvage, save } in self.groups {
                let entry = (meta.last_included_index.max(1), meta.last_included_term.max(1));
                let term = salvage.map_or(0, |it| it.log().term);
                Folder::at(new.path().join(name))
                    .begin(entry, term, save)
                    .with_context(|| format!("cannot write {name}"))?;
            }
            survey::note_version(new.path(), self.version)?;
            new.note_new_cluster(reason)?;
            last()
        })
    }
}
