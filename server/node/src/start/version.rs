//! The version of Nacos that a node without `tandem.compat` responds as. The first of these counts:
//! 1. that of its official members, or of the cluster of Nacos 2.x or 3.x that it belongs to
//! 2. the one that its home remembers
//! 3. that of its Tandem members
//! 4. the latest that its keys, variables and tables show
//! 5. [`Version::DEFAULT`]
//!
//! From the third on, the version is a guess, because members that do not run yet may know better. A new member of a cluster
//! then adopts the version of the cluster before it serves.

use tandem_common::compat::{KEY, MEMBER_KEY, Version};
use tandem_database::servers;
use tandem_nacos2::finish::Progress;
use tandem_settings::Settings;

use super::Start;
use crate::home;

impl Start {
    pub(super) async fn choose_version(&mut self, written: &Settings) -> anyhow::Result<()> {
        if let Some(version) = self.cluster().map(|cluster| cluster.version).filter(|it| it.is_joinable()) {
            self.flags.infer(MEMBER_KEY, version, "the members or the home directory");
            return Ok(());
        }
        if let Some(version) = Progress::former_version(&written.home) {
            self.go_on_after_finish(written, version);
            return Ok(());
        }
        if written.compat.stated().is_some() {
            return Ok(());
        }
        let of_official = self.members.official().filter_map(|member| member.responds_as).min();
        let of_all = self.members.seen.iter().filter_map(|member| member.responds_as).min();
        let known =
            [(of_official, "the members"), (self.memory.version(), "the home directory"), (of_all, "the members")];
        let (version, evidence) = match known.into_iter().find_map(|(version, evidence)| Some((version?, evidence))) {
            Some(known) => known,
            None => self.shown(written).await?,
        };
        self.position.is_version_guessed = of_official.is_none() && self.memory.version().is_none();
        self.flags.infer(KEY, version, evidence);
        Ok(())
    }

    async fn shown(&self, written: &Settings) -> anyhow::Result<(Version, &'static str)> {
        let of_keys = self.sources()?.shown_version().map(|version| (version, "the keys and variables"));
        let of_tables = version_of_tables(written).await?.map(|version| (version, "the tables"));
        Ok(of_keys.max(of_tables).unwrap_or((Version::DEFAULT, "the built-in default")))
    }

    /// After `tandem-server finish`, the node keeps the version of its former cluster, and is no member of that any more.
    fn go_on_after_finish(&mut self, written: &Settings, former: Version) {
        self.flags.infer(KEY, self.memory.version().filter(|it| *it > former).unwrap_or(former), "the home directory");
        if written.compat.member_of().is_some() {
            let version = written.compat.version();
            self.flags.define.extend([format!("{MEMBER_KEY}="), format!("{KEY}={version}")]);
            self.advice
                .push(format!("the migration of this cluster is complete. {MEMBER_KEY} is ignored, so remove it"));
        }
    }
}

/// The version whose tables the database server has.
async fn version_of_tables(written: &Settings) -> anyhow::Result<Option<Version>> {
    let mut settings = written.clone();
    home::settle(&mut settings)?;
    if settings.storage.servers().is_empty() {
        return Ok(None);
    }
    let tables = servers::tables(&settings.storage).await?;
    Ok(tables.filter(|tables| !tables.is_own).map(|tables| tables.version()))
}
