//! What a form was based on. A page writes the stored state as a text, and its form carries the fingerprint of that text.
//!
//! | the form sends | which is |
//! |---|---|
//! | `base` | the state that filled the form. The script keeps it with the input, through Back and reload |
//! | `accepted` | the state that a conflict has just shown. It is not kept, so a conflict is shown again after Back or reload |

use minijinja::context;
use tandem_config::releases::md5;

use crate::diff;
use crate::failure::Failure;
use crate::visit::Visit;

pub(crate) fn fingerprint(state: &str) -> String {
    md5(state.as_bytes())
}

/// Whether the user has seen the state with this fingerprint.
pub(crate) fn is_known(visit: &Visit<'_>, present: &str) -> bool {
    visit.raw("base") == present || visit.given("accepted") == Some(present)
}

/// Refuses to replace a state that the user has not seen, and shows how the input differs from it. An input that is stored already
/// replaces nothing, so a form can be sent twice.
pub(crate) fn check(visit: &Visit<'_>, stored: &str, wanted: &str) -> Result<(), Failure> {
    if visit.given("base").is_none() || stored == wanted || is_known(visit, &fingerprint(stored)) {
        return Ok(());
    }
    let mut failure = changed_meanwhile(stored);
    failure.conflict = Some(context! { present => fingerprint(stored), diff => diff::view(stored, wanted) });
    Err(failure)
}

/// The conflict with a state that cannot be shown.
pub(crate) fn changed_meanwhile(stored: &str) -> Failure {
    let mut failure = Failure::new(
        409,
        "Somebody else changed this entry while you edited it. Nothing was saved. Submit the form again to overwrite \
         their change.",
        "在您编辑期间，此内容已被他人修改，本次未保存。再次提交将覆盖对方的修改。",
    );
    failure.conflict = Some(context! { present => fingerprint(stored) });
    failure
}
