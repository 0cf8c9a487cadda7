//! Finds and reads the files with settings, as Spring does for official nodes.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tandem_common::{SettingsError, yaml};
use tandem_text::properties::Property;
use tandem_text::spelling::is_same_key;
use tandem_text::{SyntaxError, Text, is_invisible};

use super::layers::{Layers, Origin};

/// The folders below the home directory, each with the name of its files. Later ones win.
const PLACES: [(&str, &str); 4] =
    [("conf", "application"), ("conf", "custom"), ("init.d", "application"), ("init.d", "custom")];
const ENDINGS: [&str; 3] = ["yaml", "yml", "properties"];
/// Keys that name further files or folders.
const LOCATIONS: [&str; 3] = ["spring.config.location", "spring.config.additional-location", "spring.config.import"];
/// Keys that restrict a YAML document to profiles.
const CONDITIONS: [&str; 2] = ["spring.profiles", "spring.config.activate.on-profile"];

/// The settings of all files.
#[derive(Debug, Default)]
pub(crate) struct Files {
    /// Every file that counts if it exists.
    pub(crate) paths: Vec<PathBuf>,
    documents: Vec<(Arc<str>, Vec<Property>)>,
    profiles: Vec<String>,
}

impl Files {
    /// Reads the files. `above` adds the sources that win over them, which may name profiles and locations as well.
    pub(crate) fn read(
        home: &Path,
        above: &dyn Fn(&Files) -> Result<Layers, SettingsError>,
    ) -> Result<Self, SettingsError> {
        let mut files = Files::default();
        let mut stems: Vec<_> = PLACES.iter().map(|(folder, name)| home.join(folder).join(name)).collect();
        stems.iter().try_for_each(|stem| files.add_stem(stem, ""))?;
        let layers = above(&files)?;
        let names = [vec!["application".to_owned()], layers.list("spring.config.name")?].concat();
        let mut folders = vec![home.join("conf")];
        for key in LOCATIONS {
            for location in layers.list(key)? {
                folders.extend(files.add_location(key, &location)?);
            }
        }
        stems.extend(folders.iter().flat_map(|folder| names.iter().map(|name| folder.join(name))));
        stems.iter().try_for_each(|stem| files.add_stem(stem, ""))?;

        let layers = above(&files)?;
        let alone = layers.switch("nacos.standalone", false)?.then(|| "standalone".to_owned());
        let named = [layers.list("spring.profiles.include")?, layers.list("spring.profiles.active")?];
        files.profiles = alone.into_iter().chain(named.concat()).collect();
        for profile in files.profiles.clone() {
            stems.iter().try_for_each(|stem| files.add_stem(stem, &format!("-{profile}")))?;
        }
        Ok(files)
    }

    /// Sets the values of all files.
    pub(crate) fn apply(&self, layers: &mut Layers) {
        for (name, document) in self.documents.iter().filter(|(_, document)| self.is_active(document)) {
            for Property { key, value, line } in document {
                layers.set(key, value, Origin::File(Arc::clone(name), *line));
            }
        }
    }

    fn is_active(&self, document: &[Property]) -> bool {
        let is_condition =
            |key: &str| CONDITIONS.iter().any(|it| is_same_key(it, key.split('[').next().unwrap_or(key)));
        let holds = |profile: &str| match profile.strip_prefix('!') {
            Some(other) => !self.profiles.iter().any(|it| it == other),
            None => self.profiles.iter().any(|it| it == profile),
        };
        let conditions = document.iter().filter(|it| is_condition(&it.key));
        let mut wanted = conditions.flat_map(|it| it.value.split(',').map(str::trim)).peekable();
        wanted.peek().is_none() || wanted.any(holds)
    }

    /// Reads the file at a location of Spring, or returns the folder that it names.
    fn add_location(&mut self, key: &str, location: &str) -> Result<Option<PathBuf>, SettingsError> {
        let wanted = location.strip_prefix("optional:").unwrap_or(location);
        let path = Path::new(wanted.strip_prefix("file:").unwrap_or(wanted));
        match wanted {
            // The start script of 1.x lists the jar and folders that may be missing.
            _ if wanted.starts_with("classpath:") && wanted.ends_with('/') => Ok(None),
            _ if wanted.ends_with('/') || path.is_dir() => Ok(Some(path.to_owned())),
            _ if wanted != location || path.is_file() => self.add(path.to_owned()).map(|()| None),
            _ => Err(SettingsError(format!("{key} specifies {location:?}, but there is no such file"))),
        }
    }

    fn add_stem(&mut self, stem: &Path, suffix: &str) -> Result<(), SettingsError> {
        ENDINGS.iter().try_for_each(|ending| {
            let mut path = stem.as_os_str().to_owned();
            path.push(format!("{suffix}.{ending}"));
            self.add(path.into())
        })
    }

    fn add(&mut self, path: PathBuf) -> Result<(), SettingsError> {
        if self.paths.contains(&path) {
            return Ok(());
        }
        let name: Arc<str> = path.display().to_string().into();
        let is_yaml = path.extension().is_some_and(|it| it == "yml" || it == "yaml");
        let read = Text::read(&path);
        let is_broken_link = path.is_symlink();
        self.paths.push(path);
        let text = match read {
            Ok(text) => text,
            Err(error) if error.kind() == ErrorKind::NotFound && !is_broken_link => return Ok(()),
            Err(error) => return Err(SettingsError(format!("{name} cannot be read: {error}"))),
        };
        let documents =
            if is_yaml { of_yaml_file(&text) } else { text.properties().map(|properties| vec![properties]) };
        let documents = documents.map_err(|error| SettingsError(format!("{name} cannot be read: {error}")))?;
        self.documents.extend(documents.into_iter().map(|document| (Arc::clone(&name), document)));
        Ok(())
    }
}

fn of_yaml_file(text: &Text) -> Result<Vec<Vec<Property>>, SyntaxError> {
    let documents = of_yaml(text.as_str())?;
    for Property { key, value, line } in documents.iter().flatten() {
        text.check(key, *line)?;
        text.check(value, *line)?;
    }
    Ok(documents)
}

/// The properties of each document. JSON is YAML, too.
pub(crate) fn of_yaml(text: &str) -> Result<Vec<Vec<Property>>, SyntaxError> {
    let mut documents: Vec<Vec<Property>> = Vec::new();
    yaml::flatten(text, &mut |yaml::Scalar { document, key, value, line }| {
        documents.resize(document + 1, Vec::new());
        let value = value.unwrap_or_default().to_owned();
        match key {
            "" if value.is_empty() => {}
            "" => return Err("the line must have the form `key: value`, with a space after the colon".to_owned()),
            // Such a line would end up beside its parent key instead of below it.
            _ if key.contains(is_invisible) => {
                return Err("a key contains a space or an invisible character".to_owned());
            }
            // YAML takes such a line for the value of its parent key.
            _ if value.contains(":\u{a0}") => {
                return Err("a colon is followed by a no-break space: replace it with an ordinary space".to_owned());
            }
            _ => documents[document].push(Property { key: key.to_owned(), value, line }),
        }
        Ok(())
    })?;
    Ok(documents)
}
