//! `tandem.compat`, and the keys that count only with some of its versions.

use tandem_common::SettingsError;
use tandem_common::compat::{Api, Behaviour, Compat, KEY, MEMBER_KEY, METADATA_CHARS, METADATA_KEY, Version};

use super::layers::Layers;
use super::{Note, keys};

const APIS: [Api; 3] = [Api::Client, Api::Console, Api::Admin];
/// Maximum of the limit on metadata. No parameter is longer.
const METADATA_CHARS_MAX: usize = 1 << 20;

pub(crate) fn read(layers: &Layers) -> Result<Compat, SettingsError> {
    let version = |key, right, first| {
        layers.parsed(key, None, right, |text| Version::parse(text).filter(|it| *it >= first).map(Some))
    };
    let member_of =
        version(MEMBER_KEY, "a version of Nacos from 2.2.0 on, such as 2.3.2 or 3.1.0", Behaviour::Joinable.since())?;
    let stated = match member_of {
        None => version(KEY, "a version of Nacos from 1.4 on, such as 1.4, 2.3 or 3.1", Version::FIRST)?,
        Some(_) => {
            version(KEY, "2.0 or later in a cluster of Nacos 2.x or 3.x", Behaviour::LaterV1.since())?.or(member_of)
        }
    };
    let version = stated.or_else(|| shown(layers)).unwrap_or(Version::DEFAULT);
    let mut compat = Compat { version, is_stated: stated.is_some(), member_of, ..Compat::OF_1_4 };
    if compat.has(Behaviour::ParameterCheck) && layers.switch("nacos.core.param.check.enabled", true)? {
        let right = format!("a whole number from 1 to {METADATA_CHARS_MAX}");
        let parse = |text: &str| text.parse().ok().filter(|chars| (1..=METADATA_CHARS_MAX).contains(chars));
        compat.metadata_max = Some(layers.parsed(METADATA_KEY, METADATA_CHARS, &right, parse)?);
    }
    if compat.has(Behaviour::RetiredApis) {
        // The official consoles before 3.0 know no other API.
        let has_old_console = layers.text("tandem.console")?.is_some();
        for api in APIS {
            if !layers.switch(api.key(), api == Api::Client || has_old_console)? {
                compat.retired.push(api);
            }
        }
    }
    Ok(compat)
}

/// The version of Nacos that the keys and variables were written for.
pub(crate) fn shown(layers: &Layers) -> Option<Version> {
    layers.keys().filter_map(|(key, _)| keys::first_version(key)).max()
}

/// The keys without effect in this version.
pub(crate) fn notes(layers: &Layers) -> Result<Vec<Note>, SettingsError> {
    let compat = read(layers)?;
    let of_apis = APIS.map(Api::key).into_iter().filter(|_| !compat.has(Behaviour::RetiredApis));
    let of_apis = of_apis.map(|key| (key, "all APIs are served unless tandem.compat is 3.0 or later"));
    let of_check = (METADATA_KEY, "it applies only with parameter validation, and with tandem.compat 2.3 or later");
    let unused = of_apis.chain((!compat.checks_parameters()).then_some(of_check)).filter(|(key, _)| layers.has(key));
    Ok(unused.map(|(key, why)| Note::Ignored(key.to_owned(), why)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::auth;
    use crate::layers::Origin;
    use tandem_common::compat::Parameter;

    fn layers(lines: &str) -> Layers {
        let mut layers = Layers::default();
        for (key, value) in lines.split(' ').filter_map(|line| line.split_once('=')) {
            layers.set(key, value, Origin::Default);
        }
        layers
    }

    #[test]
    fn a_version_closes_what_its_nacos_closes_by_default() {
        for (lines, logins, retired) in [
            ("", (false, false), &[][..]),
            ("tandem.compat=2.3 nacos.core.api.compatibility.admin.enabled=false", (false, false), &[]),
            ("tandem.compat=3.0 nacos.core.auth.enabled=false", (false, true), &[Api::Console, Api::Admin]),
            ("tandem.compat=3.1 nacos.core.api.compatibility.admin.enabled=true", (false, true), &[Api::Console]),
            ("tandem.compat=3.1 tandem.console=console.jar", (false, true), &[]),
            ("tandem.compat=3.3 nacos.core.api.compatibility.client.enabled=false", (true, true), &APIS),
            // An earlier version opens nothing that the keys of a later one close.
            ("tandem.compat=1.4 nacos.server.main.port=8848", (false, true), &[]),
        ] {
            let auth = auth::read(&layers(lines), "home".as_ref()).unwrap();
            assert_eq!((auth.is_enabled, auth.is_admin_enabled), logins, "{lines}");
            assert_eq!(read(&layers(lines)).unwrap().retired, retired, "{lines}");
        }
        let error = read(&layers("tandem.compat=2")).unwrap_err().to_string();
        assert!(error.contains("tandem.compat") && error.contains("such as 1.4, 2.3 or 3.1"), "{error}");
    }

    #[test]
    fn the_keys_tell_the_version_unless_it_is_stated() {
        for (lines, version) in [
            ("nacos.core.auth.default.token.secret.key=x", "2.3.2"),
            ("nacos.security.ignore.urls=/", "1.4.1"),
            ("nacos.security.ignore.urls=/ spring.sql.init.platform=mysql", "2.3.2"),
            ("spring.sql.init.platform=mysql nacos.server.main.port=8848", "3.1.0"),
            ("nacos.core.auth.nacos.anonymous.ai.enabled=true", "3.2.0"),
            ("nacos.plugin.auth.type=nacos", "3.3.0"),
            ("nacos.server.main.port=8848 tandem.compat=1.4", "1.4.1"),
        ] {
            assert_eq!(read(&layers(lines)).unwrap().version().to_string(), version, "{lines}");
        }
    }

    #[test]
    fn keys_without_effect_are_named() {
        for (lines, said) in [
            ("nacos.naming.service.metadata.length=9", ""),
            ("tandem.compat=2.3 nacos.core.api.compatibility.admin.enabled=false", "admin.enabled has no effect"),
            ("tandem.compat=2.2 nacos.naming.service.metadata.length=9", "length has no effect"),
        ] {
            let notes: String = notes(&layers(lines)).unwrap().iter().map(Note::to_string).collect();
            assert!(notes.contains(said) && notes.is_empty() == said.is_empty(), "{lines}: {notes}");
        }
    }

    #[test]
    fn parameters_are_checked_from_2_3_on_unless_that_is_switched_off() {
        for (lines, takes_name, takes_metadata) in [
            ("tandem.compat=2.2", true, true),
            ("tandem.compat=2.3", false, false),
            ("tandem.compat=2.4 nacos.naming.service.metadata.length=2000", false, true),
            ("tandem.compat=3.1 nacos.core.param.check.enabled=false", true, true),
        ] {
            let (compat, value) = (read(&layers(lines)).unwrap(), "v".repeat(1024));
            assert_eq!(compat.check(Parameter::Namespace, "a.b").is_ok(), takes_name, "{lines}");
            assert_eq!(compat.check_metadata(["k", &value].into_iter()).is_ok(), takes_metadata, "{lines}");
        }
    }
}
