//! Hessian 2, in which official members write Raft entries and snapshots (compat/spec/members-2.md §5).

mod read;
#[cfg(test)]
mod tests;
mod write;

use std::sync::Arc;

use bytes::Bytes;

pub(crate) use self::read::decode;
pub(crate) use self::write::encode;

/// A Java value. A collection has the name of its class, which may be empty.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Value {
    Null,
    Bool(bool),
    Int(i32),
    Long(i64),
    Double(f64),
    /// Milliseconds since the epoch.
    Date(i64),
    Text(Arc<str>),
    Binary(Bytes),
    List(Arc<str>, Arc<[Value]>),
    Map(Arc<str>, Arc<[(Value, Value)]>),
    Object(Arc<Class>, Arc<[Value]>),
}

#[derive(Debug, PartialEq, Eq, Hash)]
pub(crate) struct Class {
    name: Arc<str>,
    fields: Vec<Arc<str>>,
}

impl Value {
    pub(crate) fn object<'a>(class: &str, fields: impl IntoIterator<Item = (&'a str, Value)>) -> Self {
        let (fields, values): (_, Vec<_>) = fields.into_iter().map(|(name, value)| (Arc::from(name), value)).unzip();
        Value::Object(Arc::new(Class { name: class.into(), fields }), values.into())
    }

    /// Readers cast the maps of snapshots to this class, and it suits all others.
    pub(crate) fn map(pairs: impl IntoIterator<Item = (Value, Value)>) -> Self {
        Value::Map("java.util.concurrent.ConcurrentHashMap".into(), pairs.into_iter().collect())
    }

    pub(crate) fn list(items: impl IntoIterator<Item = Value>) -> Self {
        Value::List("".into(), items.into_iter().collect())
    }

    /// The name of an object's class. Empty for other values.
    pub(crate) fn class(&self) -> &str {
        if let Value::Object(class, _) = self { &class.name } else { "" }
    }

    /// A field of an object. `Null` if there is none.
    pub(crate) fn get(&self, field: &str) -> &Value {
        let Value::Object(class, values) = self else { return &Value::Null };
        class.fields.iter().zip(values.iter()).find(|(name, _)| ***name == *field).map_or(&Value::Null, |it| it.1)
    }

    /// The object with another value in one field.
    pub(crate) fn with(&self, field: &str, value: Value) -> Self {
        let Value::Object(class, values) = self else { return self.clone() };
        let others = class.fields.iter().zip(values.iter()).filter(|(name, _)| ***name != *field);
        Value::object(&class.name, others.map(|(name, it)| (&**name, it.clone())).chain([(field, value)]))
    }

    pub(crate) fn text(&self) -> Option<&str> {
        if let Value::Text(text) = self { Some(text) } else { None }
    }

    pub(crate) fn flag(&self) -> Option<bool> {
        if let Value::Bool(flag) = self { Some(*flag) } else { None }
    }

    pub(crate) fn int(&self) -> Option<i32> {
        if let Value::Int(number) = self { Some(*number) } else { None }
    }

    pub(crate) fn long(&self) -> Option<i64> {
        if let Value::Long(number) = self { Some(*number) } else { self.int().map(i64::from) }
    }

    pub(crate) fn double(&self) -> Option<f64> {
        if let Value::Double(number) = self { Some(*number) } else { self.int().map(f64::from) }
    }

    /// The items of a list. None for other values.
    pub(crate) fn items(&self) -> &[Value] {
        if let Value::List(_, items) = self { items } else { &[] }
    }

    /// The entries of a map. None for other values.
    pub(crate) fn pairs(&self) -> &[(Value, Value)] {
        if let Value::Map(_, pairs) = self { pairs } else { &[] }
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Value::Text(text.into())
    }
}

impl From<Option<&str>> for Value {
    fn from(text: Option<&str>) -> Self {
        text.map_or(Value::Null, Value::from)
    }
}
