//! `ApiController`: legacy paths. Further legacy paths are in [`super::instance`], from which the official controller
//! inherits (compat/spec/naming-api.md §15).

use tandem_distro::forward_writes::Kind;

use super::{instance_beat, instance_list, service_list};
use crate::guard::Resource;
use crate::routes::Route;

/// The endpoints. Official nodes guard none of these.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::local("GET", "/v1/ns/api/srvIPXT", instance_list::srv_ipxt).reads(Resource::LegacyService),
        Route::forwarded("GET", "/v1/ns/api/clientBeat", instance_beat::client_beat)
            .doing(Kind::Beat)
            .writes(Resource::LegacyService),
        Route::local("GET", "/v1/ns/api/allDomNames", service_list::all_dom_names)
            .reads(Resource::Everything)
            .reading_all(),
    ]
}
