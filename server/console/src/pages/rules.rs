//! What the editor, a clone and an import may write. The service has the rules; this module says which one is broken.

use std::collections::HashSet;
use std::net::IpAddr;

use tandem_common::compat::Parameter;
use tandem_config::key::ConfigKey;
use tandem_config::publish::Publication;
use tandem_config::store::write::Formal;
use tandem_config::validate;

use crate::failure::Failure;
use crate::visit::Visit;

/// Checks what holds for the name of any stored configuration.
pub(super) fn check_name(key: &ConfigKey) -> Result<(), Failure> {
    let [data_id, group, namespace] = key.parts();
    validate::tenant(&namespace).and_then(|()| validate::names(&data_id, &group)).map_err(|cause| {
        let english = "A data ID, a group and a namespace may contain only letters, digits and the characters _ - . :";
        Failure::invalid(english, "Data ID、分组和命名空间只能包含字母、数字和 _ - . :，不能有空格。").because(cause)
    })
}

/// Checks a configuration as its publication will.
pub(super) fn check(visit: &Visit<'_>, key: &ConfigKey, formal: &Formal) -> Result<(), Failure> {
    check_name(key)?;
    let ([data_id, group, tenant], configs) = (key.parts(), visit.host.configs()?);
    let is_legal = |parameter, name: &str| visit.host.naming_service().check_parameter(parameter, name).is_ok();
    let fits = |note: &Option<String>| validate::note("", note.as_deref(), 128).is_ok();
    let rules = [
        (
            is_legal(Parameter::DataId, &data_id),
            "A data ID may have at most 256 ASCII letters, digits and the characters _ - . :",
            "Data ID 最多 256 个字符，只能包含英文字母、数字和 _ - . :。",
        ),
        (
            is_legal(Parameter::Group, &group),
            "A group may have at most 128 ASCII letters, digits and the characters _ - . :",
            "分组最多 128 个字符，只能包含英文字母、数字和 _ - . :。",
        ),
        (
            validate::content(&formal.content).is_ok(),
            "The content must not be blank, and may have at most 10 MiB.",
            "内容不能为空，且不能超过 10 MiB。",
        ),
        (
            fits(&formal.desc) && fits(&formal.app_name),
            "Description and application have at most 128 characters each.",
            "描述和应用各自最多 128 个字符。",
        ),
        (
            validate::config_tags(formal.config_tags.as_deref().unwrap_or_default()).is_ok(),
            "A configuration has at most 5 tags, of 64 characters each.",
            "最多 5 个标签，每个最多 64 个字符。",
        ),
    ];
    if let Some((_, english, chinese)) = rules.into_iter().find(|(holds, ..)| !holds) {
        return Err(Failure::invalid(english, chinese));
    }
    configs.check_publication(&Publication {
        data_id,
        group,
        tenant,
        formal: formal.clone(),
        ..Publication::default()
    })?;
    Ok(configs.store.check_fit(key, formal)?)
}

/// Checks the addresses of a beta. Clients are compared with them as texts, so anything but an IP address reaches nobody.
pub(super) fn check_addresses(addresses: &str) -> Result<(), Failure> {
    if let Some(wrong) = addresses.split(',').map(str::trim).find(|it| !it.is_empty() && it.parse::<IpAddr>().is_err())
    {
        let english = "A beta release needs IP addresses without ports, separated by commas.";
        return Err(Failure::invalid(english, "Beta 只接受不带端口的 IP 地址，多个地址用逗号分隔。").about(wrong));
    }
    validate::note("", Some(addresses), 1024)
        .map_err(|_| Failure::invalid("The addresses have at most 1,024 characters.", "地址列表最多 1,024 个字符。"))
}

/// A list as people type it, in the form that is stored: with ASCII commas, and without blanks and repetitions.
pub(super) fn tidy_list(typed: &str) -> String {
    let mut seen = HashSet::new();
    let entries =
        typed.split([',', '，', '、']).map(str::trim).filter(|entry| !entry.is_empty() && seen.insert(*entry));
    entries.collect::<Vec<_>>().join(",")
}
