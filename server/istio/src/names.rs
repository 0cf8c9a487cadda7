//! Hosts and labels that Istio accepts. It drops a whole entry for one invalid name.

use std::borrow::Cow;

use tandem_naming::model::ServiceId;
use tandem_naming::model::validate::{group_of, name_of};
use tandem_settings::istio::is_dns_label;
use twox_hash::XxHash3_64;

/// Maximum characters of a host, and of a label's name or value.
const HOST_MAX: usize = 253;
const WORD_MAX: usize = 63;
/// Characters of a name that stay beside its hash, and the length of both.
const STEM_MAX: usize = 54;
const HASHED_MAX: usize = STEM_MAX + 9;

/// A DNS label for any text: its letters and digits, and a hash that tells it from similar texts.
fn hashed(text: &str) -> String {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    let stem: String = words.flat_map(|word| word.chars().chain(['-'])).take(STEM_MAX).collect();
    let hash = XxHash3_64::oneshot(text.as_bytes()) as u32;
    format!("{}-{hash:08x}", stem.trim_end_matches('-')).trim_start_matches('-').to_owned()
}

/// A name as a part of a host. `_` becomes `-`, and a name that is still invalid becomes one label with a hash.
pub(crate) fn part(name: &str) -> Cow<'_, str> {
    let plain = if name.contains('_') { Cow::Owned(name.replace('_', "-")) } else { Cow::Borrowed(name) };
    if is_host(&plain) { plain } else { hashed(name).into() }
}

pub(crate) fn is_host(text: &str) -> bool {
    text.len() <= HOST_MAX && text.split('.').all(is_dns_label)
}

/// The host of a service without its suffix: `service.group.namespace`.
pub(crate) fn of_service(id: &ServiceId, suffix: &str) -> String {
    let (service, group, namespace) = (part(name_of(&id.name)), part(group_of(&id.name)), part(&id.namespace));
    let whole = format!("{service}.{group}.{namespace}");
    match whole.len() + 1 + suffix.len() {
        ..=HOST_MAX => whole,
        _ if namespace.len() <= HASHED_MAX => format!("{}.{namespace}", hashed(&id.name)),
        _ => format!("{}.{}", hashed(&id.name), hashed(&id.namespace)),
    }
}

/// Whether Kubernetes would take a key and a value as a label.
pub(crate) fn is_label(key: &str, value: &str) -> bool {
    let is_word = |text: &str| {
        let is_edge = |c: char| c.is_ascii_alphanumeric();
        let is_plain = text.chars().all(|c| is_edge(c) || "-_.".contains(c));
        is_plain && text.len() <= WORD_MAX && text.starts_with(is_edge) && text.ends_with(is_edge)
    };
    let is_key = key.split_once('/').map_or_else(|| is_word(key), |(domain, name)| is_host(domain) && is_word(name));
    is_key && (value.is_empty() || is_word(value))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn host(namespace: &str, name: &str) -> String {
        of_service(&ServiceId::new(namespace, name), "nacos")
    }

    #[test]
    fn usual_names_stay_as_in_nacos() {
        assert_eq!(host("public", "DEFAULT_GROUP@@web"), "web.DEFAULT-GROUP.public");
        assert_eq!(host("dev_1", "MY_G@@com.shop.Cart"), "com.shop.Cart.MY-G.dev-1");
    }

    #[test]
    fn every_name_gets_a_valid_host_of_its_own() {
        let (word, dotted) = ("x".repeat(64), "x.".repeat(126) + "x");
        let names = ["providers:a.B::", "providers:a.B:1:", "订单", "库存", "-", "a..b", "a/b", "*", &word, &dotted];
        let pairs = names.iter().flat_map(|name| names.map(|namespace| host(namespace, &format!("G@@{name}"))));
        let hosts: BTreeSet<_> = pairs.collect();
        assert_eq!(hosts.len(), names.len().pow(2));
        assert_eq!(hosts.iter().find(|host| !is_host(&format!("{host}.nacos"))), None);
    }

    #[test]
    fn labels_follow_kubernetes() {
        assert!(is_label("app.kubernetes.io/name", "a_b.c") && is_label("version", ""));
        for (key, value) in [("a b", "c"), ("a/b/c", "d"), ("a", "/x"), ("a", "x,y"), ("", "x"), ("a", &"x".repeat(64))]
        {
            assert!(!is_label(key, value), "{key}={value}");
        }
    }
}
