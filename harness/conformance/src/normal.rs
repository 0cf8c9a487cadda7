//! Converts texts to a common form for comparisons. Own addresses and the volatile values of a case become
//! placeholders. Everything else stays byte for byte, including the order of keys.

use regex::Regex;
use tandem_results::client_calls::ClientCall;

use super::case::{Case, Compare, Topology};
use super::group;
use super::place::Place;

/// Rules for comparing the answers of a case.
#[derive(Debug, Clone)]
pub struct Rules {
    /// Extent of the comparison.
    pub compare: Compare,
    volatile: Vec<String>,
    patterns: Vec<Regex>,
    unordered: Option<String>,
    unordered_keys: Vec<String>,
    own_ports: bool,
    has_unordered_methods: bool,
    /// Whether the body is a conversation in raw bytes ([`super::raw`]).
    pub is_raw: bool,
    /// The call, when official clients make it.
    pub client_call: Option<ClientCall>,
}

impl Rules {
    /// The rules of a case in a topology.
    pub fn of(case: &Case, topology: Topology) -> Self {
        let rule = case.cluster.clone().filter(|_| topology == Topology::Cluster3).unwrap_or_default();
        let patterns = case.patterns.iter().chain(&rule.patterns);
        Self {
            compare: case.compare_in(topology),
            volatile: case.volatile.iter().chain(&rule.volatile).cloned().collect(),
            // Patterns are validated when the case is read.
            patterns: patterns.filter_map(|p| Regex::new(p).ok()).collect(),
            unordered: rule.unordered.or_else(|| case.unordered.clone()),
            unordered_keys: case.unordered_keys.clone(),
            own_ports: case.own_ports,
            has_unordered_methods: case.has_unordered_methods,
            is_raw: !case.raw.is_empty(),
            client_call: ClientCall::of(&group::endpoint(case)),
        }
    }

    /// Adds a volatile field.
    pub(crate) fn also_volatile(&mut self, field: &str) {
        self.volatile.push(field.to_owned());
    }

    /// The common form of a header's value.
    pub(super) fn header(&self, name: &str, value: &str, place: &Place) -> String {
        if name != "allow" || !self.has_unordered_methods {
            return self.normal(value, place);
        }
        let mut methods: Vec<&str> = value.split(',').map(str::trim).collect();
        methods.sort_unstable();
        methods.join(",")
    }

    /// The common form of a body or header from a server at `place`.
    pub fn normal(&self, text: &str, place: &Place) -> String {
        let mut text = text.to_owned();
        for pattern in &self.patterns {
            text = pattern.replace_all(&text, regex::NoExpand(&format!("<{pattern}>"))).into_owned();
        }
        for field in &self.volatile {
            text = rewrite(&text, field, kind);
        }
        for (index, member) in place.members.iter().enumerate() {
            let name = if index == 0 { "{self}".to_owned() } else { format!("{{member{index}}}") };
            text = replace_number(&text, member, &name);
            let port = member.rsplit_once(':').and_then(|(_, port)| port.parse::<u16>().ok());
            if let Some(port) = port.filter(|_| self.own_ports) {
                text = replace_number(&text, &port.to_string(), &format!("{{port{index}}}"));
                // Every server has its Raft port 1000 below the HTTP port.
                let raft = port.saturating_sub(1000).to_string();
                text = replace_number(&text, &raft, &format!("{{raft-port{index}}}"));
            }
        }
        text = replace_number(&text, &place.open_port.to_string(), "{open_port}");
        text = replace_number(&text, &place.closed_port.to_string(), "{closed_port}");
        if place.context_path != "/nacos" {
            text = text.replace(&format!("{}/v1", place.context_path), "/nacos/v1");
        }
        // Arrays are sorted by the text of their elements, so keys must be sorted first.
        if !self.unordered_keys.is_empty() {
            text = sort_keys(&text, &self.unordered_keys);
        }
        match &self.unordered {
            Some(field) => rewrite(&text, field, sorted),
            None => text,
        }
    }
}

impl Rules {
    /// Replaces all masks of a common form by `MASKED`, so that the JSON is valid again.
    pub(crate) fn readable(&self, normal: &str) -> String {
        let patterns = self.patterns.iter().map(|pattern| format!("<{pattern}>"));
        let kinds = KINDS.iter().map(|kind| format!("<{kind}>"));
        let masks = patterns.chain(kinds).filter(|mask| normal.contains(mask.as_str()));
        let text = masks.fold(normal.to_owned(), |text, mask| {
            text.replace(&format!("\":{mask}"), &format!("\":\"{MASKED}\"")).replace(&mask, MASKED)
        });
        // Ports have names in the place of numbers.
        match Regex::new(r#"":(\{[a-z_-]+\d*\})"#) {
            Ok(names) => names.replace_all(&text, r#"":"$1""#).into_owned(),
            Err(_) => text,
        }
    }
}

/// Placeholder for a value that differs between any two servers.
pub(super) const MASKED: &str = "<masked>";

/// Types that [`kind`] returns.
const KINDS: [&str; 6] = ["string", "object", "array", "boolean", "null", "number"];

/// Replaces `needle` where it is not part of a longer number or address.
fn replace_number(text: &str, needle: &str, with: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find(needle) {
        let (before, after) = (rest.get(..at).unwrap_or_default(), rest.get(at + needle.len()..).unwrap_or_default());
        let inside = |c: char| c.is_ascii_digit() || c == '.';
        let free = !before.ends_with(inside) && !after.starts_with(|c: char| c.is_ascii_digit());
        out.push_str(before);
        out.push_str(if free { with } else { needle });
        rest = after;
    }
    out.push_str(rest);
    out
}

/// Replaces the value of every JSON field with this name.
pub(super) fn set_field(text: &str, field: &str, value: &str) -> String {
    rewrite(text, field, |_| value.to_owned())
}

/// Changes the value of every JSON field `"field":value`.
fn rewrite(text: &str, field: &str, change: impl Fn(&str) -> String) -> String {
    let key = format!("\"{field}\":");
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find(&key) {
        let start = at + key.len();
        let end = start + value_length(rest.get(start..).unwrap_or_default());
        out.push_str(rest.get(..start).unwrap_or_default());
        out.push_str(&change(rest.get(start..end).unwrap_or_default()));
        rest = rest.get(end..).unwrap_or_default();
    }
    out.push_str(rest);
    out
}

/// The type of a JSON value, as a placeholder.
fn kind(value: &str) -> String {
    let kind = match value.chars().next() {
        Some('"') => "string",
        Some('{') => "object",
        Some('[') => "array",
        Some('t' | 'f') => "boolean",
        Some('n') => "null",
        Some(_) => "number",
        None => "nothing",
    };
    format!("<{kind}>")
}

/// Sorts the elements of a JSON array, or the members of an object, by their text.
fn sorted(value: &str) -> String {
    let within = |open, close| value.strip_prefix(open)?.strip_suffix(close);
    let (inner, is_object) = match (within('[', ']'), within('{', '}')) {
        (Some(inner), _) => (inner, false),
        (None, Some(inner)) => (inner, true),
        (None, None) => return value.to_owned(),
    };
    let mut elements = Vec::new();
    let mut rest = inner;
    while !rest.is_empty() {
        let mut length = value_length(rest);
        if is_object {
            // The key and its colon.
            length += 1;
            length += value_length(rest.get(length..).unwrap_or_default());
        }
        let (element, after) = rest.split_at(length.min(rest.len()));
        elements.push(element);
        rest = after.strip_prefix(',').unwrap_or_default();
    }
    elements.sort_unstable();
    let elements = elements.join(",");
    if is_object { format!("{{{elements}}}") } else { format!("[{elements}]") }
}

/// Sorts neighbouring JSON fields with these names.
fn sort_keys(text: &str, keys: &[String]) -> String {
    let member = |text: &str| -> Option<usize> {
        let key = keys.iter().map(|k| format!("\"{k}\":")).find(|k| text.starts_with(k))?;
        Some(key.len() + value_length(text.get(key.len()..).unwrap_or_default()))
    };
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find('"') {
        out.push_str(rest.get(..at).unwrap_or_default());
        rest = rest.get(at..).unwrap_or_default();
        let mut run = Vec::new();
        while let Some(length) = member(rest) {
            let (taken, after) = rest.split_at(length);
            run.push(taken);
            rest = after;
            match rest.strip_prefix(',').filter(|next| member(next).is_some()) {
                Some(next) => rest = next,
                None => break,
            }
        }
        if run.is_empty() {
            out.push('"');
            rest = rest.get(1..).unwrap_or_default();
        } else {
            run.sort_unstable();
            out.push_str(&run.join(","));
        }
    }
    out.push_str(rest);
    out
}

/// Length of the JSON value at the start of a text, or the length of the text when the value is cut.
fn value_length(text: &str) -> usize {
    let mut depth = 0_usize;
    let mut in_string = false;
    let mut escaped = false;
    for (at, byte) in text.bytes().enumerate() {
        if in_string {
            match byte {
                _ if escaped => escaped = false,
                b'\\' => escaped = true,
                b'"' => {
                    in_string = false;
                    if depth == 0 {
                        return at + 1;
                    }
                }
                _ => {}
            }
            continue;
        }
        match byte {
            b'"' => in_string = true,
            b'{' | b'[' => depth += 1,
            b'}' | b']' | b',' if depth == 0 => return at,
            b'}' | b']' => {
                depth -= 1;
                if depth == 0 {
                    return at + 1;
                }
            }
            _ => {}
        }
    }
    text.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place() -> Place {
        Place::of(vec!["127.0.0.1:16000".to_owned(), "127.0.0.1:16010".to_owned()], [9499, 9498, 9497])
    }

    fn rules(toml: &str) -> Rules {
        let text = format!("id = \"X\"\nmethod = \"GET\"\npath = \"/\"\n{toml}");
        Rules::of(&toml::from_str(&text).expect("case"), Topology::Standalone)
    }

    #[test]
    fn volatile_values_keep_their_type_and_place() {
        let rules = rules("volatile = [\"t\", \"o\"]");
        let masked = rules.normal(r#"{"t":12,"a":"t","x":{"t":"1,}\"2"},"o":{"b":[1]},"t":nu"#, &place());
        assert_eq!(masked, r#"{"t":<number>,"a":"t","x":{"t":<string>},"o":<object>,"t":<null>"#);
        assert_ne!(rules.normal("{\"t\":1}", &place()), rules.normal("{\"t\":\"1\"}", &place()));
        assert_ne!(rules.normal("{\"t\":1}", &place()), rules.normal("{}", &place()));
    }

    #[test]
    fn own_addresses_get_names_and_other_numbers_stay() {
        let text = r#"127.0.0.1:16000 127.0.0.1:16010 127.0.0.1:160001 16000 "15010" 9499 19499"#;
        let plain = rules("").normal(text, &place());
        assert_eq!(plain, r#"{self} {member1} 127.0.0.1:160001 16000 "15010" {open_port} 19499"#);
        let ports = rules("own_ports = true").normal(text, &place());
        assert_eq!(ports, r#"{self} {member1} 127.0.0.1:160001 {port0} "{raft-port1}" {open_port} 19499"#);
    }

    #[test]
    fn named_arrays_and_keys_may_change_order_and_nothing_else() {
        let arrays = rules("unordered = \"h\"\nreason = \"r\"");
        let one = arrays.normal(r#"{"h":[{"b":1},{"a":[2,1]}],"k":[2,1]}"#, &place());
        assert_eq!(one, r#"{"h":[{"a":[2,1]},{"b":1}],"k":[2,1]}"#);
        let members = arrays.normal(r#"{"h":{"b":[2,1],"a":{"x":1}},"k":1}"#, &place());
        assert_eq!(members, r#"{"h":{"a":{"x":1},"b":[2,1]},"k":1}"#);
        let keys = rules("unordered_keys = [\"p\", \"q\"]");
        assert_eq!(keys.normal(r#"{"z":1,"q":"x","p":2,"a":3}"#, &place()), r#"{"z":1,"p":2,"q":"x","a":3}"#);
        assert_eq!(keys.normal(r#"{"q":1,"a":0,"p":2}"#, &place()), r#"{"q":1,"a":0,"p":2}"#);
    }

    #[test]
    fn masked_json_can_be_read() {
        let rules = rules("patterns = ['raft \\d+']\nvolatile = [\"t\", \"o\"]");
        let normal = rules.normal(r#"{"t":12,"o":{"b":[1]},"s":"at raft 7","p":9499}"#, &place());
        assert_eq!(rules.readable(&normal), r#"{"t":"<masked>","o":"<masked>","s":"at <masked>","p":"{open_port}"}"#);
    }

    #[test]
    fn patterns_replace_what_they_match() {
        let rules = rules("patterns = ['raft \\d+']");
        assert_eq!(rules.normal("total raft 12, x 12", &place()), "total <raft \\d+>, x 12");
        assert_eq!(rules.normal("total raft x", &place()), "total raft x");
    }
}
