//! The capacities of groups and namespaces.

use tandem_auth::resource::Action;
use tandem_common::clock::now_ms;
use tandem_common::telemetry::audit;
use tandem_config::key::ConfigKey;
use tandem_config::store::capacity::{Capacity, Limits, Owner};
use tandem_config::validate;

use super::ADMIN;
use super::call::Call;
use super::envelope::{Failure, Outcome, PARAMETER_MISSING, ok};
use crate::guard::Resource;
use crate::routes::Route;

const PATH: &str = "/v3/admin/cs/capacity";

pub(super) fn routes() -> Vec<Route> {
    vec![route!(V3 "GET" PATH => read).reads(Resource::Configs), route!(V3 "POST" PATH => set).writes(ADMIN)]
}

/// A namespace counts before a group.
fn owner(call: Call<'_>) -> Result<Owner, Failure> {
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

async fn read(call: Call<'_>) -> Outcome {
    let owner = owner(call)?;
    call.configs()?.check(&ConfigKey::new("", "", call.tenant()), Action::Read)?;
    ok(call.node.configs()?.store.capacity(&owner, now_ms()).await?.map(Capacity::as_in_v3))
}

async fn set(call: Call<'_>) -> Outcome {
    let owner = owner(call)?;
    let [quota, max_size, max_aggr_count, max_aggr_size] =
        [call.number("quota")?, call.number("maxSize")?, call.number("maxAggrCount")?, call.number("maxAggrSize")?];
    if quota.or(max_size).or(max_aggr_count).or(max_aggr_size).is_none() {
        let why = "The parameters quota, maxSize, maxAggrCount, maxAggrSize cannot be empty at the same time";
        return Err(PARAMETER_MISSING.because(why));
    }
    let limits = Limits { quota, max_size, max_aggr_count, max_aggr_size };
    let limited = call.node.configs()?.store.limit(&owner, limits, now_ms()).await;
    let subject = match &owner {
        Owner::Tenant(name) => format!("tenant {name}"),
        Owner::Group(name) => format!("group {name}"),
    };
    audit::changed("capacity.set", subject, limited)?;
    ok(true)
}
