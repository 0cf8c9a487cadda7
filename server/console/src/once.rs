//! A form that is sent twice acts once. Each page has a random token, and the node keeps the results of the latest submissions.
//! The second one waits for the first, and gets its result.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::OnceCell;

use crate::basis::fingerprint;
use crate::pages::{self, Outcome, Reply};
use crate::visit::Visit;

/// How many submissions are kept.
const KEPT_MAX: usize = 256;

struct Submission {
    key: String,
    result: Arc<OnceCell<Reply>>,
}

static LATEST: Mutex<VecDeque<Submission>> = Mutex::new(VecDeque::new());

/// The parameter for the forms of a new page.
pub(crate) fn parameter() -> String {
    format!("once={:032x}", rand::random::<u128>())
}

/// The same for the same input of one user at one page. The length stands for a file, which is not read yet.
fn key(visit: &Visit<'_>, user: &str) -> String {
    let request = visit.request;
    let params = request.params.iter().flat_map(|(name, value)| [*name, *value]);
    let parts = [user, request.path, (request.header)("content-length")].into_iter().chain(params);
    fingerprint(&parts.map(fingerprint).collect::<String>())
}

/// Whether this user has sent the same before.
pub(crate) fn is_repetition(visit: &Visit<'_>, user: &str) -> bool {
    let key = key(visit, user);
    LATEST.lock().iter().any(|submission| submission.key == key)
}

fn result_of(key: String) -> Arc<OnceCell<Reply>> {
    let mut latest = LATEST.lock();
    if let Some(known) = latest.iter().find(|submission| submission.key == key) {
        return Arc::clone(&known.result);
    }
    let result = Arc::default();
    latest.truncate(KEPT_MAX - 1);
    latest.push_front(Submission { key, result: Arc::clone(&result) });
    result
}

/// Runs the action of a form, unless it has run. Questions, reviews and failures have changed nothing, and are not kept.
pub(crate) async fn act(visit: &Visit<'_>) -> Outcome {
    if visit.given("once").is_none() {
        return pages::act(visit).await;
    }
    let run = || async {
        match pages::act(visit).await {
            Ok(done @ (Reply::Go(_) | Reply::Report(..))) => Ok(done),
            not_done => Err(not_done),
        }
    };
    let user = visit.user.as_ref().map_or("", |user| &user.name);
    match result_of(key(visit, user)).get_or_try_init(run).await {
        Ok(done) => Ok(done.clone()),
        Err(not_done) => not_done,
    }
}
