//! How each API names a configuration, and the origin of a change.

use tandem_auth::resource;
use tandem_common::clock::now_ms;
use tandem_common::limits::truncated;
use tandem_config::key::ConfigKey;
use tandem_config::permitted::Permitted;
use tandem_config::store::write::Source;
use tandem_config::validate;
use tandem_java as java;
use tandem_naming::model::validate::illegal_characters;

use crate::call::Call;
use crate::failure::{Failure, Outcome};
use crate::render::Api;
use crate::request::Request;
use crate::services::ConfigCall;

/// Maximum length of the name that a caller gives itself.
const USER_MAX: usize = 128;

/// The message of `/v1` for a page that cannot exist.
pub(super) const NO_PAGE: &str = "pageNo and pageSize must be greater than zero";

/// The namespace as the tables name it. Some endpoints take `public` for the default namespace, which has no name.
pub(super) fn plain_tenant(tenant: &str) -> &str {
    resource::namespace(java::trim(tenant))
}

/// The origin of a change, with the user who has logged in.
pub(super) fn logged_in_source(request: &Request) -> Source {
    let user = request.user.as_ref().map(|user| user.name.clone());
    Source { address: request.client_address(), user, now_ms: now_ms() }
}

impl<S: Copy> Call<'_, S> {
    /// The origin of a change. From Nacos 2.x on, a caller that has not logged in may name itself.
    pub(crate) fn source(self) -> Outcome<Source> {
        let source = logged_in_source(self.request);
        let named = match self.api {
            Api::Nacos14 => None,
            Api::V1 => {
                let name = self.params().get("src_user").filter(|name| !java::is_blank(name) && !name.contains('\0'));
                name.map(|name| truncated(name, USER_MAX))
            }
            _ => {
                validate::note("srcUser", self.given("srcUser"), USER_MAX)?;
                self.given("srcUser")
            }
        };
        Ok(Source { user: source.user.or_else(|| named.map(str::to_owned)), ..source })
    }
}

impl<'a> ConfigCall<'a> {
    /// The configuration service, which checks the permissions of the caller.
    pub(super) fn permitted(self) -> Outcome<Permitted<'a>> {
        Ok(self.services.permitted(self.request)?)
    }

    /// The namespace of the request, as the tables name it.
    pub(super) fn tenant(self) -> &'a str {
        plain_tenant(self.text(self.namespace_parameter()))
    }

    pub(super) fn namespace_parameter(self) -> &'static str {
        if self.api.is_v1() { "tenant" } else { "namespaceId" }
    }

    pub(super) fn group_parameter(self) -> &'static str {
        if self.api.is_v1() || self.api == Api::V2 { "group" } else { "groupName" }
    }

    /// The configuration of the request, with checked names. A missing namespace is the default one.
    pub(super) fn config(self) -> Outcome<ConfigKey> {
        if self.api.is_v1() {
            let [data_id, group, tenant] = self.names_in_v1()?;
            return Ok(ConfigKey::new(data_id, group, java::trim(tenant)));
        }
        let data_id = self.required("dataId", "String")?;
        let group = self.required(self.group_parameter(), "String")?;
        if let Some(parameter) = validate::misspelled(data_id, group, self.tenant()) {
            return Err(Failure::Parameter(illegal_characters(parameter)));
        }
        validate::tenant(self.tenant())?;
        validate::names(data_id, group)?;
        Ok(ConfigKey::new(data_id, group, self.tenant()))
    }

    /// Data id, group and namespace in `/v1`, checked and as they were sent.
    pub(super) fn names_in_v1(self) -> Outcome<[&'a str; 3]> {
        let data_id = self.params().spring_required("dataId")?;
        let group = self.params().spring_required("group")?;
        let tenant = self.params().spring_optional("tenant", "");
        validate::tenant(tenant)?;
        validate::names(data_id, group)?;
        Ok([data_id, group, tenant])
    }

    /// The checked tag of a release. It is empty without one, and `/v1` has not trimmed it.
    pub(super) fn tag(self) -> Outcome<&'a str> {
        let tag = if self.api.is_v1() { self.params().spring_optional("tag", "") } else { self.text("tag") };
        validate::tag(tag)?;
        Ok(tag)
    }
}
