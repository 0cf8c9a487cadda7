//! Fills the templates. Every value is escaped, and no filter turns that off.
//!
//! A text stands in both languages where it is used: `t("Save", "保存")`. The built-in filters of minijinja are left
//! out, which keeps the program small.

use std::sync::OnceLock;

use minijinja::syntax::SyntaxConfig;
use minijinja::value::merge_maps;
use minijinja::{AutoEscape, Environment, Error, Value};
use tandem_common::clock::format_utc;

use crate::visit::encode;

macro_rules! templates {
    ($($name:literal)*) => { &[$(($name, include_str!(concat!("../templates/", $name, ".html")))),*] };
}

const TEMPLATES: &[(&str, &str)] = templates!(
    "frame" "parts" "error" "confirm" "login" "unavailable" "password" "configs" "config" "edit" "history" "listeners" "transfer"
    "services" "service" "settings" "instance" "subscribers" "namespaces" "users" "roles" "permissions" "cluster" "clients"
    "deleted" "listening" "compare" "mcp-servers" "mcp-server" "mcp-edit" "agents" "agent" "agent-edit" "library" "library-entry" "alarms"
);

fn environment(is_chinese: bool) -> Result<Environment<'static>, Error> {
    let mut environment = Environment::empty();
    environment.set_auto_escape_callback(|_| AutoEscape::Html);
    environment.set_syntax(SyntaxConfig::builder().trim_blocks(true).lstrip_blocks(true).build()?);
    environment.add_function("t", move |english: Value, chinese: Value| if is_chinese { chinese } else { english });
    environment.add_filter("q", |text: Value| encode(text.as_str().unwrap_or_default()));
    environment.add_filter("utc", |ms: Value| utc(ms.as_i64().unwrap_or_default()));
    environment.add_filter("json", |value: Value| serde_json::to_string_pretty(&value).unwrap_or_default());
    TEMPLATES.iter().try_for_each(|(name, source)| environment.add_template(name, source))?;
    Ok(environment)
}

/// Renders a template with the values of its frame and its own. An error is a bug in the template.
pub(crate) fn page(template: &str, is_chinese: bool, frame: Value, page: Value) -> Result<String, Error> {
    static BY_LANGUAGE: [OnceLock<Result<Environment<'static>, Error>>; 2] = [const { OnceLock::new() }; 2];
    let environment = BY_LANGUAGE[usize::from(is_chinese)].get_or_init(|| environment(is_chinese));
    let environment = environment.as_ref().map_err(|error| Error::new(error.kind(), error.to_string()))?;
    environment.get_template(template)?.render(merge_maps([frame, page]))
}

/// A time in ms since the epoch, as the element `time` takes it.
fn utc(ms: i64) -> String {
    format_utc(ms, "%F %TZ")
}

/// The first `most` characters of a text, and an ellipsis if there are more.
pub(crate) fn shortened(text: &str, most: usize) -> String {
    text.char_indices().nth(most).map_or_else(|| text.to_owned(), |(end, _)| format!("{}…", &text[..end]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn templates_parse_and_never_turn_escaping_off() {
        environment(false).unwrap();
        assert!(TEMPLATES.iter().all(|(_, source)| !source.contains("autoescape")));
    }

    #[test]
    fn every_text_of_a_template_has_a_chinese_one() {
        let call = regex::Regex::new(r#"\bt\("([^"]*)"(?:, "([^"]*)")?"#).unwrap();
        let calls: Vec<_> = TEMPLATES.iter().flat_map(|(_, source)| call.captures_iter(source)).collect();
        let is_name = |text: &str| ["en", "zh", "zh-CN", "中文", "Agents", ". "].contains(&text);
        let lacks_chinese = |found: &&regex::Captures<'_>| {
            !is_name(&found[1]) && found.get(2).is_none_or(|chinese| !crate::failure::is_chinese(chinese.as_str()))
        };
        assert!(calls.len() > 300);
        assert_eq!(calls.iter().filter(lacks_chinese).map(|found| &found[0]).collect::<Vec<_>>(), [""; 0]);
    }

    #[test]
    fn times_and_long_texts_are_written_for_people() {
        assert_eq!(utc(1_795_222_306_500), "2026-11-21 00:51:46Z");
        assert_eq!([shortened("配置中心", 2), shortened("ab", 2)], ["配置…", "ab"]);
    }
}
