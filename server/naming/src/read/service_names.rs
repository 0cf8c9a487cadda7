//! A page of the names of services (compat/spec/naming-api.md §9.5).

use serde::Serialize;
use tandem_java as java;

use super::selection::{Order, Selected, Selection, retain};
use crate::error::NamingError;
use crate::json;
use crate::model::selector::SelectorParameter;

/// The filter and the page of a request for names.
#[derive(Debug, Clone, Copy)]
pub struct Query<'a> {
    /// The namespace.
    pub namespace: &'a str,
    /// The group, or `*` for all groups.
    pub group: &'a str,
    /// A selector as JSON; blank for none.
    pub selector: &'a str,
    /// Number of the page, from 1.
    pub page: i32,
    /// Size of a page.
    pub size: i32,
}

/// A page of names, with the field names of HTTP v1.
#[derive(Debug, Default, Serialize)]
pub struct Names {
    /// The names, with their group only if the query is for all groups.
    #[serde(rename = "doms")]
    pub names: Vec<String>,
    /// Number of services on all pages.
    pub count: i32,
}

impl Query<'_> {
    /// The services that it asks for, before its selector.
    pub fn selection(&self, order: Order) -> Selection {
        // Nacos 2.x takes the star for a name.
        let is_for_all = self.group == "*" && order == Order::Names;
        let group = (!is_for_all).then(|| self.group.into());
        Selection { namespace: self.namespace.into(), group, only_filled: false, order }
    }
}

/// Finds a page of names among the services of [`Query::selection`]. `None` stands for a namespace without services.
///
/// # Errors
/// When the selector or the size of the page is invalid.
pub fn page(services: Option<Selected>, query: Query<'_>) -> Result<Names, NamingError> {
    let Query { group, selector, page, size, .. } = query;
    let Some(mut services) = services else { return Ok(Names::default()) };
    let prefix = format!("{group}@@");
    if !java::is_blank(selector) {
        retain_selected(&mut services, selector)?;
    }
    let count = i32::try_from(services.len()).unwrap_or(i32::MAX);
    let start = page.wrapping_sub(1).wrapping_mul(size).max(0);
    if start >= count {
        return Ok(Names { names: Vec::new(), count });
    }
    let end = start.wrapping_add(size).min(count);
    if end < start {
        return Err(NamingError::illegal(format!("fromIndex({start}) > toIndex({end})")));
    }
    let names = services
        .iter()
        .skip(usize::try_from(start).unwrap_or(0))
        .take(usize::try_from(end - start).unwrap_or(0))
        .map(|service| service.id().name.replace(&prefix, ""))
        .collect();
    Ok(Names { names, count })
}

/// Whether a text is a selector with an expression. Nacos 2.x takes any other text for no selector.
pub fn has_expression(selector: &str) -> bool {
    json::parse::<SelectorParameter>(selector).is_ok_and(|given| given.expression.get().is_some())
}

/// Keeps services that have a metadata value, or an instance with it.
fn retain_selected(services: &mut Selected, selector: &str) -> Result<(), NamingError> {
    let given: SelectorParameter = json::parse(selector)?;
    let kind = given.kind.required()?;
    if !["none", "label", "unknown"].contains(&kind.as_str()) {
        let message = format!("No enum constant com.alibaba.nacos.api.selector.SelectorType.{kind}");
        return Err(NamingError::illegal(message));
    }
    let expression = given.expression.required()?;
    let compact: String = expression.chars().filter(|c| !java::is_whitespace(*c)).collect();
    if kind != "label" || compact.is_empty() {
        return Ok(());
    }
    let terms = java::split(&compact, "=");
    let factors = java::split(terms.first().copied().unwrap_or_default(), ".");
    let of_instance = match factors.first().copied() {
        Some("INSTANCE") => true,
        Some("SERVICE") => false,
        _ => return Ok(()),
    };
    let key = factors.last().copied().unwrap_or_default();
    let wanted = terms
        .get(1)
        .map(|value| value.replace('\'', ""))
        .ok_or_else(|| NamingError::internal(format!("Index 1 out of bounds for length {}", terms.len())))?;
    *services = retain(services, |service| {
        let state = service.read();
        if of_instance {
            state.all_shown().any(|instance| instance.meta(key) == Some(&wanted))
        } else {
            state.metadata.get(key) == Some(&wanted)
        }
    });
    Ok(())
}
