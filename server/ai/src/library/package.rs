//! Skills and agent specifications as archives. Each is a folder with a main file, which names and describes it.

use std::collections::HashMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde_json::value::RawValue;
use tandem_common::limits::CONTENT_BYTES_MAX;
use tandem_common::yaml;

use super::archive::{self, Files, Unpacked};
use super::{Content, Draft, Entry, File, Kind};
use crate::documents::Document as _;
use crate::error::{INVALID, MISSING, Result, UNREADABLE};
use crate::json;

/// Maximum bytes of the front matter of a `SKILL.md`.
const FRONT_MATTER_BYTES_MAX: usize = 64 << 10;

/// An uploaded archive, ready to be stored.
#[derive(Debug)]
pub struct Package {
    pub(super) draft: Draft,
    /// Its [`Content`] as it is stored.
    pub(super) json: Arc<str>,
}

impl Kind {
    fn main_file(self) -> &'static str {
        match self {
            Kind::Prompt => "prompt.md",
            Kind::Skill => "SKILL.md",
            Kind::AgentSpec => "manifest.json",
        }
    }
}

impl File {
    fn new(path: &str, Unpacked { bytes, is_executable }: &Unpacked) -> Self {
        // JSON takes six bytes for a control character.
        let is_text = |text: &&str| !text.contains(|it: char| it.is_control() && !it.is_whitespace());
        let text = str::from_utf8(bytes).ok().filter(is_text);
        let content = text.map_or_else(|| STANDARD.encode(bytes), str::to_owned);
        File { path: path.to_owned(), content, is_base64: text.is_none(), is_executable: *is_executable }
    }

    /// Changes a text to Base64 if that is shorter than the text with the escapes of JSON.
    fn shrink(&mut self) {
        if self.is_base64 {
            return;
        }
        let encoded = STANDARD.encode(&self.content);
        if serde_json::to_string(&self.content).is_ok_and(|escaped| escaped.len() > encoded.len()) {
            self.content = encoded;
            self.is_base64 = true;
        }
    }
}

/// The content of the folder with the main file. All files must be in that folder.
fn content_of(files: &Files, main_file: &str) -> Result<Content> {
    let folders = files.keys().filter_map(|path| path.strip_suffix(main_file));
    let folder = folders.filter(|it| it.is_empty() || it.ends_with('/')).min_by_key(|it| it.len());
    let folder = folder.ok_or_else(|| INVALID.because(format!("{main_file} file not found in zip")))?;
    let mut content = Content::default();
    for (path, file) in files {
        match path.strip_prefix(folder) {
            None => return Err(INVALID.because(format!("{path} is outside the folder with {main_file}"))),
            Some(path) if path == main_file => {
                let text =
                    str::from_utf8(&file.bytes).map_err(|_| INVALID.because(format!("{main_file} is not UTF-8")))?;
                text.trim_start_matches('\u{feff}').clone_into(&mut content.text);
            }
            Some(path) => content.files.push(File::new(path, file)),
        }
    }
    Ok(content)
}

/// The values between the two lines of dashes with which a `SKILL.md` begins.
fn front_matter(markdown: &str) -> Result<HashMap<String, String>> {
    let matter = markdown.strip_prefix("---").and_then(|rest| rest.split_once("\n---"));
    let (matter, _) = matter.ok_or_else(|| INVALID.because("SKILL.md must contain YAML front matter (---)"))?;
    if matter.len() > FRONT_MATTER_BYTES_MAX {
        let why = format!("the front matter of SKILL.md has at most {} KiB", FRONT_MATTER_BYTES_MAX >> 10);
        return Err(INVALID.because(why));
    }
    let mut values = HashMap::new();
    let read = yaml::flatten(matter, &mut |scalar| {
        if ["name", "description", "version", "metadata.version"].contains(&scalar.key) {
            values.insert(scalar.key.to_owned(), scalar.value.unwrap_or_default().trim().to_owned());
        }
        Ok(())
    });
    if read.is_err() {
        // Many skills have a colon in a description without quotes, which official nodes take.
        for (key, value) in matter.lines().filter_map(|line| line.split_once(':')) {
            if ["name", "description", "version"].contains(&key) {
                values.insert(key.to_owned(), value.trim().trim_matches(['"', '\'']).to_owned());
            }
        }
    }
    Ok(values)
}

/// The fields that a node reads in a `manifest.json` or a `_meta.json`. All others are skipped, and take no memory.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Manifest<'a> {
    #[serde(borrow)]
    worker: Option<Worker<'a>>,
    version: Option<&'a RawValue>,
    description: Option<&'a RawValue>,
    tags: Option<&'a RawValue>,
    biz_tags: Option<&'a RawValue>,
}

#[derive(Deserialize)]
struct Worker<'a> {
    #[serde(borrow)]
    suggested_name: Option<&'a RawValue>,
}

fn trimmed_text(raw: &RawValue) -> String {
    json::text_of_raw(raw).trim().to_owned()
}

fn skill(content: &Content) -> Result<Draft> {
    let mut values = front_matter(&content.text)?;
    let mut take = |key| values.remove(key).filter(|value| !value.is_empty());
    let missing = |key| MISSING.because(format!("Skill {key} is required in YAML front matter"));
    let name = take("name").ok_or_else(|| missing("name"))?;
    let description = take("description").ok_or_else(|| missing("description"))?;
    let meta = content.files.iter().find(|file| file.path == "_meta.json");
    let of_meta = || serde_json::from_str::<Manifest<'_>>(&meta?.content).ok()?.version.map(trimmed_text);
    let version_in_files = take("version").or_else(|| take("metadata.version")).or_else(of_meta).unwrap_or_default();
    Ok(Draft { name, description, version_in_files, ..Draft::default() })
}

fn agent_spec(content: &Content) -> Result<Draft> {
    let manifest: Manifest<'_> = serde_json::from_str(&content.text)
        .map_err(|error| INVALID.because(format!("manifest.json is not valid JSON: {error}")))?;
    let missing = || MISSING.because("worker.suggested_name is required in manifest.json");
    let name = manifest.worker.and_then(|worker| worker.suggested_name).map(trimmed_text).ok_or_else(missing)?;
    let description = manifest.description.map(trimmed_text).unwrap_or_default();
    let tags = manifest.tags.or(manifest.biz_tags).map(trimmed_text).unwrap_or_default();
    Ok(Draft { name, description, tags, ..Draft::default() })
}

/// The JSON of a content, which must fit into a configuration. Text files stay readable unless their escapes prevent that.
fn stored_json(mut content: Content, main_file: &str) -> Result<String> {
    let json = content.to_json();
    if json.len() <= CONTENT_BYTES_MAX {
        return Ok(json);
    }
    drop(json);
    content.files.iter_mut().for_each(File::shrink);
    let json = content.to_json();
    if json.len() > CONTENT_BYTES_MAX {
        return Err(INVALID.because(format!(
            "with the escapes that {main_file} needs in JSON, this version takes more than {} MiB: move a part of it to other files",
            CONTENT_BYTES_MAX >> 20
        )));
    }
    Ok(json)
}

impl Package {
    /// Reads the zip file of a skill or an agent specification.
    ///
    /// # Errors
    /// If it exceeds a limit, has a path that leaves its folder, or has no main file with a name.
    pub fn unpack(kind: Kind, zip: &[u8]) -> Result<Self> {
        let mut content = content_of(&archive::unpack(zip)?, kind.main_file())?;
        let draft = if kind == Kind::Skill { skill(&content)? } else { agent_spec(&content)? };
        content.description.clone_from(&draft.description);
        Ok(Package { draft, json: stored_json(content, kind.main_file())?.into() })
    }
}

impl Content {
    /// A zip file with one folder, which has the name of the entry.
    ///
    /// # Errors
    /// If the stored content is damaged.
    pub(super) fn pack(self, Entry { kind, name, .. }: &Entry) -> Result<Vec<u8>> {
        let damaged = |error: &dyn std::error::Error| UNREADABLE.because(format!("{name} cannot be packed: {error}"));
        let mut files = Files::from([(format!("{name}/{}", kind.main_file()), self.text.into_bytes().into())]);
        for File { path, content, is_base64, is_executable } in self.files {
            let bytes = if is_base64 { STANDARD.decode(content) } else { Ok(content.into_bytes()) };
            let bytes = bytes.map_err(|error| damaged(&error))?;
            files.insert(format!("{name}/{path}"), Unpacked { bytes, is_executable });
        }
        archive::pack(&files).map_err(|error| damaged(&error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unpacked(files: &[(&str, &str)]) -> Result<Package> {
        let files = files.iter().map(|(path, text)| ((*path).to_owned(), text.as_bytes().to_vec().into()));
        Package::unpack(Kind::Skill, &archive::pack(&files.collect()).unwrap())
    }

    #[test]
    fn front_matter_is_read_as_people_write_it() {
        for text in [
            "---\nname: pdf\ndescription: Use it: for PDF\nversion: '1.2.0'\n---\nBody",
            "\u{feff}---\r\nname: \"pdf\"\r\ndescription: >\r\n  Use it:\r\n  for PDF\r\nmetadata:\r\n  version: 1.2.0\r\n---\r\nBody",
        ] {
            let Draft { name, description, version_in_files, .. } = unpacked(&[("pdf/SKILL.md", text)]).unwrap().draft;
            assert_eq!([name, description, version_in_files], ["pdf", "Use it: for PDF", "1.2.0"]);
        }
    }

    #[test]
    fn no_file_is_dropped_in_silence() {
        let main = "---\nname: a\ndescription: b\n---\n";
        let error = unpacked(&[("a/SKILL.md", main), ("b/SKILL.md", main)]).unwrap_err();
        assert!(error.to_string().contains("b/SKILL.md is outside"), "{error}");
        let package = unpacked(&[("SKILL.md", main), ("b/SKILL.md", main)]).unwrap();
        assert_eq!(Content::from_json(package.json.as_bytes()).unwrap().files.len(), 1);
    }
}
