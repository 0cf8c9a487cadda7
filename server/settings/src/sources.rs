//! The values of files, environment and flags, before they become [`Settings`].

use std::collections::BTreeMap;
use std::path::PathBuf;

use tandem_common::SettingsError;
use tandem_common::compat::Version;

use super::auth::{self, Access};
use super::copy::Duplicate;
use super::files::Files;
use super::flags::Flags;
use super::keys::{self, Use};
use super::layers::{Found, Layers, Origin, masked};
use super::{Endpoint, Settings, compat, environment, ldap, notes, read};

/// All sources of one node at one moment.
pub struct Sources {
    /// `nacos.home`.
    pub home: PathBuf,
    pub(crate) layers: Layers,
    /// Every file that counts if it exists.
    pub files: Vec<PathBuf>,
}

impl Sources {
    /// Reads the files below the home directory, and puts environment and flags over them.
    ///
    /// # Errors
    /// One sentence with the file, the line and the cause.
    pub fn read(flags: &Flags, environment: BTreeMap<String, String>) -> Result<Self, SettingsError> {
        let layers = |files: &Files| {
            let mut layers = Layers::new(environment.clone());
            files.apply(&mut layers);
            environment::apply(&mut layers)?;
            flags.apply(&mut layers).map(|()| layers)
        };
        let home = read::home(&layers(&Files::default())?)?;
        let files = Files::read(&home, &layers)?;
        Ok(Sources { layers: layers(&files)?, files: files.paths, home })
    }

    /// The settings.
    ///
    /// # Errors
    /// As [`Settings::load`].
    pub fn settings(&self) -> Result<Settings, SettingsError> {
        read::settings(self.home.clone(), &self.layers)
    }

    /// The address of the HTTP port, whether the other settings are valid or not.
    ///
    /// # Errors
    /// As [`Settings::load`].
    pub fn endpoint(&self) -> Result<Endpoint, SettingsError> {
        read::endpoint(&self.layers)
    }

    /// The settings that a running node applies.
    ///
    /// # Errors
    /// As [`Settings::load`].
    pub fn access(&self) -> Result<Access, SettingsError> {
        notes::of(&self.layers)?;
        Ok(Access { auth: auth::read(&self.layers, &self.home)?, identity: auth::identity(&self.layers)? })
    }

    /// Whether authentication is enabled for all callers, and for operators. `None` where no source has the key. A
    /// value that is no boolean counts as true.
    pub fn switches(&self) -> [Option<bool>; 2] {
        [&[auth::ENABLED][..], &auth::ADMIN_ENABLED].map(|keys| {
            let said = keys.iter().filter(|key| self.layers.get(key) != Ok(None));
            said.map(|key| self.layers.switch(key, true).unwrap_or(true)).max()
        })
    }

    /// Whether a source says who must log in.
    ///
    /// # Errors
    /// As [`Settings::load`].
    pub fn decides_logins(&self) -> Result<bool, SettingsError> {
        auth::is_decided(&self.layers)
    }

    /// Whether a source has a signing key that nobody else knows.
    pub fn has_secret_key(&self) -> bool {
        auth::has_secret_key(&self.layers)
    }

    /// The version of Nacos that the keys and variables were written for.
    pub fn shown_version(&self) -> Option<Version> {
        compat::shown(&self.layers)
    }

    /// Whether the node runs in its image.
    pub fn is_of_image(&self) -> bool {
        environment::is_of_image(&self.layers)
    }

    /// The newest name of a key that a source has, which wins over the others.
    pub fn name_in_use(&self, key: &str) -> String {
        keys::other_names(key).filter(|name| self.layers.has(name)).last().unwrap_or_else(|| key.to_owned())
    }

    /// The source of the value of a key, if it has one.
    pub fn origin(&self, key: &str) -> Option<Origin> {
        Some(self.layers.get(key).ok()??.origin)
    }

    /// Every honoured key that has a value, by its main name. Secrets are masked.
    pub fn effective(&self) -> BTreeMap<String, Found> {
        let honoured = self.layers.keys().filter(|(key, _)| matches!(keys::usage(key), Some(Use::Honoured(_))));
        let shown = honoured.filter_map(|(key, _)| {
            let key = keys::main_name(key);
            let found = self.layers.get(key).ok()??;
            Some((key.to_owned(), Found { value: masked(key, &found.value), ..found }))
        });
        shown.collect()
    }

    /// The values for a copy of the node.
    pub fn copy(&self) -> Duplicate {
        Duplicate::of(&self.layers)
    }

    /// The keys that have another value than in `former`, and no effect before the next start.
    pub fn changed_for_next_start<'a>(&'a self, former: &'a Sources) -> Vec<&'a str> {
        let keys = self.layers.keys().chain(former.layers.keys()).map(|(key, _)| keys::main_name(key));
        let value = |sources: &Sources, key| sources.layers.text(key).ok().flatten();
        let mut changed: Vec<_> = keys.filter(|key| value(self, key) != value(former, key)).collect();
        changed.retain(|key| !key.starts_with(auth::PREFIX) || key.starts_with(ldap::PREFIX) || *key == ldap::TYPE);
        changed.retain(|key| *key != auth::PASSWORD);
        changed.sort_unstable();
        changed.dedup();
        changed
    }
}
