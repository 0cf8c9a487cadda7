//! The items that `migrate` copies. In every version, an item is the parameters of the 1.x request that writes it.

use std::collections::{BTreeMap, HashMap};
use std::fmt;

use http::Method;
use serde_json::Value;

/// The path of releases by labels.
pub(super) const GRAY: &str = "/v3/admin/cs/config/gray";

/// The kinds of items, in the order in which they are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Kind {
    Namespace,
    Config,
    Beta,
    /// A release by labels.
    Gray,
    Service,
    Cluster,
    Instance,
    /// An ephemeral instance that gets no traffic. The target keeps that for the address, until its client arrives.
    Offline,
    /// An entry of the AI registries that is no configuration at the source. It is only named.
    AiEntry,
}

impl Kind {
    pub(super) fn name(self) -> &'static str {
        match self {
            Kind::Namespace => "namespace",
            Kind::Config => "configuration",
            Kind::Beta => "beta release",
            Kind::Gray => "gray release",
            Kind::Service => "service",
            Kind::Cluster => "cluster",
            Kind::Instance => "persistent instance",
            Kind::Offline => "offline instance",
            Kind::AiEntry => "entry of an AI registry",
        }
    }

    /// Whether clients get something of a target that has one too many.
    pub(super) fn is_served(self) -> bool {
        matches!(self, Kind::Config | Kind::Beta | Kind::Gray | Kind::Instance)
    }

    /// The method that writes an item, by whether the target has one of this name.
    pub(super) fn method(self, exists: bool) -> Method {
        match self {
            Kind::Namespace | Kind::Service if exists => Method::PUT,
            Kind::Cluster | Kind::Offline => Method::PUT,
            _ => Method::POST,
        }
    }

    /// The paths that write an item, in the order in which they are tried. Only `/v2` takes all names of Nacos 2.x.
    pub(super) fn paths(self) -> &'static [&'static str] {
        match self {
            Kind::Namespace => &["/v1/console/namespaces"],
            Kind::Config | Kind::Beta => &["/v1/cs/configs"],
            Kind::Gray => &[GRAY],
            Kind::Service => &["/v1/ns/service", "/v2/ns/service"],
            Kind::Cluster => &["/v1/ns/cluster"],
            Kind::Instance => &["/v1/ns/instance", "/v2/ns/instance"],
            Kind::Offline => &["/v2/ns/instance"],
            Kind::AiEntry => &[],
        }
    }
}

/// Names of parameters with their values.
pub(super) type Params = Vec<(&'static str, String)>;

/// One thing at one server.
#[derive(Debug, Clone)]
pub(super) struct Item {
    pub(super) kind: Kind,
    /// The parameters that name it.
    pub(super) key: Params,
    /// The parameters that are copied and compared.
    pub(super) fields: Params,
    /// The parameters that are copied, and that the target may change by itself.
    pub(super) unchecked: Params,
    /// Why it cannot be copied.
    pub(super) obstacle: Option<&'static str>,
}

/// Items by their kind and name.
pub(super) struct ByName<'a>(HashMap<(Kind, &'a Params), &'a Item>);

impl<'a> ByName<'a> {
    pub(super) fn of(items: &'a [Item]) -> Self {
        ByName(items.iter().map(|item| ((item.kind, &item.key), item)).collect())
    }

    /// The item with the same name as this one.
    pub(super) fn get<'b>(&'b self, item: &'b Item) -> Option<&'b Item> {
        let items: &HashMap<(Kind, &'b Params), &'b Item> = &self.0;
        items.get(&(item.kind, &item.key)).copied()
    }
}

impl Item {
    pub(super) fn new(kind: Kind, key: Params, fields: Params) -> Self {
        Item { kind, key, fields, unchecked: Vec::new(), obstacle: None }
    }

    /// The names of the fields that differ.
    pub(super) fn differences(&self, other: &Item) -> Vec<&'static str> {
        self.fields.iter().filter(|field| !other.fields.contains(field)).map(|(name, _)| *name).collect()
    }

    /// Whether somebody has set anything in it. Clients create services and clusters without that.
    pub(super) fn has_settings(&self) -> bool {
        match self.kind {
            Kind::Service => self.fields.iter().any(|(_, value)| !matches!(&**value, "" | "0" | "{}")),
            Kind::Cluster => self.field("metadata") != Some("{}"),
            _ => true,
        }
    }

    /// Whether it is as a client's registration creates it, so that nothing is lost when it is replaced.
    pub(super) fn is_pristine(&self) -> bool {
        let has_usual_check = self.field("healthChecker").is_none_or(|it| it == r#"{"type":"TCP"}"#)
            && self.field("useInstancePort4Check") != Some("false");
        !self.has_settings() && has_usual_check
    }

    pub(super) fn field(&self, name: &str) -> Option<&str> {
        self.fields.iter().find(|(known, _)| *known == name).map(|(_, value)| value.as_str())
    }
}

impl fmt::Display for Item {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts: Vec<_> = self.key.iter().map(|(_, value)| if value.is_empty() { "public" } else { value }).collect();
        write!(formatter, "{} {:?}", self.kind.name(), parts.join("/"))
    }
}

/// The first of these fields that has a value, as text. Versions differ in their names.
pub(super) fn text(object: &Value, names: &[&str]) -> String {
    match names.iter().map(|name| &object[name]).find(|value| !value.is_null()) {
        None => String::new(),
        Some(Value::String(text)) => text.clone(),
        Some(other) => other.to_string(),
    }
}

/// An object as JSON with sorted keys, with only the fields that `is_kept` and without those that are `null`.
pub(super) fn sorted(object: &Value, is_kept: impl Fn(&str) -> bool) -> String {
    let fields = object.as_object().into_iter().flatten().filter(|(name, value)| is_kept(name) && !value.is_null());
    serde_json::to_string(&fields.collect::<BTreeMap<_, _>>()).unwrap_or_default()
}
