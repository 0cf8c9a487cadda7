//! The comment of an entry: as JSON, the attributes for which the layout has no place.

use serde::{Deserialize, Serialize};
use zip::result::ZipResult;

use super::{Imported, Layout};
use crate::file_type;
use crate::store::search::Exported;

/// The beginning of such a comment, and of one that has only the key of an encrypted content.
const PREFIX: &str = "tandem=";
const KEY_PREFIX: &str = "encryptedDataKey=";

#[derive(Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Attributes {
    #[serde(skip_serializing_if = "Option::is_none")]
    r#type: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    desc: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    config_tags: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    r#use: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    effect: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    encrypted_data_key: Option<String>,
}

pub(super) fn write(Exported { key, formal, .. }: &Exported, layout: Layout) -> ZipResult<String> {
    let given = |text: &Option<String>| text.clone().filter(|text| !text.is_empty());
    let ([data_id, ..], is_older) = (key.parts(), layout == Layout::V1);
    let attributes = Attributes {
        r#type: given(&formal.file_type).filter(|it| is_older && file_type::of_data_id(&data_id) != Some(it)),
        desc: given(&formal.desc).filter(|_| is_older),
        config_tags: given(&formal.config_tags),
        r#use: given(&formal.usage),
        effect: given(&formal.effect),
        schema: given(&formal.schema),
        encrypted_data_key: given(&formal.data_key),
    };
    if attributes == Attributes::default() {
        return Ok(String::new());
    }
    let comment = PREFIX.to_owned() + &serde_json::to_string(&attributes).map_err(std::io::Error::from)?;
    match u16::try_from(comment.len()) {
        Ok(_) => Ok(comment),
        Err(_) => {
            Err(std::io::Error::other(format!("the schema of {key} is too long for an archive: make a backup instead"))
                .into())
        }
    }
}

/// Completes a configuration. Comments of other programs mean nothing.
pub(super) fn read(comment: &str, config: Imported) -> Result<Imported, String> {
    let only_key =
        Attributes { encrypted_data_key: comment.strip_prefix(KEY_PREFIX).map(str::to_owned), ..Attributes::default() };
    let attributes = comment.strip_prefix(PREFIX).map_or(Ok(only_key), serde_json::from_str);
    let attributes = attributes.map_err(|error| format!("its comment is damaged: {error}"))?;
    Ok(Imported {
        file_type: config.file_type.or(attributes.r#type),
        desc: config.desc.or(attributes.desc),
        config_tags: config.config_tags.or(attributes.config_tags),
        usage: attributes.r#use,
        effect: attributes.effect,
        schema: attributes.schema,
        data_key: attributes.encrypted_data_key,
        ..config
    })
}
