//! Finds out from labels or name which server an image contains.

use tandem_docker::{Engine, Image, split_tag};

use crate::NodeKind;

/// Label of this project's own image, with its version.
const TANDEM_LABEL: &str = "org.tandem.server";

/// Label of the image that takes the official one's place, with the version of Nacos in it (`compat/docker/stand-in`).
const STAND_IN_LABEL: &str = "org.tandem.stand-in";

/// Repository of the official image, whatever registry it came through.
const OFFICIAL_REPOSITORY: &str = "nacos/nacos-server";

/// The server in an image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Contents {
    pub(crate) kind: NodeKind,
    pub(crate) version: String,
    /// How its nodes are launched, in words.
    pub(crate) launch: &'static str,
    /// The image's name and id.
    pub(crate) artifact: String,
}

impl Contents {
    /// Whether the server is real Nacos 3, as it is under the tag `latest`.
    pub(crate) fn is_nacos_3(&self) -> bool {
        self.kind == NodeKind::Nacos && (self.version.starts_with("3.") || self.version == "latest")
    }
}

/// Pulls an image if necessary, and returns its contents.
pub async fn contents(engine: &Engine, image: &str) -> anyhow::Result<Contents> {
    Ok(contents_of(image, &engine.image(image).await?))
}

fn contents_of(image: &str, seen: &Image) -> Contents {
    let label = |name: &str| seen.labels.get(name).cloned();
    let (name, tag) = split_tag(image);
    let (kind, version, launch) = if let Some(version) = label(STAND_IN_LABEL) {
        (NodeKind::Nacos, version, "container of the stand-in image (Maven artifacts)")
    } else if let Some(version) = label(TANDEM_LABEL) {
        (NodeKind::Tandem, version, "container")
    } else if name == OFFICIAL_REPOSITORY || name.ends_with(&format!("/{OFFICIAL_REPOSITORY}")) {
        (NodeKind::Nacos, tag.trim_start_matches('v').to_owned(), "container of the official image")
    } else {
        (NodeKind::Docker, "unknown".to_owned(), "container")
    };
    let id = seen.id.as_deref().unwrap_or("of unknown id");
    Contents { kind, version, launch, artifact: format!("{image} {id}") }
}

/// Tag of an official version: up to 1.4.2 and from 2.0.0 to 2.0.2 the bare number, else with a `v` before it.
pub fn official_tag(version: &str) -> String {
    let numbers: Vec<u32> = version.split('.').filter_map(|part| part.parse().ok()).collect();
    let is_bare = numbers.as_slice() <= [1, 4, 2].as_slice() || matches!(numbers[..], [2, 0, 0..=2]);
    if is_bare { version.to_owned() } else { format!("v{version}") }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use super::*;

    #[test]
    fn tags_of_the_official_image_changed_after_1_4_2() {
        for (version, tag) in
            [("1.1.4", "1.1.4"), ("1.4.2", "1.4.2"), ("1.4.3", "v1.4.3"), ("2.0.2", "2.0.2"), ("2.0.3", "v2.0.3")]
        {
            assert_eq!(official_tag(version), tag);
        }
    }

    #[test]
    fn an_image_is_what_its_label_says_or_its_repository() {
        let image_with = |label: Option<(&str, &str)>| {
            let labels: HashMap<_, _> =
                label.map(|(name, value)| (name.to_owned(), value.to_owned())).into_iter().collect();
            Image { id: Some("sha256:1".to_owned()), labels }
        };
        let of = |image: &str, label: Option<(&str, &str)>| {
            let seen = image_with(label);
            let contents = contents_of(image, &seen);
            assert_eq!(contents.artifact, format!("{image} sha256:1"));
            (contents.kind, contents.version)
        };
        let is = |kind: NodeKind, version: &str| (kind, version.to_owned());
        assert_eq!(of("nacos/nacos-server:v1.4.3", None), is(NodeKind::Nacos, "1.4.3"));
        assert_eq!(of("mirror:5000/nacos/nacos-server:1.4.1", None), is(NodeKind::Nacos, "1.4.1"));
        assert_eq!(of("mynacos/nacos-server:1", None), is(NodeKind::Docker, "unknown"));
        // The label identifies the stand-in, even if it has the name of the official image.
        let stand_in = contents_of("nacos/nacos-server:1.4.1", &image_with(Some((STAND_IN_LABEL, "1.4.1"))));
        assert!(stand_in.launch.contains("stand-in"), "{stand_in:?}");
        assert_eq!(of("a:b", Some((TANDEM_LABEL, "0.1.0"))), is(NodeKind::Tandem, "0.1.0"));
    }
}
