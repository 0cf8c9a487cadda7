//! Finds the folder `compat` with cases, recordings and differences. Outside a checkout, the program unpacks its own
//! copy.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use include_dir::{Dir, DirEntry, include_dir};
use tandem_targets::reference::cache_dir;

/// The folders of `compat` that commands read.
static FOLDERS: [(&str, Dir<'_>); 2] = [
    ("cases", include_dir!("$CARGO_MANIFEST_DIR/compat/cases")),
    ("recordings", include_dir!("$CARGO_MANIFEST_DIR/compat/recordings")),
];

/// The single files that they read.
const FILES: [(&str, &str); 2] = [
    ("differences.toml", include_str!("../compat/differences.toml")),
    ("expectations.toml", include_str!("../compat/expectations.toml")),
];

/// The given folder, or `compat` of the checkout in which the program runs, or else the program's own copy.
///
/// # Errors
/// When the copy cannot be unpacked.
pub fn folder(given: Option<&Path>) -> Result<PathBuf> {
    let of_checkout = Path::new("compat");
    match given {
        Some(given) => Ok(given.to_owned()),
        None if of_checkout.join("cases/faults").is_dir() => Ok(of_checkout.to_owned()),
        None => unpacked(&cache_dir()?),
    }
}

/// Unpacks the copy into the cache, once for each content.
fn unpacked(cache: &Path) -> Result<PathBuf> {
    let mut hasher = DefaultHasher::new();
    FILES.hash(&mut hasher);
    FOLDERS.iter().for_each(|(_, folder)| hash(folder, &mut hasher));
    let place = cache.join(format!("compat-{:016x}", hasher.finish()));
    if place.is_dir() {
        return Ok(place);
    }
    let failed = || format!("cannot unpack the cases and recordings into {}", cache.display());
    std::fs::create_dir_all(cache).with_context(failed)?;
    // Other processes see either no folder or a complete one.
    let fresh = tempfile::Builder::new().prefix(".compat").tempdir_in(cache).with_context(failed)?;
    for (name, folder) in &FOLDERS {
        let to = fresh.path().join(name);
        std::fs::create_dir(&to).with_context(failed)?;
        folder.extract(&to).with_context(failed)?;
    }
    for (name, text) in FILES {
        std::fs::write(fresh.path().join(name), text).with_context(failed)?;
    }
    match std::fs::rename(fresh.path(), &place) {
        Err(_) if place.is_dir() => {}
        renamed => renamed.with_context(failed)?,
    }
    Ok(place)
}

fn hash(folder: &Dir<'_>, hasher: &mut DefaultHasher) {
    for entry in folder.entries() {
        match entry {
            DirEntry::Dir(folder) => hash(folder, hasher),
            DirEntry::File(file) => (file.path(), file.contents()).hash(hasher),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tandem_conformance::case::{CaseSet, SEQUENCES};
    use tandem_faults::scenario::Scenario;

    #[test]
    fn the_program_has_everything_that_a_checkout_has() {
        let cache = tempfile::tempdir().unwrap();
        let place = unpacked(cache.path()).unwrap();
        assert_eq!(unpacked(cache.path()).unwrap(), place, "the second time it is there");
        let checkout = Path::new(env!("CARGO_MANIFEST_DIR")).join("../compat");
        let count = |root: &Path| Scenario::all(&root.join("cases/faults")).unwrap().len();
        assert_eq!(count(&place), count(&checkout));
        for name in SEQUENCES {
            let cases = |root: &Path| CaseSet::load(&root.join("cases").join(name)).unwrap().cases.len();
            assert_eq!(cases(&place), cases(&checkout));
        }
        assert!(place.join("recordings/1.4.1").is_dir() && FILES.iter().all(|it| place.join(it.0).is_file()));
        assert_eq!(std::fs::read_dir(cache.path()).unwrap().count(), 1, "nothing else is left");
    }
}
