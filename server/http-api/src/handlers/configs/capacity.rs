//! The capacities of groups and namespaces (compat/spec/config-auth-console.md §2.10).

use tandem_auth::resource::Action;
use tandem_common::clock::now_ms;
use tandem_common::telemetry::audit;
use tandem_config::key::ConfigKey;
use tandem_config::store::capacity::{Capacity, Limits, Owner};
use tandem_config::validate;
use tandem_http_server::response::Response;
use tandem_java as java;

use crate::failure::{Outcome, PARAMETER_MISSING};
use crate::render::{Data, Dialect, Render, Wrapped, rest_result};
use crate::services::ConfigCall;

const NO_OWNER: &str = "参数group和tenant不能同时为空";

/// The result of a request for a capacity.
pub(crate) enum CapacityResult {
    Read(Option<Capacity>),
    Set(Owner),
    /// `/v1` refuses a read with this message.
    BadRead(&'static str),
    /// `/v1` refuses a change with this message.
    BadChange(String),
}

impl Render for CapacityResult {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        let failed = |status: u16, message: &str, data: Option<bool>| {
            Ok(Response { status, ..rest_result(status.into(), message, data)? })
        };
        match self {
            CapacityResult::Read(capacity) if !dialect.api.is_v1() => {
                Data(capacity.map(Capacity::as_in_v3)).render(dialect)
            }
            CapacityResult::Read(Some(capacity)) => Wrapped(capacity).render(dialect),
            CapacityResult::Read(None) => failed(500, "there is no such capacity", None),
            CapacityResult::Set(_) if !dialect.api.is_v1() => Data(true).render(dialect),
            CapacityResult::Set(owner) => {
                let (field, name) = field_and_name(&owner);
                rest_result(200, &format!("成功更新{field}为{name}的容量信息配置"), true)
            }
            CapacityResult::BadRead(message) => failed(400, message, None),
            CapacityResult::BadChange(message) => failed(400, &message, Some(false)),
        }
    }
}

pub(crate) async fn read(call: ConfigCall<'_>) -> Outcome<CapacityResult> {
    let owner = if call.api.is_v1() {
        match (call.params().get("group"), call.params().get("tenant")) {
            (_, Some(tenant)) if !java::is_blank(tenant) => Owner::Tenant(tenant.to_owned()),
            (Some(group), _) => Owner::Group(group.to_owned()),
            (None, None) => return Ok(CapacityResult::BadRead(NO_OWNER)),
            (None, Some(_)) => return Ok(CapacityResult::BadRead("tenant不能为空字符串")),
        }
    } else {
        owner_in_v3(call)?
    };
    // A capacity counts the configurations of a whole namespace, or those of a group in the default one.
    let tenant = match &owner {
        Owner::Tenant(tenant) if call.api.is_v1() => tenant,
        Owner::Tenant(_) => call.tenant(),
        Owner::Group(_) => "",
    };
    call.permitted()?.check(&ConfigKey::new("", "", tenant), Action::Read)?;
    Ok(CapacityResult::Read(call.services.configs()?.store.capacity(&owner, now_ms()).await?))
}

pub(crate) async fn set(call: ConfigCall<'_>) -> Outcome<CapacityResult> {
    if !call.api.is_v1() {
        let owner = owner_in_v3(call)?;
        let none = "The parameters quota, maxSize, maxAggrCount, maxAggrSize cannot be empty at the same time";
        return store(call, owner, limits(call)?.ok_or_else(|| PARAMETER_MISSING.because(none))?).await;
    }
    let [group, tenant] = ["group", "tenant"].map(|name| call.params().get(name));
    if group.is_none_or(java::is_blank) && tenant.is_none_or(java::is_blank) {
        return Ok(CapacityResult::BadChange(NO_OWNER.to_owned()));
    }
    let Some(limits) = limits(call)? else {
        return Ok(CapacityResult::BadChange("参数quota、maxSize、maxAggrCount、maxAggrSize不能同时为空".to_owned()));
    };
    let owner = match tenant {
        Some(tenant) => Owner::Tenant(tenant.to_owned()),
        None => Owner::Group(group.unwrap_or_default().to_owned()),
    };
    let (field, name) = field_and_name(&owner);
    if java::is_blank(name) {
        return Ok(CapacityResult::BadChange(format!("参数{field}为空")));
    }
    store(call, owner, limits).await
}

async fn store(call: ConfigCall<'_>, owner: Owner, limits: Limits) -> Outcome<CapacityResult> {
    let stored = call.services.configs()?.store.limit(&owner, limits, now_ms()).await;
    let (field, name) = field_and_name(&owner);
    audit::changed("capacity.set", format_args!("{field} {name}"), stored)?;
    Ok(CapacityResult::Set(owner))
}

/// The limits that a request names. `None` if it names none.
fn limits(call: ConfigCall<'_>) -> Outcome<Option<Limits>> {
    let number = |name| if call.api.is_v1() { Ok(call.params().spring_integer(name)?) } else { call.number(name) };
    let limits = Limits {
        quota: number("quota")?,
        max_size: number("maxSize")?,
        max_aggr_count: number("maxAggrCount")?,
        max_aggr_size: number("maxAggrSize")?,
    };
    let names_one = limits.quota.or(limits.max_size).or(limits.max_aggr_count).or(limits.max_aggr_size).is_some();
    Ok(names_one.then_some(limits))
}

/// A namespace counts before a group.
fn owner_in_v3(call: ConfigCall<'_>) -> Outcome<Owner> {
    validate::tenant(call.text("namespaceId"))?;
    validate::note("groupName", call.given("groupName"), 128)?;
    match (call.given("namespaceId"), call.given("groupName")) {
        (Some(namespace), _) => Ok(Owner::Tenant(namespace.to_owned())),
        (None, Some(group)) => Ok(Owner::Group(group.to_owned())),
        (None, None) => {
            Err(PARAMETER_MISSING.because("At least one of the parameters (groupName or namespaceId) must be provided"))
        }
    }
}

/// The parameter of `/v1` that names an owner, and its value.
fn field_and_name(owner: &Owner) -> (&'static str, &str) {
    match owner {
        Owner::Tenant(name) => ("tenant", name),
        Owner::Group(name) => ("group", name),
    }
}
