//! The check of parameters that Nacos has from 2.3 on (compat/spec/v1-of-later-versions.md §1). Lengths count UTF-16
//! units, as Java does.

use tandem_java as java;

use super::{Behaviour, Version};

/// The key of the limit on metadata.
pub const METADATA_KEY: &str = "nacos.naming.service.metadata.length";
/// The default of that limit, characters.
pub const METADATA_CHARS: usize = 1024;

/// A kind of parameter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "the official names")]
pub enum Parameter {
    Namespace,
    Group,
    DataId,
    Service,
    Cluster,
    Ip,
    Port,
    McpName,
    AgentName,
}

fn is_word(character: char) -> bool {
    character.is_ascii_alphanumeric() || matches!(character, '_' | '-')
}

fn is_name(character: char) -> bool {
    is_word(character) || matches!(character, '.' | ':')
}

/// Anything but white space and Chinese.
fn is_plain(character: char) -> bool {
    !character.is_whitespace() && !('\u{4e00}'..='\u{9fa5}').contains(&character)
}

impl Parameter {
    pub(super) fn check(self, text: &str, version: Version) -> Result<(), String> {
        let (name, max, is_legal): (_, _, fn(char) -> bool) = match self {
            _ if java::is_blank(text) => return Ok(()),
            Parameter::Namespace => ("namespaceId/tenant", 64, is_word),
            Parameter::Group => ("group", 128, is_name),
            Parameter::DataId => ("dataId", 256, is_name),
            Parameter::Service => ("serviceName", 512, is_plain),
            Parameter::Cluster => ("cluster", 64, is_word),
            Parameter::McpName if version.has(Behaviour::LongMcpNames) => {
                ("mcpName", 128, |character| is_word(character) || matches!(character, '.' | '/'))
            }
            Parameter::McpName => ("mcpName", 64, is_word),
            Parameter::AgentName => ("agentName", 64, |character| matches!(character, ' '..='~')),
            Parameter::Ip => ("ip", 128, is_plain),
            Parameter::Port if java::parse_int(text).is_ok_and(|port| u16::try_from(port).is_ok()) => return Ok(()),
            Parameter::Port => return Err(illegal("port", "the value should be between 0 and 65535")),
        };
        if text.len() > max && text.encode_utf16().count() > max {
            return Err(too_long(name, max));
        }
        // The official pattern lets a service begin with any character.
        match text.chars().skip(usize::from(self == Parameter::Service)).all(is_legal) {
            true => Ok(()),
            false => Err(illegal(name, "illegal characters should not appear in the param")),
        }
    }
}

pub(super) fn check_metadata<'a>(texts: impl Iterator<Item = &'a str>, max: usize) -> Result<(), String> {
    let chars: usize = texts.filter(|text| !java::is_blank(text)).map(|text| text.encode_utf16().count()).sum();
    if chars <= max { Ok(()) } else { Err(format!("{} {METADATA_KEY} sets the limit.", too_long("Metadata", max))) }
}

fn too_long(name: &str, max: usize) -> String {
    illegal(name, &format!("the param length should not exceed {max}"))
}

fn illegal(name: &str, why: &str) -> String {
    format!("Param '{name}' is illegal, {why}.")
}
