//! Changes the log level of this node until it restarts. Nacos has a logger for each file. This node has one log, so a request
//! sets the level for the whole module in its path, whichever logger it names.

use indexmap::IndexMap;
use tandem_common::telemetry::{audit, logs};
use tandem_http_server::response::Response;
use tracing::level_filters::LevelFilter;

use super::ADMIN;
use super::call::Call;
use super::envelope::{Failure, Outcome, PARAMETER_INVALID, ok};
use crate::rest_result::{body, success};
use crate::routes::{Caller, Route};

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

pub(super) const OF_V1: &str = "/v1/core/ops/log";

pub(super) fn routes() -> Vec<Route> {
    [
        route!(V2 "PUT" OF_V1 => of_core_at_v1),
        route!(V2 "PUT" "/v2/core/ops/log" => of_core),
        route!(V3 "PUT" "/v3/admin/core/ops/log" => of_core),
        route!(V3 "PUT" "/v3/admin/ns/ops/log" => of_naming),
        route!(V3 "PUT" "/v3/admin/cs/ops/log" => of_config),
    ]
    .map(|route| route.writes(ADMIN).meant_for(Caller::Operator))
    .to_vec()
}

fn set(targets: &[&str], level: &str) -> Result<(), Failure> {
    let unknown = || PARAMETER_INVALID.because("logLevel must be OFF, ERROR, WARN, INFO, DEBUG or TRACE");
    let is_word = level.starts_with(char::is_alphabetic);
    let level: LevelFilter = level.parse().ok().filter(|_| is_word).ok_or_else(unknown)?;
    audit::done("log.level", format_args!("{}={level}", targets.join(",")));
    logs::set_level(targets, level);
    Ok(())
}

/// The name of the logger and the level in the parameters.
fn parameters(call: Call<'_>) -> Result<(&str, &str), Failure> {
    Ok((call.argument("logName", "String")?, call.argument("logLevel", "String")?))
}

async fn of_core_at_v1(call: Call<'_>) -> Outcome {
    set(CORE, parameters(call)?.1)?;
    Ok(Response::text("200"))
}

async fn of_core(call: Call<'_>) -> Outcome {
    let fields: IndexMap<String, String> = body(call.request, "logName and logLevel")?;
    set(CORE, fields.get("logLevel").map_or("", String::as_str))?;
    if call.is_v2() { Ok(success(())?) } else { ok(()) }
}

async fn of_naming(call: Call<'_>) -> Outcome {
    set(NAMING, parameters(call)?.1)?;
    ok("ok")
}

async fn of_config(call: Call<'_>) -> Outcome {
    let (name, level) = parameters(call)?;
    set(CONFIG, level)?;
    ok(format!("Log level updated successfully! Module: {name}, Log Level: {level}"))
}
