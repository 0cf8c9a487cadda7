//! Decides with which settings a node starts, or why it does not. `tandem-server check` takes the same steps.
//!
//! What the operator has stated, and what official members do, is followed. Silence gets the safe choice. Where silence is
//! ambiguous, the node does not start, and names the line to add.
//!
//! # Layout
//! - `members`: asks the listed members
//! - `version`: the version of Nacos that the node responds as
//! - `standing`: whether the node is new in its cluster
//! - `logins`: access when no setting mentions authentication

mod logins;
mod members;
mod standing;
mod version;

use std::collections::BTreeMap;

use tandem_cluster::lookup;
use tandem_common::SettingsError;
use tandem_nacos2::comparison::profile::{Position, Standing};
use tandem_nacos2::comparison::{self, Difference};
use tandem_nacos2::survey::Cluster;
use tandem_settings::Settings;
use tandem_settings::exceptions::Allowance;
use tandem_settings::flags::Flags;
use tandem_settings::sources::Sources;

use self::members::Members;
use crate::home;
use crate::home::memory::Memory;
use crate::reload::Watch;

/// The sources of a node, with what its members, its home and its database add to them.
pub struct Start {
    flags: Flags,
    environment: BTreeMap<String, String>,
    memory: Memory,
    members: Members,
    /// Where the node stands among them.
    pub position: Position,
    /// What the operator should change.
    pub advice: Vec<String>,
}

/// A node that may start, unless it differs from its members.
pub struct Admitted {
    /// Its settings.
    pub settings: Settings,
    /// Applies their changes.
    pub watch: Watch,
    memory: Memory,
}

impl Start {
    /// Asks members, home and database. Changes nothing.
    ///
    /// # Errors
    /// One sentence with the way out.
    pub async fn survey(flags: &Flags, environment: BTreeMap<String, String>) -> anyhow::Result<Self> {
        let written = Settings::load(flags, environment.clone())?;
        let (memory, members) = (Memory::of(&written.home)?, Members::ask(&written).await?);
        let position = Position { standing: Standing::New, is_version_guessed: false };
        let mut start = Start { flags: flags.clone(), environment, memory, members, position, advice: Vec::new() };
        start.choose_version(&written).await?;
        start.choose_logins().await?;
        Ok(start)
    }

    /// All sources.
    ///
    /// # Errors
    /// As [`Sources::read`].
    pub fn sources(&self) -> Result<Sources, SettingsError> {
        Sources::read(&self.flags, self.environment.clone())
    }

    /// The cluster, if it is one of Nacos 2.x or 3.x.
    pub fn cluster(&self) -> Option<&Cluster> {
        self.members.cluster.as_ref()
    }

    /// Makes the settings, and checks the home. Changes nothing. Blocks.
    ///
    /// # Errors
    /// One sentence with the way out.
    pub fn admit(&mut self) -> anyhow::Result<Admitted> {
        let mut watch = Watch::begin(&self.flags, self.environment.clone())?;
        let mut settings = watch.sources().settings()?;
        lookup::take_listed_name(&mut settings);
        if !settings.allowances.contains(&Allowance::PublicKey) && !self.shares_key_with_nacos(&settings) {
            self.drop_public_key(&mut settings)?;
            watch.refuse_public_keys();
        }
        home::settle(&mut settings)?;
        home::admit(&settings)?;
        self.position.standing = standing::of(&settings);
        self.position.is_version_guessed &= !settings.standalone && self.position.standing == Standing::New;
        let memory = Memory {
            // The node remembers a guess only when its cluster has confirmed it.
            responds_as: (!self.position.is_version_guessed).then(|| settings.compat.version().to_string()),
            had_authentication: settings.auth.has_logins() && watch.sources().decides_logins()?,
            had_official_members: self.memory.had_official_members || self.members.official().next().is_some(),
            data_id: self.memory.data_id.clone().or_else(|| Some(format!("{:016x}", rand::random::<u64>()))),
        };
        Ok(Admitted { settings, watch, memory })
    }

    /// Compares the node with its members. [`comparison::admit`] judges the result.
    ///
    /// # Errors
    /// If it cannot be a member of their cluster.
    pub async fn differences(&self, settings: &Settings) -> anyhow::Result<Vec<Difference>> {
        if let Some(cluster) = self.cluster() {
            cluster.admit(settings).await?;
        }
        Ok(comparison::differences(settings, self.position, &self.members.seen).await)
    }

    /// Notes in the home what later starts must know.
    ///
    /// # Errors
    /// If that cannot be written.
    pub fn remember(&self, Admitted { settings, memory, .. }: &Admitted) -> anyhow::Result<()> {
        memory.store(&settings.home)?;
        self.cluster().map_or(Ok(()), |cluster| cluster.remember(&settings.home))
    }
}
