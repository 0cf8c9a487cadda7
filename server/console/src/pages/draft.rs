//! What is stored of a configuration, and what the user of the editor wants instead.

use std::borrow::Cow;

use minijinja::{Value, context};
use tandem_auth::resource::Action;
use tandem_common::tasks;
use tandem_config::file_type;
use tandem_config::key::ConfigKey;
use tandem_config::labels::LabelRule;
use tandem_config::publish::Publication;
use tandem_config::releases::Item;
use tandem_config::store::history::ReleaseEntry;
use tandem_config::store::search::{Detail, Listed};
use tandem_config::store::write::{Formal, Special};

use super::{config, gray, history, rules};
use crate::basis::fingerprint;
use crate::failure::Failure;
use crate::line_ends;
use crate::visit::Visit;

/// An MD5 that no content has: a CAS with it only creates.
const NOTHING: &str = "-";

/// Where the content in the editor comes from: the parameter `from`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin<'a> {
    Stored,
    Beta,
    Gray(&'a str),
    /// The beta, which ends when all clients get its content.
    PromotedBeta,
    /// The same for a gray release.
    PromotedGray(&'a str),
    /// The entry of the history with this id.
    History(&'a str),
}

impl<'a> Origin<'a> {
    pub(super) fn of(visit: &Visit<'a>) -> Self {
        match visit.text("from") {
            "" => Origin::Stored,
            "beta" => Origin::Beta,
            "promote" => Origin::PromotedBeta,
            from if let Some(name) = from.strip_prefix("gray:") => Origin::Gray(name),
            from if let Some(name) = from.strip_prefix("promote:") => Origin::PromotedGray(name),
            id => Origin::History(id),
        }
    }
}

/// Type, description, application and tags.
pub(super) type Notes = [String; 4];

pub(super) fn notes_of(stored: Option<&Detail>) -> Notes {
    let notes = stored.map(|it| [&it.file_type, &it.desc, &it.app_name, &it.config_tags]);
    notes.map(|notes| notes.map(|note| note.clone().unwrap_or_default())).unwrap_or_default()
}

pub(super) fn notes_of_former(former: &Formal) -> Notes {
    [&former.file_type, &former.desc, &former.app_name, &former.config_tags]
        .map(|note| note.clone().unwrap_or_default())
}

/// The values for the macro `changed_notes` of the templates.
pub(super) fn changed_notes(before: &Notes, after: &Notes) -> Value {
    let differing = (0..before.len()).filter(|at| before[*at] != after[*at]);
    differing.map(|at| context! { at, old => &before[at], new => &after[at] }).collect()
}

fn fingerprint_of(contents: &[&str], notes: &Notes) -> String {
    let parts = contents.iter().copied().chain(notes.iter().map(String::as_str));
    fingerprint(&parts.map(fingerprint).collect::<String>())
}

/// The fields of the editor.
#[derive(Default)]
pub(super) struct Input {
    pub(super) content: String,
    /// With an empty type, the data id decides.
    pub(super) notes: Notes,
    pub(super) beta_addresses: String,
    pub(super) gray: gray::Typed,
}

impl Input {
    /// What a form has sent that was filled with `shown`. A field that the user has left alone keeps its value, and so does each
    /// line of the content.
    fn typed(visit: &Visit<'_>, shown: Input) -> Input {
        let [kind, desc, app, tags] = shown.notes;
        let tidy_addresses = |typed: String| rules::tidy_list(&typed.replace([' ', ';', '；'], ","));
        Input {
            content: tasks::wait(|| line_ends::restore(&shown.content, visit.raw("content"))),
            notes: [
                visit.edited_or("type", &kind),
                visit.edited_or("desc", &desc),
                visit.edited_or("app", &app),
                visit.edited("tags", &tags).map_or(tags, |typed| rules::tidy_list(&typed)),
            ],
            beta_addresses: visit.edited("beta", &shown.beta_addresses).map_or(shown.beta_addresses, tidy_addresses),
            gray: gray::Typed::read(visit, &shown.gray),
        }
    }

    /// The fields exactly as a form has sent them, to show them again.
    pub(super) fn sent(visit: &Visit<'_>) -> Input {
        let field = |name| visit.raw(name).to_owned();
        Input {
            content: field("content"),
            notes: ["type", "desc", "app", "tags"].map(field),
            beta_addresses: field("beta"),
            gray: gray::Typed { name: field("gray"), expression: field("rule"), priority: field("priority") },
        }
    }

    /// Fills in the clients of a release from the history. Its content must not reach all clients by mistake.
    fn address_to(&mut self, release: &ReleaseEntry) -> Result<(), Failure> {
        match &release.clients {
            Some(Special::Beta(addresses)) => self.beta_addresses.clone_from(addresses),
            Some(Special::Labels(rule)) => self.gray = gray::Typed::of(rule),
            Some(Special::Tag(_)) | None => {
                let english = "The console cannot publish this kind of release. Use the API.";
                return Err(Failure::invalid(english, "控制台无法发布此类灰度，请使用 API。"));
            }
        }
        Ok(())
    }

    pub(super) fn is_for_all(&self) -> bool {
        self.beta_addresses.is_empty() && !self.gray.is_given()
    }
}

pub(super) struct Draft<'a> {
    pub(super) key: ConfigKey,
    pub(super) origin: Origin<'a>,
    pub(super) stored: Option<Detail>,
    pub(super) beta: Option<Listed>,
    pub(super) releases: Item,
    /// The version that the input starts from, with what the editor has no field for.
    start: Formal,
    pub(super) input: Input,
}

impl<'a> Draft<'a> {
    pub(super) async fn read(visit: &Visit<'a>) -> Result<Self, Failure> {
        // The editor shows the stored content, so it needs both permissions.
        config::key(visit, Action::Read)?;
        let (key, store) = (config::key(visit, Action::Write)?, &visit.host.configs()?.store);
        let (stored, beta) = (store.detail(&key).await?, store.beta(&key).await?);
        let (releases, origin) = (config::releases(visit, &key).await?, Origin::of(visit));
        let mut input = Input { notes: notes_of(stored.as_ref()), ..Input::default() };
        let version = |content: &str, data_key: &str| Formal {
            content: content.into(),
            data_key: Some(data_key.to_owned()).filter(|key| !key.is_empty()),
            ..Formal::default()
        };
        let start = match origin {
            Origin::History(id) => {
                let change = history::change(visit, &key, id).await?;
                if let Some(release) = &change.release {
                    input.address_to(release)?;
                    version(change.content.as_deref().unwrap_or_default(), &change.encrypted_data_key)
                } else {
                    let former = store.former_version(&change).await?;
                    input.notes = notes_of_former(&former);
                    former
                }
            }
            Origin::Gray(name) | Origin::PromotedGray(name) if let Some((rule, release)) = releases.named(name) => {
                if origin == Origin::Gray(name) {
                    input.gray = gray::Typed::of(rule);
                }
                version(&release.text(), release.data_key.as_deref().unwrap_or_default())
            }
            Origin::Beta | Origin::PromotedBeta if let Some(beta) = &beta => {
                if origin == Origin::Beta {
                    input.beta_addresses = beta.beta_ips.clone().unwrap_or_default();
                }
                version(&beta.content, &beta.encrypted_data_key)
            }
            // This includes a release that has ended: see `has_lost_origin`.
            _ => stored.as_ref().map(|it| version(&it.content, &it.encrypted_data_key)).unwrap_or_default(),
        };
        input.content = start.content.to_string();
        if visit.request.is_post {
            input = Input::typed(visit, input);
        }
        Ok(Draft { key, origin, stored, beta, releases, start, input })
    }

    pub(super) fn exists(&self) -> bool {
        self.stored.is_some() || self.beta.is_some() || self.releases.has_grays()
    }

    /// Whether the release that the editor was opened for has ended.
    pub(super) fn has_lost_origin(&self) -> bool {
        match self.origin {
            Origin::Beta | Origin::PromotedBeta => self.beta.is_none(),
            Origin::Gray(name) | Origin::PromotedGray(name) => self.releases.named(name).is_none(),
            Origin::Stored | Origin::History(_) => false,
        }
    }

    /// Whether the stored configuration has no type. It gets none unless the user chooses one.
    pub(super) fn lacks_type(&self) -> bool {
        self.stored.as_ref().is_some_and(|stored| stored.file_type.as_deref().is_none_or(str::is_empty))
    }

    pub(super) fn is_encrypted(&self) -> bool {
        self.start.data_key.is_some()
    }

    pub(super) fn stored_content(&self) -> &str {
        self.stored.as_ref().map_or("", |stored| &stored.content)
    }

    pub(super) fn present_addresses(&self) -> &str {
        self.beta.as_ref().and_then(|beta| beta.beta_ips.as_deref()).unwrap_or_default()
    }

    /// The notes that a publication stores.
    pub(super) fn notes(&self) -> Notes {
        let (mut notes, [data_id, ..]) = (self.input.notes.clone(), self.key.parts());
        if notes[0].is_empty() && !self.lacks_type() {
            let by_name = if data_id.ends_with(".toml") { Some("toml") } else { file_type::of_data_id(&data_id) };
            by_name.unwrap_or(file_type::DEFAULT).clone_into(&mut notes[0]);
        }
        notes
    }

    /// The content of the release that a publication replaces. `None` if it creates one.
    pub(super) fn replaced(&self) -> Option<Cow<'_, str>> {
        match (self.input.gray.is_given(), self.input.beta_addresses.is_empty()) {
            (true, _) => self.releases.named(&self.input.gray.name).map(|(_, it)| it.text()),
            (false, false) => self.beta.as_ref().map(|beta| Cow::from(&beta.content)),
            (false, true) => self.stored.as_ref().map(|stored| Cow::from(&stored.content)),
        }
    }

    /// Whether the beta ends with the publication.
    pub(super) fn ends_beta(&self) -> bool {
        self.origin == Origin::PromotedBeta && self.beta.is_some() && self.input.is_for_all()
    }

    /// The gray release that ends with the publication, because it is promoted or gets another name.
    pub(super) fn ended_gray(&self) -> Option<&LabelRule> {
        let name = match self.origin {
            Origin::PromotedGray(name) if self.input.is_for_all() => name,
            Origin::Gray(name) if self.input.gray.is_given() && self.input.gray.name != name => name,
            _ => return None,
        };
        self.releases.named(name).map(|(rule, _)| rule)
    }

    /// The present content of the release that ends with the publication.
    pub(super) fn ended_content(&self) -> Option<Cow<'_, str>> {
        match self.ended_gray() {
            Some(rule) => self.releases.by_labels.get(rule).map(|release| release.text()),
            None if self.ends_beta() => self.beta.as_ref().map(|beta| Cow::from(&beta.content)),
            None => None,
        }
    }

    /// Whether a publication would change nothing.
    pub(super) fn is_stored(&self) -> bool {
        let has_same_rest = match self.input.gray.rule() {
            Ok(Some(rule)) => self.releases.by_labels.contains_key(&rule),
            _ if self.input.is_for_all() => self.notes() == notes_of(self.stored.as_ref()),
            _ => self.input.beta_addresses == self.present_addresses(),
        };
        let ends_release = self.ends_beta() || self.ended_gray().is_some();
        has_same_rest && !ends_release && self.replaced().is_some_and(|content| content == self.input.content)
    }

    /// The fingerprint of all that is stored; empty if nothing is.
    pub(super) fn base(&self) -> String {
        let beta = self.beta.as_ref().map_or("", |beta| &beta.content);
        let grays: String = self.releases.gray_versions().collect();
        let contents = [self.stored_content(), beta, self.present_addresses(), &grays];
        if self.exists() { fingerprint_of(&contents, &notes_of(self.stored.as_ref())) } else { String::new() }
    }

    /// The fingerprint of the input.
    pub(super) fn seen(&self) -> String {
        let Input { content, notes, beta_addresses, gray: gray::Typed { name, expression, priority } } = &self.input;
        fingerprint_of(&[content, beta_addresses, self.key.as_str(), name, expression, priority], notes)
    }

    /// The version to publish. It names only the attributes that change, so that the others stay exactly as they are.
    fn formal(&self) -> Formal {
        let stored_notes = notes_of(self.stored.as_ref());
        let mut named = self.notes().map(Some);
        if self.exists() {
            for (note, stored_note) in named.iter_mut().zip(&stored_notes) {
                note.take_if(|note| note == stored_note);
            }
        }
        let [kind, desc, mut app_name, config_tags] = named;
        if self.replaced().is_none() {
            // A new beta or gray release gets the application of its configuration.
            let [_, _, app, _] = &self.input.notes;
            app_name = Some(app.clone());
        }
        // A former version may have a type that only an import can store.
        let storable = |kind: String| {
            if self.start.file_type.as_ref() == Some(&kind) { kind } else { file_type::published(&kind) }
        };
        let content = self.input.content.as_str().into();
        Formal { content, app_name, config_tags, desc, file_type: kind.map(storable), ..self.start.clone() }
    }

    /// The publication, with its rule if it is a gray release. The review fails for all that the write would refuse.
    pub(super) fn publication(&self, visit: &Visit<'_>) -> Result<(Publication, Option<LabelRule>), Failure> {
        let [data_id, group, tenant] = self.key.parts();
        let formal = self.formal();
        rules::check(visit, &self.key, &formal)?;
        let rule = if self.input.is_for_all() { None } else { self.check_release(visit)? };
        // The column counts for the CAS, and other programs may have written the content without it.
        let stored_md5 = self.stored.as_ref().filter(|_| self.input.is_for_all()).and_then(|it| it.md5.clone());
        let present = stored_md5.or_else(|| self.replaced().map(|content| fingerprint(&content)));
        let (replaces, beta_ips) = (present.or_else(|| Some(NOTHING.to_owned())), self.input.beta_addresses.clone());
        Ok((Publication { data_id, group, tenant, tag: String::new(), beta_ips, replaces, formal }, rule))
    }

    /// Checks a release for some clients, and returns its rule if it has one.
    fn check_release(&self, visit: &Visit<'_>) -> Result<Option<LabelRule>, Failure> {
        if self.input.gray.is_given() && !self.input.beta_addresses.is_empty() {
            return Err(Failure::invalid(
                "A release has either a rule or beta addresses. Clear one of the two fields.",
                "灰度规则和 Beta 地址只能二选一，请清空其中一项。",
            ));
        }
        let [kind, other_notes @ ..] = &self.input.notes;
        let [old_kind, old_other_notes @ ..] = notes_of(self.stored.as_ref());
        let keeps_type = kind.is_empty() || self.stored.is_none() || *kind == old_kind;
        if !keeps_type || *other_notes != old_other_notes {
            return Err(Failure::invalid(
                "A beta or gray release has only content. To change the type, description, application or tags, \
                 publish to all clients.",
                "Beta 和灰度发布只包含内容。格式、描述、应用和标签请在全量发布时修改。",
            ));
        }
        rules::check_addresses(&self.input.beta_addresses)?;
        let rule = self.input.gray.rule()?;
        if rule.is_some() {
            visit.host.configs()?.check_labels().map_err(|cause| {
                let english =
                    "A member or the database of this cluster does not support gray releases. Use a beta release.";
                Failure::invalid(english, "此集群的某个成员或数据库不支持灰度发布，请改用 Beta。").because(cause)
            })?;
        }
        Ok(rule)
    }
}
