//! One handler for each operation, grouped by subject.
//!
//! Every handler is an `async fn(Call) -> Outcome<impl Render>`. It reads its parameters as the API of the call spells them, calls a
//! service, and returns a result. The file of a handler also has the renderings of that result.

pub(crate) mod ai;
pub(crate) mod configs;
pub(crate) mod console;
pub(crate) mod instances;
pub(crate) mod namespaces;
pub(crate) mod node;
pub(crate) mod peers;
pub(crate) mod roles;
pub(crate) mod services;
pub(crate) mod users;
