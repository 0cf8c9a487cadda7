//! The metadata of an archive, in both official layouts.

use std::collections::HashMap;

use tandem_common::limits::ARCHIVE_ENTRIES_MAX;
use tandem_common::yaml;
use tandem_java as java;
use tandem_text::Text;

use super::Imported;
use crate::file_type;
use crate::store::search::Exported;

/// An official layout.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Layout {
    /// Lines with applications in `.meta.yml`. Nacos 1.4.1 reads only this one.
    V1,
    /// YAML with types, descriptions and applications in `.metadata.yml`. Nacos 3.x reads only this one.
    V2,
}

/// The metadata of an archive's configurations.
pub(super) enum Meta {
    /// Applications, by [`app_key`].
    V1(HashMap<String, String>),
    /// Configurations without their contents, by the names of their entries.
    V2(HashMap<String, Imported>),
}

/// The name under which an application stands in `.meta.yml`: the last dot of the data id becomes a tilde.
fn app_key(group: &str, data_id: &str) -> String {
    let data_id = data_id.rsplit_once('.').map_or(data_id.to_owned(), |(name, ending)| format!("{name}~{ending}"));
    format!("{group}.{data_id}.app")
}

impl Layout {
    /// The name of the entry with the metadata.
    pub(super) fn entry(self) -> &'static str {
        match self {
            Layout::V1 => ".meta.yml",
            Layout::V2 => ".metadata.yml",
        }
    }

    /// The lines about one configuration.
    pub(super) fn lines(self, config: &Exported) -> String {
        let ([data_id, group, _], config) = (config.key.parts(), &config.formal);
        let app_name = config.app_name.as_deref().unwrap_or_default();
        match self {
            Layout::V1 if java::is_blank(app_name) => String::new(),
            // The format has no way to write a line break.
            Layout::V1 => format!("{}={}\r\n", app_key(&group, &data_id), app_name.replace(['\r', '\n'], " ")),
            Layout::V2 => {
                // Official nodes refuse an archive with a blank type.
                let kind = config.file_type.as_deref().filter(|it| !java::is_blank(it)).unwrap_or(file_type::DEFAULT);
                let [app_name, data_id, group, kind] = [app_name, &data_id, &group, kind].map(yaml::quoted);
                let desc = config.desc.as_deref().map_or("null".to_owned(), yaml::quoted);
                format!(
                    "- appName: {app_name}\n  dataId: {data_id}\n  desc: {desc}\n  group: {group}\n  type: {kind}\n"
                )
            }
        }
    }

    /// The entry with all lines, if it is needed.
    pub(super) fn text(self, lines: &str) -> Option<String> {
        match (self, lines) {
            (Layout::V1, "") => None,
            (Layout::V1, _) => Some(lines.to_owned()),
            (Layout::V2, "") => Some("metadata: []\n".to_owned()),
            (Layout::V2, _) => Some(format!("metadata:\n{lines}")),
        }
    }

    /// Parses the entry.
    pub(super) fn read(self, bytes: &[u8]) -> Result<Meta, String> {
        let text = Text::decode(bytes).map_err(|error| error.to_string())?;
        let count = match self {
            Layout::V1 => text.as_str().lines().filter(|line| !line.trim().is_empty()).count(),
            Layout::V2 => text.as_str().matches("dataId:").count(),
        };
        match self {
            _ if count > ARCHIVE_ENTRIES_MAX => Err(super::too_large()),
            Layout::V1 => applications(&text).map(Meta::V1),
            Layout::V2 => items(&text).map(Meta::V2),
        }
    }
}

fn applications(text: &Text) -> Result<HashMap<String, String>, String> {
    let lines = text.as_str().lines().zip(1..).filter(|(line, _)| !line.trim().is_empty() && !line.starts_with('#'));
    let pair = |(line, number): (&str, usize)| match line.split_once('=') {
        Some((key, app)) if !app.is_empty() => Ok((key.trim().to_owned(), app.to_owned())),
        _ => Err(format!("line {number}: expected GROUP.DATA~ID.app=NAME")),
    };
    lines.clone().try_for_each(|(line, number)| text.check(line, number)).map_err(|error| error.to_string())?;
    lines.map(pair).collect()
}

fn items(text: &Text) -> Result<HashMap<String, Imported>, String> {
    let mut items: Vec<(usize, Imported)> = Vec::new();
    let read = yaml::flatten(text.as_str(), &mut |scalar| {
        text.check(scalar.value.unwrap_or_default(), scalar.line).map_err(|error| error.what)?;
        let place = scalar.key.strip_prefix("metadata[").and_then(|rest| rest.split_once("]."));
        let place = place.and_then(|(index, field)| Some((index.parse::<usize>().ok()?, field)));
        let (index, field) = place.ok_or("expected a field of an item below `metadata:`")?;
        if index == items.len() && index < ARCHIVE_ENTRIES_MAX {
            items.push((scalar.line, Imported::default()));
        }
        let (_, item) = items.get_mut(index).ok_or("an earlier item is empty, or there are too many items")?;
        let value = scalar.value.map(str::to_owned);
        match field {
            "dataId" => item.data_id = value.unwrap_or_default(),
            "group" => item.group = value.unwrap_or_default(),
            "type" => item.file_type = value.filter(|it| !java::is_blank(it)),
            "desc" => item.desc = value,
            "appName" => item.app_name = value,
            "configTags" => item.config_tags = value,
            _ if value.is_none_or(|it| it.is_empty()) => {}
            _ => return Err(format!("the field {field:?} is unknown")),
        }
        Ok(())
    });
    read.map_err(|error| error.to_string())?;
    let mut by_name = HashMap::new();
    for (line, item) in items {
        let is_named = !item.group.is_empty() && !item.data_id.is_empty();
        if !is_named || by_name.insert(format!("{}/{}", item.group, item.data_id), item).is_some() {
            return Err(format!("line {line}: an item needs a unique pair of group and dataId"));
        }
    }
    Ok(by_name)
}

impl Meta {
    /// A configuration without its content. `None` if the metadata lists the configurations, and not this one.
    pub(super) fn config(&self, group: &str, data_id: &str) -> Option<Imported> {
        match self {
            Meta::V1(apps) => Some(Imported {
                group: group.to_owned(),
                data_id: data_id.to_owned(),
                app_name: apps.get(&app_key(group, data_id)).cloned(),
                ..Imported::default()
            }),
            Meta::V2(items) => items.get(&format!("{group}/{data_id}")).cloned(),
        }
    }

    /// The names of the entries that the metadata lists.
    pub(super) fn listed(&self) -> impl Iterator<Item = &String> {
        if let Meta::V2(items) = self { Some(items.keys()) } else { None }.into_iter().flatten()
    }
}
