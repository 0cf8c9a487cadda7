//! Creates and edits a configuration. A rollback and the promotion of a beta release are edits that start from that content.
//!
//! | the form says | a publication needs |
//! |---|---|
//! | `base`: the stored state that the user has seen | that this state is still stored; the write is a CAS on the MD5 |
//! | `seen`: the input whose diff was shown | that the input is still the same |
//! | `despite`: the user accepts a syntax error | this, or content without an error |
//!
//! Otherwise the editor is shown again, with the input and its diff against the stored content.

use minijinja::{Value, context};
use tandem_auth::resource::Action;
use tandem_common::tasks;
use tandem_config::error::ConfigError;
use tandem_config::key::ConfigKey;
use tandem_config::permitted::AccessError;
use tandem_config::publish::{Publication, STALE_MD5};
use tandem_config::releases::md5;
use tandem_config::store::search::{Detail, Listed};
use tandem_config::store::write::{Formal, Special};
use tandem_config::{file_type, validate};

use super::{Outcome, Reply, config};
use crate::exchange::Failure;
use crate::syntax::{self, Mistake};
use crate::visit::Visit;
use crate::{diff, line_ends};

/// An MD5 that no content has: a CAS with it only creates.
const NOTHING: &str = "-";

/// What is stored, and what the user wants instead.
#[derive(Default)]
struct Draft {
    key: Option<ConfigKey>,
    stored: Option<Detail>,
    beta: Option<Listed>,
    content: String,
    data_key: String,
    /// Type, description, application and tags.
    notes: [String; 4],
    beta_addresses: String,
}

fn notes_of(stored: Option<&Detail>) -> [String; 4] {
    let notes = stored.map(|it| [&it.file_type, &it.desc, &it.app_name, &it.config_tags]);
    notes.map(|notes| notes.map(|note| note.clone().unwrap_or_default())).unwrap_or_default()
}

fn fingerprint(contents: [&str; 3], notes: &[String; 4]) -> String {
    let parts = contents.into_iter().chain(notes.iter().map(String::as_str));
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
        Draft { content, notes, beta_addresses: addresses.collect::<Vec<_>>().join(","), ..Draft::default() }
    }

    async fn read(visit: &Visit<'_>) -> Result<Draft, Failure> {
        // The editor shows the stored content, so it needs both permissions.
        config::key(visit, Action::Read)?;
        let (key, store) = (config::key(visit, Action::Write)?, &visit.host.configs()?.store);
        let (stored, beta) = (store.detail(&key).await?, store.beta(&key).await?);
        let (original, data_key) = match (visit.text("from"), &stored, &beta) {
            ("beta" | "promote", _, Some(beta)) => (beta.content.clone(), beta.encrypted_data_key.clone()),
            ("" | "beta" | "promote", Some(stored), _) => (stored.content.clone(), stored.encrypted_data_key.clone()),
            ("" | "beta" | "promote", None, _) => Default::default(),
            (id, ..) => config::change(visit, &key, id)
                .await
                .map(|it| (it.content.unwrap_or_default(), it.encrypted_data_key))?,
        };
        let draft = match visit.request.is_post {
            true => Draft::typed(visit, &original),
            false => {
                let addresses =
                    beta.as_ref().filter(|_| visit.text("from") == "beta").and_then(|it| it.beta_ips.clone());
                let mut notes = notes_of(stored.as_ref());
                if stored.is_none() {
                    notes = Draft::typed(visit, "").notes;
                }
                Draft { content: original, notes, beta_addresses: addresses.unwrap_or_default(), ..Draft::default() }
            }
        };
        Ok(Draft { key: Some(key), stored, beta, data_key, ..draft })
    }

    fn stored_content(&self) -> &str {
        self.stored.as_ref().map_or("", |stored| &stored.content)
    }

    /// The content that a publication replaces for its clients.
    fn replaced(&self) -> &str {
        self.beta
            .as_ref()
            .filter(|_| !self.beta_addresses.is_empty())
            .map_or(self.stored_content(), |beta| &beta.content)
    }

    fn base(&self) -> String {
        let (beta, addresses) =
            self.beta.as_ref().map(|it| (&*it.content, it.beta_ips.as_deref().unwrap_or_default())).unwrap_or_default();
        match self.stored.is_some() || self.beta.is_some() {
            true => fingerprint([self.stored_content(), beta, addresses], &notes_of(self.stored.as_ref())),
            false => String::new(),
        }
    }

    fn seen(&self) -> String {
        fingerprint([&self.content, &self.beta_addresses, self.key.as_ref().map_or("", ConfigKey::as_str)], &self.notes)
    }

    fn checked(&self) -> Option<Result<(), Mistake>> {
        self.data_key.is_empty().then(|| tasks::wait(|| syntax::check(&self.notes[0], &self.content))).flatten()
    }

    fn page(&self, visit: &Visit<'_>, is_reviewed: bool) -> Reply {
        let mut review = Value::UNDEFINED;
        if is_reviewed {
            let (checked, before) = (self.checked(), notes_of(self.stored.as_ref()));
            let changed = (0..4)
                .filter(|at| self.stored.is_some() && self.beta_addresses.is_empty() && before[*at] != self.notes[*at]);
            review = context! {
                diff => diff::view(self.replaced(), &self.content), seen => self.seen(), is_checked => checked.is_some(),
                notes => changed.map(|at| context! { at, old => &before[at], new => &self.notes[at] }).collect::<Value>(),
                mistake => checked.and_then(Result::err).map(|it| context! { line => it.line, what => it.what }),
            };
        }
        let [kind, desc, app, tags] = &self.notes;
        // Without the stored state, the form keeps its base. Otherwise the diff has shown the present one.
        let base = if self.key.is_some() { self.base() } else { visit.raw("base").to_owned() };
        let page = context! {
            review, kind, desc, app, tags, content => &self.content, beta => &self.beta_addresses,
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
        return Ok(Draft::default().page(visit, false));
    }
    let draft = Draft::read(visit).await?;
    if is_post {
        validate::content(&draft.content)?;
    }
    Ok(draft.page(visit, is_post || !["", "beta"].contains(&visit.text("from"))))
}

/// The editor with nothing but the input, for a request that failed before a diff was possible.
pub(super) fn keep_input(visit: &Visit<'_>) -> Reply {
    let mut draft = Draft::typed(visit, "");
    visit.text("type").clone_into(&mut draft.notes[0]);
    draft.page(visit, false)
}

pub(super) async fn publish(visit: &Visit<'_>) -> Outcome {
    let draft = Draft::read(visit).await?;
    if visit.raw("base") != draft.base() || visit.raw("seen") != draft.seen() {
        return Ok(draft.page(visit, true));
    }
    if draft.checked().is_some_and(|checked| checked.is_err()) && visit.given("despite").is_none() {
        return Err(visit.invalid("The content has a syntax error.", "内容存在语法错误。"));
    }
    let (key, configs, stored) = (config::key(visit, Action::Write)?, visit.configs()?, draft.stored.as_ref());
    let ([data_id, group, tenant], [kind, desc, app, tags]) = (key.parts(), draft.notes.clone());
    let exists = if draft.beta_addresses.is_empty() { stored.is_some() } else { draft.beta.is_some() };
    let formal = Formal {
        content: draft.content.as_str().into(),
        app_name: Some(app),
        config_tags: Some(tags),
        desc: Some(desc).filter(|desc| !desc.is_empty()),
        file_type: Some(file_type::published(Some(&kind)).to_owned()),
        usage: stored.and_then(|it| it.usage.clone()),
        effect: stored.and_then(|it| it.effect.clone()),
        schema: stored.and_then(|it| it.schema.clone()),
        data_key: Some(draft.data_key.clone()).filter(|key| !key.is_empty()),
    };
    // The column counts for the CAS, and other programs may have written the content without it.
    let stored_md5 = stored.filter(|_| draft.beta_addresses.is_empty()).and_then(|it| it.md5.clone());
    let present = stored_md5.unwrap_or_else(|| md5(draft.replaced().as_bytes()).to_string());
    let replaces = Some(if exists { present } else { NOTHING.to_owned() });
    let publication = Publication {
        data_id,
        group,
        tenant,
        tag: String::new(),
        beta_ips: draft.beta_addresses.clone(),
        replaces,
        formal,
    };
    match configs.publish(&publication, &visit.source()).await {
        Err(AccessError::Config(ConfigError::Refused(why))) if why == STALE_MD5 => return show(visit).await,
        published => published?,
    }
    if visit.text("from") == "promote" && draft.beta_addresses.is_empty() {
        configs.remove_special(&key, &Special::Beta(String::new())).await?;
    }
    Ok(Reply::Go(format!("config?{}&done=published", config::query(&key))))
}
