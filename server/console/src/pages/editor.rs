//! Creates and edits a configuration. A rollback and the promotion of a beta or gray release are edits that start from
//! that content.
//!
//! | the form says | a publication needs |
//! |---|---|
//! | `base`: the stored state that the user has seen | that this state is still stored; the write is a CAS on the MD5 |
//! | `seen`: the input whose diff was shown | that the input is still the same |
//! | `despite`: the user accepts a syntax error | this, or content without an error |
//!
//! Otherwise the editor is shown again, with the input and its diff against the stored content.

use std::borrow::Cow;

use minijinja::{Value, context};
use tandem_auth::resource::Action;
use tandem_common::tasks;
use tandem_config::error::ConfigError;
use tandem_config::key::ConfigKey;
use tandem_config::permitted::AccessError;
use tandem_config::publish::{Publication, STALE_MD5};
use tandem_config::releases::{Item, md5};
use tandem_config::store::search::{Detail, Listed};
use tandem_config::store::write::{Formal, Special};
use tandem_config::{file_type, validate};

use super::{Outcome, Reply, config, gray};
use crate::exchange::Failure;
use crate::syntax::{self, Mistake};
use crate::visit::Visit;
use crate::{diff, line_ends};

/// An MD5 that no content has: a CAS with it only creates.
const NOTHING: &str = "-";
/// The beginnings of the parameter `from` before the name of a gray release: to edit it, and to release it to all.
const EDIT_GRAY: &str = "gray:";
const PROMOTE_GRAY: &str = "promote:";

/// What is stored, and what the user wants instead.
#[derive(Default)]
struct Draft {
    key: Option<ConfigKey>,
    stored: Option<Detail>,
    /// The version from the history that is published again.
    former: Option<Formal>,
    beta: Option<Listed>,
    releases: Item,
    content: String,
    data_key: String,
    /// Type, description, application and tags.
    notes: [String; 4],
    beta_addresses: String,
    gray: gray::Typed,
}

fn notes_of(stored: Option<&Detail>) -> [String; 4] {
    let notes = stored.map(|it| [&it.file_type, &it.desc, &it.app_name, &it.config_tags]);
    notes.map(|notes| notes.map(|note| note.clone().unwrap_or_default())).unwrap_or_default()
}

fn fingerprint(contents: &[&str], notes: &[String; 4]) -> String {
    let parts = contents.iter().copied().chain(notes.iter().map(String::as_str));
    md5(parts.map(|part| md5(part.as_bytes()).to_string()).collect::<String>().as_bytes()).to_string()
}

impl Draft {
    /// The input alone.
    fn typed(visit: &Visit<'_>, original: &str) -> Draft {
        let mut notes = ["type", "desc", "app", "tags"].map(|name| visit.text(name).to_owned());
        if notes[0].is_empty() {
            let data_id = visit.text("dataId");
            let by_name = if data_id.ends_with(".toml") { Some("toml") } else { file_type::of_data_id(data_id) };
            by_name.unwrap_or(file_type::DEFAULT).clone_into(&mut notes[0]);
        }
        let addresses = visit.raw("beta").split([',', '，', ' ']).filter(|address| !address.is_empty());
        let content = tasks::wait(|| line_ends::restore(original, visit.raw("content")));
        let beta_addresses = addresses.collect::<Vec<_>>().join(",");
        Draft { content, notes, beta_addresses, gray: gray::Typed::read(visit), ..Draft::default() }
    }

    async fn read(visit: &Visit<'_>) -> Result<Draft, Failure> {
        // The editor shows the stored content, so it needs both permissions.
        config::key(visit, Action::Read)?;
        let (key, store) = (config::key(visit, Action::Write)?, &visit.host.configs()?.store);
        let (stored, beta) = (store.detail(&key).await?, store.beta(&key).await?);
        let (releases, from) = (config::releases(visit, &key).await?, visit.text("from"));
        let gray_name = from.strip_prefix(EDIT_GRAY).or(from.strip_prefix(PROMOTE_GRAY));
        let gray = gray_name.and_then(|name| releases.named(name));
        // A release that has ended meanwhile leaves the stored content to start from.
        let mut former = None;
        let (original, data_key) = match (if gray_name.is_some() { "" } else { from }, &stored, &beta) {
            _ if let Some((_, it)) = gray => (gray::content(it), it.data_key.as_deref().unwrap_or_default().to_owned()),
            ("beta" | "promote", _, Some(beta)) => (beta.content.clone(), beta.encrypted_data_key.clone()),
            ("" | "beta" | "promote", Some(stored), _) => (stored.content.clone(), stored.encrypted_data_key.clone()),
            ("" | "beta" | "promote", None, _) => Default::default(),
            (id, ..) => {
                let change = config::change(visit, &key, id).await?;
                former = Some(store.former_version(&change).await?);
                (change.content.unwrap_or_default(), change.encrypted_data_key)
            }
        };
        let draft = match visit.request.is_post {
            true => Draft::typed(visit, &original),
            false => {
                let addresses =
                    beta.as_ref().filter(|_| visit.text("from") == "beta").and_then(|it| it.beta_ips.clone());
                let notes = match (&former, &stored) {
                    (Some(it), _) => [&it.file_type, &it.desc, &it.app_name, &it.config_tags]
                        .map(|note| note.clone().unwrap_or_default()),
                    (None, Some(stored)) => notes_of(Some(stored)),
                    (None, None) => Draft::typed(visit, "").notes,
                };
                let gray = gray.filter(|_| from.starts_with(EDIT_GRAY)).map(|(rule, _)| gray::Typed::of(rule));
                let (beta_addresses, gray) = (addresses.unwrap_or_default(), gray.unwrap_or_default());
                Draft { content: original, notes, beta_addresses, gray, ..Draft::default() }
            }
        };
        Ok(Draft { key: Some(key), stored, former, beta, releases, data_key, ..draft })
    }

    fn stored_content(&self) -> &str {
        self.stored.as_ref().map_or("", |stored| &stored.content)
    }

    fn is_for_all(&self) -> bool {
        self.beta_addresses.is_empty() && !self.gray.is_given()
    }

    /// The content of the release that a publication replaces. `None` if it creates one.
    fn replaced(&self) -> Option<Cow<'_, str>> {
        match (self.gray.is_given(), self.beta_addresses.is_empty()) {
            (true, _) => self.releases.named(&self.gray.name).map(|(_, it)| gray::content(it).into()),
            (false, false) => self.beta.as_ref().map(|beta| Cow::from(&beta.content)),
            (false, true) => self.stored.as_ref().map(|stored| Cow::from(&stored.content)),
        }
    }

    fn base(&self) -> String {
        let (beta, addresses) =
            self.beta.as_ref().map(|it| (&*it.content, it.beta_ips.as_deref().unwrap_or_default())).unwrap_or_default();
        let grays = Vec::from_iter(self.releases.gray_versions());
        let contents: Vec<_> =
            [self.stored_content(), beta, addresses].into_iter().chain(grays.iter().map(String::as_str)).collect();
        match self.stored.is_some() || self.beta.is_some() || self.releases.has_grays() {
            true => fingerprint(&contents, &notes_of(self.stored.as_ref())),
            false => String::new(),
        }
    }

    fn seen(&self) -> String {
        let (key, gray::Typed { name, expression, priority }) =
            (self.key.as_ref().map_or("", ConfigKey::as_str), &self.gray);
        fingerprint(&[&self.content, &self.beta_addresses, key, name, expression, priority], &self.notes)
    }

    fn checked(&self) -> Option<Result<(), Mistake>> {
        self.data_key.is_empty().then(|| tasks::wait(|| syntax::check(&self.notes[0], &self.content))).flatten()
    }

    /// The editor with the diff, and with the listeners that a rule would reach.
    async fn reviewed(&self, visit: &Visit<'_>) -> Outcome {
        let reach = match (self.gray.rule(visit)?, &self.key) {
            (Some(rule), Some(key)) => gray::reach(visit, key, &self.releases, &rule).await?,
            _ => Value::UNDEFINED,
        };
        let (checked, before) = (self.checked(), notes_of(self.stored.as_ref()));
        let changed = (0..4).filter(|at| self.stored.is_some() && self.is_for_all() && before[*at] != self.notes[*at]);
        let review = context! {
            diff => diff::view(self.replaced().as_deref().unwrap_or(self.stored_content()), &self.content),
            reach, seen => self.seen(), is_checked => checked.is_some(),
            notes => changed.map(|at| context! { at, old => &before[at], new => &self.notes[at] }).collect::<Value>(),
            mistake => checked.and_then(Result::err).map(|it| context! { line => it.line, what => it.what }),
        };
        Ok(self.page(visit, review))
    }

    fn page(&self, visit: &Visit<'_>, review: Value) -> Reply {
        let [kind, desc, app, tags] = &self.notes;
        // Without the stored state, the form keeps its base. Otherwise the diff has shown the present one.
        let base = if self.key.is_some() { self.base() } else { visit.raw("base").to_owned() };
        let page = context! {
            review, kind, desc, app, tags, content => &self.content, beta => &self.beta_addresses,
            gray => &self.gray.name, rule => &self.gray.expression, priority => &self.gray.priority,
            has_grays => self.releases.has_grays(), ends_gray => visit.text("from").strip_prefix(PROMOTE_GRAY),
            is_conflict => visit.request.is_post && visit.raw("base") != base, base_state => base,
            exists => self.stored.is_some(), has_beta => self.beta.is_some(), is_encrypted => !self.data_key.is_empty(),
            author => self.stored.as_ref().and_then(|it| it.create_user.as_deref().or(it.create_ip.as_deref())),
            config => self.key.as_ref().map(|key| config::heading(visit, key)),
        };
        Reply::Page("edit", page)
    }
}

/// Shows the editor, with the diff after a POST and for content from elsewhere.
pub(super) async fn show(visit: &Visit<'_>) -> Outcome {
    let is_post = visit.request.is_post;
    if !is_post && visit.given("dataId").is_none() {
        visit.need_namespace()?;
        return Ok(Draft::default().page(visit, Value::UNDEFINED));
    }
    let draft = Draft::read(visit).await?;
    if is_post {
        validate::content(&draft.content)?;
    }
    let from = visit.text("from");
    match is_post || !["", "beta"].contains(&from) && !from.starts_with(EDIT_GRAY) {
        true => draft.reviewed(visit).await,
        false => Ok(draft.page(visit, Value::UNDEFINED)),
    }
}

/// The editor with nothing but the input, for a request that failed before a diff was possible.
pub(super) fn keep_input(visit: &Visit<'_>) -> Reply {
    let mut draft = Draft::typed(visit, "");
    visit.text("type").clone_into(&mut draft.notes[0]);
    draft.page(visit, Value::UNDEFINED)
}

pub(super) async fn publish(visit: &Visit<'_>) -> Outcome {
    let draft = Draft::read(visit).await?;
    if visit.raw("base") != draft.base() || visit.raw("seen") != draft.seen() {
        return draft.reviewed(visit).await;
    }
    if draft.checked().is_some_and(|checked| checked.is_err()) && visit.given("despite").is_none() {
        return Err(visit.invalid("The content has a syntax error.", "内容存在语法错误。"));
    }
    let (key, configs, stored) = (config::key(visit, Action::Write)?, visit.configs()?, draft.stored.as_ref());
    let ([data_id, group, tenant], [kind, desc, app, tags]) = (key.parts(), draft.notes.clone());
    let formal = Formal {
        content: draft.content.as_str().into(),
        app_name: Some(app),
        config_tags: Some(tags),
        desc: Some(desc),
        file_type: Some(file_type::published(&kind)),
        data_key: Some(draft.data_key.clone()).filter(|key| !key.is_empty()),
        ..draft.former.clone().unwrap_or_default()
    };
    // The column counts for the CAS, and other programs may have written the content without it.
    let stored_md5 = stored.filter(|_| draft.is_for_all()).and_then(|it| it.md5.clone());
    let present = stored_md5.or_else(|| draft.replaced().map(|content| md5(content.as_bytes()).to_string()));
    let replaces = Some(present.unwrap_or_else(|| NOTHING.to_owned()));
    let publication = Publication {
        data_id,
        group,
        tenant,
        tag: String::new(),
        beta_ips: draft.beta_addresses.clone(),
        replaces,
        formal,
    };
    let published = match draft.gray.rule(visit)? {
        Some(rule) => configs.publish_by_labels(rule, &publication, &visit.source()).await,
        None => configs.publish(&publication, &visit.source()).await,
    };
    match published {
        Err(AccessError::Config(ConfigError::Refused(why))) if why == STALE_MD5 => return show(visit).await,
        published => published?,
    }
    match visit.text("from") {
        _ if !draft.is_for_all() => {}
        "promote" => configs.remove_special(&key, &Special::Beta(String::new())).await?,
        from if let Some(name) = from.strip_prefix(PROMOTE_GRAY) => configs.remove_by_labels(&key, name).await?,
        _ => {}
    }
    Ok(Reply::Go(format!("config?{}&done=published", config::query(&key))))
}
