//! What is stored of a configuration, and what the user of the editor wants instead.

use std::borrow::Cow;

use tandem_auth::resource::Action;
use tandem_common::tasks;
use tandem_config::file_type;
use tandem_config::key::ConfigKey;
use tandem_config::labels::LabelRule;
use tandem_config::publish::Publication;
use tandem_config::releases::Item;
use tandem_config::store::search::{Detail, Listed};
use tandem_config::store::write::Formal;

use super::{config, gray, rules};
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
    /// What a form has sent. Lines that are in `original` keep their ends.
    pub(super) fn typed(visit: &Visit<'_>, original: &str) -> Input {
        let [kind, desc, app] = ["type", "desc", "app"].map(|name| visit.text(name).to_owned());
        Input {
            content: tasks::wait(|| line_ends::restore(original, visit.raw("content"))),
            notes: [kind, desc, app, rules::tidy_list(visit.raw("tags"))],
            beta_addresses: rules::tidy_list(&visit.raw("beta").replace([' ', ';', '；'], ",")),
            gray: gray::Typed::read(visit),
        }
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
                let former = store.former_version(&config::change(visit, &key, id).await?).await?;
                let notes = [&former.file_type, &former.desc, &former.app_name, &former.config_tags];
                input.notes = notes.map(|note| note.clone().unwrap_or_default());
                former
            }
            Origin::Gray(name) | Origin::PromotedGray(name) if let Some((rule, release)) = releases.named(name) => {
                if origin == Origin::Gray(name) {
                    input.gray = gray::Typed::of(rule);
                }
                version(&gray::content(release), release.data_key.as_deref().unwrap_or_default())
            }
            Origin::Beta | Origin::PromotedBeta if let Some(beta) = &beta => {
                if origin == Origin::Beta {
                    input.beta_addresses = beta.beta_ips.clone().unwrap_or_default();
                }
                version(&beta.content, &beta.encrypted_data_key)
            }
            // A release that has ended meanwhile leaves the stored content to start from.
            _ => stored.as_ref().map(|it| version(&it.content, &it.encrypted_data_key)).unwrap_or_default(),
        };
        let input = match visit.request.is_post {
            true => Input::typed(visit, &start.content),
            false => Input { content: start.content.to_string(), ..input },
        };
        Ok(Draft { key, origin, stored, beta, releases, start, input })
    }

    pub(super) fn exists(&self) -> bool {
        self.stored.is_some() || self.beta.is_some() || self.releases.has_grays()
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
        if notes[0].is_empty() {
            let by_name = if data_id.ends_with(".toml") { Some("toml") } else { file_type::of_data_id(&data_id) };
            by_name.unwrap_or(file_type::DEFAULT).clone_into(&mut notes[0]);
        }
        notes
    }

    /// The content of the release that a publication replaces. `None` if it creates one.
    pub(super) fn replaced(&self) -> Option<Cow<'_, str>> {
        match (self.input.gray.is_given(), self.input.beta_addresses.is_empty()) {
            (true, _) => self.releases.named(&self.input.gray.name).map(|(_, it)| gray::content(it).into()),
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

    /// The publication, with its rule if it is a gray release. The review fails for all that the write would refuse.
    pub(super) fn publication(&self, visit: &Visit<'_>) -> Result<(Publication, Option<LabelRule>), Failure> {
        let ([data_id, group, tenant], [kind, desc, app, tags]) = (self.key.parts(), self.notes());
        let formal = Formal {
            content: self.input.content.as_str().into(),
            app_name: Some(app),
            config_tags: Some(tags),
            desc: Some(desc),
            file_type: Some(file_type::published(&kind)),
            ..self.start.clone()
        };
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
                "A release has either a rule or beta addresses. Empty one of them.",
                "灰度规则和 Beta 地址只能二选一，请清空其中一项。",
            ));
        }
        let ([kind, desc, app, tags], [old_kind, old_desc, old_app, old_tags]) =
            (&self.input.notes, notes_of(self.stored.as_ref()));
        let keeps_type = kind.is_empty() || self.stored.is_none() || *kind == old_kind;
        if !keeps_type || desc != old_desc.trim() || app != old_app.trim() || *tags != rules::tidy_list(&old_tags) {
            return Err(Failure::invalid(
                "A beta or gray release holds only a content. Change type, description, application and tags in a release to all.",
                "Beta 和灰度发布只包含内容。格式、描述、应用和标签请在全量发布时修改。",
            ));
        }
        rules::check_addresses(&self.input.beta_addresses)?;
        let rule = self.input.gray.rule()?;
        if rule.is_some() {
            visit.host.configs()?.check_labels().map_err(|cause| {
                let english = "A member or the database of this cluster cannot hold gray releases. Use a beta.";
                Failure::invalid(english, "此集群的某个成员或数据库不支持灰度发布，请改用 Beta。").because(cause)
            })?;
        }
        Ok(rule)
    }
}
