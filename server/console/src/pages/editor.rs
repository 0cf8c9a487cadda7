//! Creates and edits a configuration. A rollback and the promotion of a beta or gray release are edits that start from
//! that content.
//!
//! | the form says | a publication needs |
//! |---|---|
//! | [its basis](crate::basis) | that this state is still stored; the write is a CAS on the MD5 |
//! | `seen`: the input whose diff was shown | that the input is still the same |
//! | `despite`: the user accepts a syntax error | this, or content without an error |
//!
//! Otherwise the editor is shown again, with the input, its diff against the stored content, and the reason.

use minijinja::{Value, context};
use tandem_auth::resource::{self, Action};
use tandem_common::tasks;
use tandem_config::error::ConfigError;
use tandem_config::labels::{LabelRule, Listener};
use tandem_config::notices::Kind;
use tandem_config::permitted::AccessError;
use tandem_config::publish::STALE_MD5;
use tandem_config::store::write::Special;

use super::draft::{Draft, Input, Origin, changed_notes, notes_of};
use super::{Outcome, Reply, config, gray};
use crate::failure::Failure;
use crate::syntax::{self, Mistake};
use crate::visit::{ROWS, Visit};
use crate::{basis, diff};

fn check_syntax(draft: &Draft<'_>) -> Option<Result<(), Mistake>> {
    (!draft.is_encrypted()).then(|| tasks::wait(|| syntax::check(&draft.notes()[0], &draft.input.content))).flatten()
}

/// The listeners that would get the content.
async fn reach(visit: &Visit<'_>, draft: &Draft<'_>, rule: Option<&LabelRule>) -> Result<Value, Failure> {
    let all = match visit.host.members().peers().is_empty() {
        true => visit.host.configs()?.polls.listeners(&draft.key),
        false => visit.host.listeners(&draft.key).await?,
    };
    let mut others = draft.releases.clone();
    others.by_labels.retain(|known, _| Some(known) != draft.ended_gray());
    others.beta.take_if(|_| draft.ends_beta());
    let is_reached = |it: &&Listener| match rule {
        Some(rule) => others.would_reach(rule, it),
        None if draft.input.is_for_all() => {
            matches!(others.kind_for(&it.address, &it.labels), None | Some(Kind::Formal))
        }
        None => draft.input.beta_addresses.split(',').any(|address| address.trim() == it.address),
    };
    let reached: Vec<_> = all.iter().filter(is_reached).collect();
    let row = |it: &&Listener| context! { address => &it.address, labels => gray::labels_of(it) };
    let rows: Value = reached.iter().take(ROWS).map(row).collect();
    Ok(context! { rows, count => reached.len(), total => all.len(), is_cut => reached.len() > ROWS })
}

/// The editor with the diff, the listeners that it reaches, and the releases that it ends.
async fn reviewed(visit: &Visit<'_>, draft: &Draft<'_>) -> Outcome {
    let (input, (_, rule)) = (&draft.input, draft.publication(visit)?);
    let (checked, before, after) = (check_syntax(draft), notes_of(draft.stored.as_ref()), draft.notes());
    let shows_notes = draft.stored.is_some() && input.is_for_all();
    let lost_content = draft.ended_content().filter(|content| *content != input.content);
    let is_other_gray = draft.origin != Origin::Gray(&input.gray.name);
    let is_other_beta = draft.origin != Origin::Beta || draft.present_addresses() != input.beta_addresses;
    let review = context! {
        diff => diff::view(draft.replaced().as_deref().unwrap_or(draft.stored_content()), &input.content),
        reach => reach(visit, draft, rule.as_ref()).await?, seen => draft.seen(),
        is_checked => checked.is_some(), kind => &after[0],
        notes => if shows_notes { changed_notes(&before, &after) } else { Value::UNDEFINED },
        lost => lost_content.map(|content| diff::view(&input.content, &content)),
        mistake => checked.and_then(Result::err).map(|it| context! { line => it.line, what => it.what }),
        ends_beta => draft.ends_beta(), ends_gray => draft.ended_gray().map(|rule| rule.name.as_str()),
        replaces_beta => (!input.beta_addresses.is_empty() && is_other_beta).then(|| draft.present_addresses()),
        replaces_gray => draft.releases.named(&input.gray.name).filter(|_| is_other_gray).map(|(rule, _)| rule.expression.as_str()),
        keeps_beta => input.is_for_all() && draft.beta.is_some() && !draft.ends_beta(),
        keeps_grays => input.is_for_all() && draft.releases.grays().count() > usize::from(draft.ended_gray().is_some()),
    };
    Ok(page(visit, draft, review))
}

fn fields(input: &Input) -> Value {
    let [kind, desc, app, tags] = &input.notes;
    context! {
        kind, desc, app, tags, content => &input.content, beta => &input.beta_addresses,
        gray => &input.gray.name, rule => &input.gray.expression, priority => &input.gray.priority,
    }
}

fn page(visit: &Visit<'_>, draft: &Draft<'_>, review: Value) -> Reply {
    let (is_post, present) = (visit.request.is_post, draft.base());
    let is_new = if is_post { visit.given("new").is_some() } else { !draft.exists() && draft.origin == Origin::Stored };
    let is_unknown = !basis::is_known(visit, &present) && !draft.is_stored();
    let page = context! {
        review, input => fields(&draft.input), is_new, config => config::heading(visit, &draft.key),
        is_conflict => is_post && (is_unknown || is_new && draft.exists()), present,
        has_lost_origin => draft.has_lost_origin(), lacks_type => draft.lacks_type(),
        exists => draft.exists(), is_encrypted => draft.is_encrypted(),
        author => draft.stored.as_ref().and_then(|it| it.create_user.as_deref().or(it.create_ip.as_deref())),
    };
    Reply::Page("edit", page)
}

/// Shows the editor, with the diff after a POST and for content from elsewhere.
pub(super) async fn show(visit: &Visit<'_>) -> Outcome {
    let is_post = visit.request.is_post;
    if !is_post && visit.given("dataId").is_none() {
        visit.need_some(resource::ResourceKind::Config, visit.need_namespace()?, Action::Write)?;
        return Ok(Reply::Page("edit", context! { input => fields(&Input::default()), is_new => true }));
    }
    let draft = Draft::read(visit).await?;
    match draft.origin {
        _ if is_post => reviewed(visit, &draft).await,
        _ if draft.has_lost_origin() => Ok(Reply::Go(format!("config?{}&failed=ended", config::query(&draft.key)))),
        Origin::Stored | Origin::Beta | Origin::Gray(_) => Ok(page(visit, &draft, Value::UNDEFINED)),
        // An old version may break today's rules. The user can mend it in the editor.
        _ => Ok(reviewed(visit, &draft).await.unwrap_or_else(|_| page(visit, &draft, Value::UNDEFINED))),
    }
}

/// The editor with nothing but the input, for a request that failed before a diff was possible.
pub(super) fn keep_input(visit: &Visit<'_>) -> Reply {
    let key = config::key(visit, Action::Read).ok().filter(|_| visit.given("new").is_none());
    let page = context! {
        input => fields(&Input::sent(visit)), is_new => key.is_none(), config => key.map(|key| config::heading(visit, &key)),
    };
    Reply::Page("edit", page)
}

pub(super) async fn publish(visit: &Visit<'_>) -> Outcome {
    let draft = Draft::read(visit).await?;
    let (key, (publication, rule)) = (&draft.key, draft.publication(visit)?);
    let notice = if draft.input.is_for_all() { "published" } else { "published-to-some" };
    let done = Reply::Go(format!("config?{}&done={notice}", config::query(key)));
    let is_known = basis::is_known(visit, &draft.base());
    // Another member may have taken the first of two submissions.
    if !is_known && draft.is_stored() {
        return Ok(done);
    }
    if !is_known {
        return reviewed(visit, &draft).await;
    }
    if visit.raw("seen") != draft.seen() {
        return Err(Failure::new(
            409,
            "Not published yet: you changed the input after the review. Check the new review below, and publish again.",
            "尚未发布：您在查看差异后又修改了输入。请检查下方新的差异，然后再次发布。",
        ));
    }
    if check_syntax(&draft).is_some_and(|checked| checked.is_err()) && visit.given("despite").is_none() {
        return Err(Failure::invalid("The content has a syntax error.", "内容存在语法错误。"));
    }
    let configs = visit.configs()?;
    let published = match rule {
        Some(rule) => configs.publish_by_labels(rule, &publication, &visit.source()).await,
        None => configs.publish(&publication, &visit.source()).await,
    };
    match published {
        Err(AccessError::Config(ConfigError::Refused(why))) if why == STALE_MD5 => {
            return Err(Failure::new(
                409,
                "Not published: somebody changed this configuration at the same moment. Check the review, and publish again.",
                "未发布：此配置在同一时刻被他人修改。请检查差异后再次发布。",
            ));
        }
        published => published?,
    }
    if draft.ends_beta() {
        configs.remove_special(key, &Special::Beta(String::new())).await?;
    }
    if let Some(ended) = draft.ended_gray() {
        configs.remove_by_labels(key, &ended.name).await?;
    }
    Ok(done)
}
