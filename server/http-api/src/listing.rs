//! Responds with a list of services. A small page of a kept selection is written at once. Anything else reads all services, and
//! waits for its turn.

use tandem_auth::Denied;
use tandem_common::name_index::Search;
use tandem_java as java;
use tandem_naming::read::catalog::ServicesQuery;
use tandem_naming::read::selection::{Order, Selected, Selection};
use tandem_naming::read::service_names::Query;
use tandem_node::Node;

use crate::pipeline::of_everything;
use crate::request::Request;

/// The most services on a page that is written at once.
const SMALL_PAGE_MAX: i32 = 100;

/// The services that a request asks for.
pub(crate) struct Listing {
    pub(crate) selection: Selection,
    pub(crate) search: Option<Search>,
    /// The size of its page. `None` if it has further filters, or shows instances.
    pub(crate) plain_page: Option<i32>,
}

impl Listing {
    pub(crate) fn of_names(query: &Query<'_>, order: Order) -> Self {
        let plain_page = java::is_blank(query.selector).then_some(query.size);
        Listing { selection: query.selection(order), search: None, plain_page }
    }

    pub(crate) fn of_catalog(query: &ServicesQuery<'_>, order: Order, with_instances: bool) -> Self {
        let search = query.plain_search();
        let is_plain = (search.is_some() || query.search.is_empty()) && query.instance.is_empty() && !with_instances;
        Listing { selection: query.selection(order), search, plain_page: is_plain.then_some(query.size) }
    }

    /// Passes the services that the user may read to `write`.
    pub(crate) async fn respond<T>(
        self,
        node: &Node,
        request: &Request,
        write: impl FnOnce(Option<Selected>) -> T,
    ) -> Result<T, Denied> {
        let user = request.user.as_ref();
        let work = async { node.naming.listed(user, &self.selection, self.search.as_ref()).map(write) };
        let is_small = self.plain_page.is_some_and(|size| size <= SMALL_PAGE_MAX);
        match is_small && node.naming.has_at_hand(user, &self.selection) {
            true => work.await,
            false => of_everything(node, request, work).await,
        }
    }
}
