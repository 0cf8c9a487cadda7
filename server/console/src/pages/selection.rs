//! The ticked configurations of a list. A URL names each by a short hash, so that it holds a whole page of long names.

use tandem_auth::resource::Action;
use tandem_config::key::ConfigKey;

use crate::basis::fingerprint;
use crate::failure::Failure;
use crate::visit::Visit;

const TOKEN_CHARS: usize = 16;

pub(super) fn token(key: &ConfigKey) -> String {
    let mut token = fingerprint(key.as_str());
    token.truncate(TOKEN_CHARS);
    token
}

/// The ticked configurations, if all of them exist and the user has this permission for them.
pub(super) fn picked(visit: &Visit<'_>, action: Action) -> Result<Vec<ConfigKey>, Failure> {
    let (namespace, picks) = (visit.need_namespace()?, visit.picks());
    if picks.is_empty() {
        return Ok(Vec::new());
    }
    let mut keys = visit.host.configs()?.cache.keys();
    keys.retain(|key| picks.contains(token(key).as_str()));
    keys.retain(|key| key.parts()[2] == namespace && visit.may(&key.resource(), Action::Read));
    if keys.len() != picks.len() {
        return Err(Failure::absent(
            "A selected configuration is gone, or you may not see it. Select again.",
            "所选配置已不存在，或您无权查看。请重新选择。",
        ));
    }
    keys.iter().try_for_each(|key| visit.need(&key.resource(), action))?;
    keys.sort_unstable();
    Ok(keys)
}
