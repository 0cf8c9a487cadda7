//! Names of configurations.

use std::fmt;
use std::sync::Arc;

/// Data id, group and namespace in one text, as official nodes write it to each other and to operators: `dataId+group`,
/// and `+tenant` outside the default namespace (compat/spec/config-auth-console.md §3.2).
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ConfigKey(Arc<str>);

impl ConfigKey {
    /// The empty namespace is the default one.
    pub fn new(data_id: &str, group: &str, tenant: &str) -> Self {
        let mut text = String::with_capacity(data_id.len() + group.len() + tenant.len() + 2);
        escape(data_id, &mut text);
        text.push('+');
        escape(group, &mut text);
        if !tenant.is_empty() {
            text.push('+');
            escape(tenant, &mut text);
        }
        ConfigKey(text.into())
    }

    /// The configuration with this whole text.
    pub fn of_text(text: &str) -> Self {
        ConfigKey(text.into())
    }

    /// The whole text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Data id, group and namespace.
    pub fn parts(&self) -> [String; 3] {
        let mut parts = self.0.split('+').map(unescape);
        [(); 3].map(|()| parts.next().unwrap_or_default())
    }

    /// Whether the configuration is in this namespace. The default namespace may be empty or `public`.
    pub fn is_in(&self, namespace: &str) -> bool {
        let [.., tenant] = self.parts();
        tandem_auth::resource::namespace(&tenant) == tandem_auth::resource::namespace(namespace)
    }

    /// The group as the whole text has it. It needs no allocation.
    pub(crate) fn escaped_group(&self) -> &str {
        self.0.split('+').nth(1).unwrap_or_default()
    }

    /// The namespace as the whole text has it. It needs no allocation.
    pub(crate) fn escaped_tenant(&self) -> &str {
        self.0.split('+').nth(2).unwrap_or_default()
    }

    /// The name that permissions must cover. Without a data id, that of all configurations of the namespace.
    pub fn resource(&self) -> String {
        let [data_id, group, tenant] = self.parts();
        tandem_auth::resource::of_config(&tenant, &group, &data_id)
    }
}

impl fmt::Display for ConfigKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

fn escape(part: &str, text: &mut String) {
    for character in part.chars() {
        match character {
            '+' => text.push_str("%2B"),
            '%' => text.push_str("%25"),
            other => text.push(other),
        }
    }
}

fn unescape(part: &str) -> String {
    if part.contains('%') { part.replace("%2B", "+").replace("%25", "%") } else { part.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_survive_the_text() {
        for (parts, text) in [
            (["h6.min", "DEFAULT_GROUP", ""], "h6.min+DEFAULT_GROUP"),
            (["h6.min", "DEFAULT_GROUP", "h6ns"], "h6.min+DEFAULT_GROUP+h6ns"),
            (["a+b%25", "%2B", "中"], "a%2Bb%2525+%252B+中"),
        ] {
            let key = ConfigKey::new(parts[0], parts[1], parts[2]);
            assert_eq!((key.as_str(), key.parts()), (text, parts.map(str::to_owned)));
        }
    }
}
