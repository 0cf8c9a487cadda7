//! The Java objects that several groups have.

use anyhow::{Context as _, Result};
use smol_str::SmolStr;
use tandem_common::clock::now_ms;
use tandem_naming::model::Metadata;

use super::machine::Shown;
use crate::hessian::Value;
use crate::instances::Names;

/// An object of a class in the naming module of 2.x.
pub(super) fn bean<'a>(class: &str, fields: impl IntoIterator<Item = (&'a str, Value)>) -> Value {
    Value::object(&format!("com.alibaba.nacos.naming.core.v2.{class}"), fields)
}

pub(super) fn text(object: &Value, field: &str) -> Result<SmolStr> {
    object.get(field).text().map(SmolStr::from).with_context(|| format!("no text in the field {field}"))
}

/// The names in a `Service` or a `MetadataOperation`.
pub(super) fn names(object: &Value) -> Result<Names> {
    let name = text(object, "name").or_else(|_| text(object, "serviceName"))?;
    // Some clients send no namespace.
    Ok(Names { namespace: text(object, "namespace").unwrap_or_default(), group: text(object, "group")?, name })
}

pub(super) fn service(Names { namespace, group, name }: &Names, is_ephemeral: bool) -> Value {
    let revision = Value::object("java.util.concurrent.atomic.AtomicLong", [("value", Value::Long(0))]);
    let names = [("namespace", namespace), ("group", group), ("name", name)].map(|(field, it)| (field, (&**it).into()));
    let rest =
        [("ephemeral", Value::Bool(is_ephemeral)), ("lastUpdatedTime", Value::Long(now_ms())), ("revision", revision)];
    bean("pojo.Service", names.into_iter().chain(rest))
}

/// A service as a key in a snapshot. An official member that loads it before the instances keeps its kind.
pub(super) fn service_as_shown(names: &Names, shown: &Shown) -> Value {
    service(names, shown.registry.get(&names.id()).is_none_or(|service| service.read().is_ephemeral()))
}

/// A `MetadataOperation`.
pub(super) fn operation(Names { namespace, group, name }: &Names, tag: Option<&str>, metadata: Value) -> Value {
    let names = [("namespace", namespace), ("group", group), ("serviceName", name)];
    let names = names.map(|(field, it)| (field, (&**it).into()));
    bean("metadata.MetadataOperation", names.into_iter().chain([("tag", tag.into()), ("metadata", metadata)]))
}

pub(super) fn metadata(map: &Value) -> Metadata {
    map.pairs().iter().filter_map(|(name, value)| Some((name.text()?.to_owned(), value.text()?.to_owned()))).collect()
}

pub(super) fn map_of<'a>(metadata: impl IntoIterator<Item = (&'a String, &'a String)>) -> Value {
    Value::map(metadata.into_iter().map(|(name, value)| (name.as_str().into(), value.as_str().into())))
}
