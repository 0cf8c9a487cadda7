//! Decides whether real Nacos comes from its official image or from Maven, where the user has left that open.
//!
//! The first attempt with an image decides for the rest of this process. A run therefore waits for an unusable image only
//! once, and never replaces a build that it has already measured.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use crate::Progress;

/// The outcome of the first attempt with an image.
enum Attempt {
    Ran,
    /// The reason, in one line.
    Failed(String),
}

static FIRST_ATTEMPTS: Mutex<BTreeMap<String, Attempt>> = Mutex::new(BTreeMap::new());

/// The error of a launch that is worth repeating, because it will take the Maven artifacts then.
#[derive(Debug, thiserror::Error)]
#[error("the official image cannot run")]
pub(crate) struct ImageCannotRun;

/// Why an image cannot run, if its first attempt has failed.
pub(crate) fn failure_of(image: &str) -> Option<String> {
    match FIRST_ATTEMPTS.lock().get(image)? {
        Attempt::Failed(reason) => Some(reason.clone()),
        Attempt::Ran => None,
    }
}

/// Records that a cluster with nodes of this image has become usable.
pub(crate) fn record_success(image: &str) {
    FIRST_ATTEMPTS.lock().entry(image.to_owned()).or_insert(Attempt::Ran);
}

/// Records a failure, and tells the user if it was the first attempt. Returns whether Maven takes the image's place.
pub(crate) fn record_failure(image: &str, error: &anyhow::Error, progress: &dyn Progress) -> bool {
    let mut attempts = FIRST_ATTEMPTS.lock();
    if let Some(first) = attempts.get(image) {
        return matches!(first, Attempt::Failed(_));
    }
    // The second line is the first one that a container which ended has printed.
    let reason = format!("{error:#}").lines().take(2).collect::<Vec<_>>().join(" ");
    progress.line(&format!(
        "The official image {image} cannot run here: {reason}\nNacos is started from Maven instead. Use --reference \
         maven to skip the attempt with the image."
    ));
    attempts.insert(image.to_owned(), Attempt::Failed(reason));
    true
}

#[cfg(test)]
mod tests {
    use anyhow::anyhow;

    use super::*;
    use crate::Silent;

    #[test]
    fn the_first_attempt_with_an_image_decides() {
        record_success("ran");
        assert!(!record_failure("ran", &anyhow!("later"), &Silent));
        assert_eq!(failure_of("ran"), None);

        assert!(record_failure("broken", &anyhow!("it ended:\nexec format error\nmore"), &Silent));
        assert!(record_failure("broken", &anyhow!("later"), &Silent));
        assert_eq!(failure_of("broken").as_deref(), Some("it ended: exec format error"));
    }
}
