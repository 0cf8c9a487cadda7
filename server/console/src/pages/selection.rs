//! The ticked configurations of a list. A URL names each by a short hash, so that it holds hundreds of long names.

use tandem_auth::resource::Action;
use tandem_config::key::ConfigKey;

use crate::basis::fingerprint;
use crate::failure::Failure;
use crate::visit::{PICKS_MAX, Visit};

const TOKEN_CHARS: usize = 16;

pub(super) fn token(key: &ConfigKey) -> String {
    let mut token = fingerprint(key.as_str());
    token.truncate(TOKEN_CHARS);
    token
}

/// The ticked configurations that exist in the chosen namespace, as far as the user may read them.
pub(super) fn existing(visit: &Visit<'_>) -> Result<Vec<ConfigKey>, Failure> {
    let (namespace, picks) = (visit.need_namespace()?, visit.picks());
    if picks.is_empty() {
        return Ok(Vec::new());
    }
    let mut keys = visit.host.configs()?.cache.keys();
    keys.retain(|key| picks.contains(token(key).as_str()));
    keys.retain(|key| key.parts()[2] == namespace && visit.may(&key.resource(), Action::Read));
    Ok(keys)
}

/// The ticked configurations, if all of them exist and the user has this permission for them.
pub(super) fn picked(visit: &Visit<'_>, action: Action) -> Result<Vec<ConfigKey>, Failure> {
    let count = visit.picks().len();
    if count > PICKS_MAX {
        return Err(Failure::invalid(
            format!("Select at most {PICKS_MAX} configurations at a time."),
            format!("一次最多选择 {PICKS_MAX} 个配置。"),
        ));
    }
    let mut keys = existing(visit)?;
    if keys.len() != count {
        return Err(Failure::absent(
            "A selected configuration no longer exists, or you may not read it. Select again.",
            "所选配置已不存在，或您无权查看。请重新选择。",
        ));
    }
    keys.iter().try_for_each(|key| visit.need(&key.resource(), action))?;
    keys.sort_unstable();
    Ok(keys)
}
