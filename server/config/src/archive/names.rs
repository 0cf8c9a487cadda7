//! The names of entries, as the tools of Windows, macOS and Unix write them.

use std::borrow::Cow;

use encoding_rs::GBK;

/// Files that file managers put into folders.
const OF_SYSTEMS: [&str; 3] = [".DS_Store", "Thumbs.db", "desktop.ini"];

/// The name of an entry of a zip file as text. `None` if it is neither UTF-8 nor GBK.
pub fn decoded_name(raw: &[u8]) -> Option<Cow<'_, str>> {
    // Unix tools write UTF-8 without saying so. Chinese Windows writes GBK, whose common characters have two high bytes.
    let is_gbk = || raw.split(u8::is_ascii).all(|high| high.len() % 2 == 0 && high.iter().all(|byte| *byte >= 0xa1));
    match std::str::from_utf8(raw) {
        Ok(name) => Some(name.into()),
        Err(_) if is_gbk() => GBK.decode_without_bom_handling_and_without_replacement(raw),
        Err(_) => None,
    }
}

/// A name with `/` between its parts, and without empty parts. `None` if its encoding is unknown.
pub(super) fn normal(raw: &[u8]) -> Option<String> {
    let name = decoded_name(raw)?;
    let parts: Vec<_> = name.split(['/', '\\']).filter(|part| !matches!(*part, "" | ".")).collect();
    Some(parts.join("/"))
}

/// Whether an operating system has added the entry.
pub(super) fn is_of_system(name: &str) -> bool {
    let file = name.rsplit('/').next().unwrap_or(name);
    name.split('/').any(|part| part == "__MACOSX")
        || file.starts_with("._")
        || OF_SYSTEMS.iter().any(|it| it.eq_ignore_ascii_case(file))
}

/// The folder that was packed with its own name, up to its last `/`: the one above the groups of all entries.
/// An entry that is `group/dataId` as it stands shows that there is none.
pub(super) fn top_folder<'a>(names: &[&'a str]) -> &'a str {
    let above_group = |name: &'a str| name.rmatch_indices('/').nth(1).and_then(|(at, _)| name.get(..=at));
    let mut in_folders = names.iter().copied().filter(|name| name.contains('/'));
    let shortest =
        in_folders.clone().map(|name| above_group(name).unwrap_or_default()).min_by_key(|folder| folder.len());
    shortest.filter(|folder| in_folders.all(|name| name.starts_with(folder))).unwrap_or_default()
}
