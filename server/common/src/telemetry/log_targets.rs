//! Keeps log filters working that name a module by an earlier path, such as `tandem_server::distro=debug`.

use tracing_subscriber::filter::targets::Targets;

/// Released log targets and their current names.
const RENAMED: [(&str, &str); 22] = [
    ("tandem_server", "tandem_"),
    ("tandem_server::accept", "tandem_common::listener"),
    ("tandem_server::clock", "tandem_common::clock"),
    ("tandem_server::cluster", "tandem_cluster"),
    ("tandem_server::distro", "tandem_distro"),
    ("tandem_server::distro::beats", "tandem_distro::answer_beats"),
    ("tandem_server::distro::beats", "tandem_distro::forward_writes"),
    ("tandem_server::distro::health_sync::flips", "tandem_distro::health_sync::persistent_health"),
    ("tandem_server::health_check", "tandem_naming::health_check"),
    ("tandem_server::http::core_cluster", "tandem_server::http::operators::core_cluster"),
    ("tandem_server::http::forward", "tandem_naming_service::forward"),
    ("tandem_server::naming", "tandem_naming"),
    ("tandem_server::naming::cleaner", "tandem_naming::expiry::empty_services"),
    ("tandem_server::naming::consistency", "tandem_naming::write::consistency"),
    ("tandem_server::raft", "tandem_persistent"),
    ("tandem_server::raft", "tandem_raft"),
    ("tandem_server::raft::naming_state", "tandem_persistent::state"),
    ("tandem_server::raft::old_raft", "tandem_persistent::before_jraft"),
    ("tandem_server::raft::participation", "tandem_persistent::member"),
    ("tandem_server::raft::voter", "tandem_persistent::writer"),
    ("tandem_server::tasks", "tandem_common::tasks"),
    ("tandem_server::telemetry", "tandem_common::telemetry"),
];

/// Gives every renamed module the level of its released name. A level for the current name wins.
pub(super) fn with_current_names(given: &Targets) -> Targets {
    let renamed = given.iter().flat_map(|(target, level)| {
        RENAMED.iter().filter_map(move |(released, current)| {
            let below = target.strip_prefix(released)?;
            Some((format!("{current}{below}"), level))
        })
    });
    given.clone().with_targets(renamed).with_targets(given)
}

#[cfg(test)]
mod tests {
    use tracing::Level;

    use super::*;

    #[test]
    fn released_targets_set_the_level_of_todays_modules() {
        for (filter, module, is_logged) in [
            ("info,tandem_server::distro=debug", "tandem_distro::sync", true),
            ("info,tandem_server::distro=debug", "tandem_naming::expiry", false),
            ("info,tandem_server::distro::sync=debug", "tandem_distro::sync", true),
            ("info,tandem_server::distro::sync=debug", "tandem_distro::verify", false),
            ("info,tandem_server::distro=debug,tandem_distro=warn", "tandem_distro::sync", false),
            ("info,tandem_server::raft=debug", "tandem_raft::store", true),
            ("info,tandem_server::raft=debug", "tandem_persistent::writer", true),
            ("debug,tandem_server::raft::voter=off", "tandem_persistent::writer", false),
            ("debug,tandem_server::raft::voter=off", "tandem_raft::store", true),
            ("info,tandem_server=debug", "tandem_cluster::members", true),
            ("info,tandem_server=debug", "tandem_server::http::forward", true),
            ("info,tandem_server=debug", "hyper_util::client", false),
        ] {
            let targets = with_current_names(&filter.parse().unwrap());
            assert_eq!(targets.would_enable(module, &Level::DEBUG), is_logged, "{module} with {filter}");
        }
    }
}
