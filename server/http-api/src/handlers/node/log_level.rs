//! Changes the log level of this node until it restarts. Nacos has a logger for each file. This node has one log, so a request
//! sets the level for the whole module in its path, whichever logger it names.

use indexmap::IndexMap;
use tandem_common::telemetry::{audit, logs};
use tandem_http_server::response::Response;
use tracing::level_filters::LevelFilter;

use crate::failure::{Outcome, PARAMETER_INVALID};
use crate::json_body;
use crate::render::{Api, Data, Done, Wrapped};
use crate::services::NodeCall;

/// The log targets of each module.
const CORE: &[&str] = &[
    "tandem_server",
    "tandem_node",
    "tandem_http",
    "tandem_grpc",
    "tandem_auth",
    "tandem_cluster",
    "tandem_nacos2",
    "tandem_persistent",
    "tandem_raft",
];
const NAMING: &[&str] = &["tandem_naming", "tandem_distro"];
const CONFIG: &[&str] = &["tandem_config", "tandem_database"];

/// The level is in a JSON body. `/v2` responds in the envelope of `/v1` here.
pub(crate) async fn of_core(call: NodeCall<'_>) -> Outcome<Response> {
    let fields: IndexMap<String, String> = json_body::read(call.request, "logName and logLevel")?;
    set(CORE, fields.get("logLevel").map_or("", String::as_str))?;
    call.by(if call.api == Api::V2 { Api::V1 } else { call.api }).render(Wrapped(()))
}

pub(crate) async fn of_core_by_parameters(call: NodeCall<'_>) -> Outcome<Response> {
    let (_, level) = logger_and_level(call)?;
    set(CORE, level)?;
    Ok(Response::text("200"))
}

pub(crate) async fn of_naming(call: NodeCall<'_>) -> Outcome<Done> {
    let (_, level) = logger_and_level(call)?;
    set(NAMING, level)?;
    Ok(Done)
}

pub(crate) async fn of_configs(call: NodeCall<'_>) -> Outcome<Data<String>> {
    let (logger, level) = logger_and_level(call)?;
    set(CONFIG, level)?;
    Ok(Data(format!("Log level updated successfully! Module: {logger}, Log Level: {level}")))
}

/// Everybody may call this endpoint of `/v1`, so it has no effect.
pub(crate) async fn ignore_for_naming(call: NodeCall<'_>) -> Outcome<Done> {
    logger_and_level(call)?;
    Ok(Done)
}

/// Everybody may call this endpoint of `/v1`, so it has no effect.
pub(crate) async fn ignore_for_configs(call: NodeCall<'_>) -> Outcome<Response> {
    logger_and_level(call)?;
    Ok(Response::text("200"))
}

fn logger_and_level(call: NodeCall<'_>) -> Outcome<(&str, &str)> {
    Ok((call.text_argument("logName")?, call.text_argument("logLevel")?))
}

fn set(targets: &[&str], level: &str) -> Outcome<()> {
    let unknown = || PARAMETER_INVALID.because("logLevel must be OFF, ERROR, WARN, INFO, DEBUG or TRACE");
    let is_word = level.starts_with(char::is_alphabetic);
    let level: LevelFilter = level.parse().ok().filter(|_| is_word).ok_or_else(unknown)?;
    audit::done("log.level", format_args!("{}={level}", targets.join(",")));
    logs::set_level(targets, level);
    Ok(())
}
