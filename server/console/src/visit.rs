//! One request as pages see it: its user, permissions, language and parameters.

use std::collections::BTreeSet;

use minijinja::{Value, context};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use tandem_auth::User;
use tandem_auth::resource::{self, Action, ResourceKind};
use tandem_common::budget::Asker;
use tandem_common::clock::now_ms;
use tandem_config::permitted::{Permitted, Requester};
use tandem_config::store::write::Source;

use crate::exchange::Request;
use crate::failure::Failure;
use crate::host::Host;
use crate::line_ends;

/// Rows on a page of a list.
pub(crate) const ROWS: usize = 50;
/// The highest page number.
const PAGE_MAX: usize = 1_000_000;
/// Maximum characters of a search text.
const SEARCH_CHARS_MAX: usize = 256;
/// Maximum bytes of a request that a form repeats. Anybody can make the login form do that.
const REPEATED_BYTES_MAX: usize = 1024 * 1024;
/// The parameters that select a view. Forms are sent to URLs with these alone, so a link cannot plant an action in them.
const OF_VIEWS: [&str; 25] = [
    "ns",
    "q",
    "g",
    "text",
    "troubled",
    "page",
    "dataId",
    "group",
    "service",
    "instance",
    "edit",
    "version",
    "from",
    "all",
    "byApp",
    "byTag",
    "byType",
    "order",
    "entry",
    "with",
    "withGroup",
    "withDataId",
    "of",
    "shelf",
    "create",
];
/// The choices in the form of a clone. They belong to its view, so that they outlast the question before it.
const OF_CLONE: [&str; 3] = ["to", "to_group", "policy"];
/// Maximum number of ticked rows. The URL has them all.
pub(crate) const PICKS_MAX: usize = 500;
/// The beginning of the parameter that ticks a row.
const PICK: &str = "pick.";
/// Marks a repeated request that has lost a password or a file.
pub(crate) const INCOMPLETE: &str = "incomplete";
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

pub(crate) struct Visit<'a> {
    pub(crate) host: &'a dyn Host,
    pub(crate) request: &'a Request<'a>,
    /// The user who is logged in, also where nobody has to.
    pub(crate) user: Option<User>,
    pub(crate) is_chinese: bool,
}

/// A text as a value in a query.
pub(crate) fn encode(text: &str) -> String {
    utf8_percent_encode(text, ESCAPED).to_string()
}

/// Adds ticked rows to a URL that is ready for one more parameter.
pub(crate) fn with_picks(url: String, picks: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    picks.into_iter().fold(url, |url, pick| url + PICK + &encode(pick.as_ref()) + "=on&")
}

impl<'a> Visit<'a> {
    pub(crate) fn given(&self, name: &str) -> Option<&'a str> {
        self.request.params.iter().find(|(known, _)| *known == name).map(|(_, value)| *value)
    }

    /// A parameter as sent; empty if it is missing.
    pub(crate) fn raw(&self, name: &str) -> &'a str {
        self.given(name).unwrap_or_default()
    }

    /// A parameter without blanks around it.
    pub(crate) fn text(&self, name: &str) -> &'a str {
        self.raw(name).trim()
    }

    /// The new text of a field that the page has filled with `shown`, without blanks around it. `None` if the user has left the
    /// field as it was: the stored value must then keep its blanks and line ends.
    pub(crate) fn edited(&self, name: &str, shown: &str) -> Option<String> {
        let typed = line_ends::restore(shown, self.raw(name));
        (typed != shown).then(|| typed.trim().to_owned())
    }

    /// The text of such a field, whether it was edited or not.
    pub(crate) fn edited_or(&self, name: &str, shown: &str) -> String {
        self.edited(name, shown).unwrap_or_else(|| shown.to_owned())
    }

    /// A parameter of `least` to `most` characters. `label` names it in English and Chinese.
    pub(crate) fn field(&self, name: &str, label: [&str; 2], least: usize, most: usize) -> Result<&'a str, Failure> {
        let (text, [english, chinese]) = (self.text(name), label);
        match (least..=most).contains(&text.chars().count()) {
            true => Ok(text),
            false => Err(Failure::invalid(
                format!("{english} must have {least} to {most} characters."),
                format!("{chinese}的长度必须为 {least} 到 {most} 个字符。"),
            )),
        }
    }

    pub(crate) fn search(&self, name: &str) -> Result<&'a str, Failure> {
        self.field(name, ["The search text", "搜索内容"], 0, SEARCH_CHARS_MAX)
    }

    /// The ticked rows of a list. They may exceed [`PICKS_MAX`] by a page, so that the user can see that and untick some.
    pub(crate) fn picks(&self) -> BTreeSet<&'a str> {
        self.request.params.iter().filter_map(|(name, _)| name.strip_prefix(PICK)).take(PICKS_MAX + ROWS).collect()
    }

    /// The chosen namespace; empty for the default one.
    pub(crate) fn namespace(&self) -> &'a str {
        resource::namespace(self.text("ns"))
    }

    pub(crate) fn say<'t>(&self, english: &'t str, chinese: &'t str) -> &'t str {
        if self.is_chinese { chinese } else { english }
    }

    /// The user whose permissions count.
    pub(crate) fn checked_user(&self) -> Option<&User> {
        self.user.as_ref().filter(|_| self.request.needs_login)
    }

    pub(crate) fn may(&self, resource: &str, action: Action) -> bool {
        !self.request.needs_login || self.user.as_ref().is_some_and(|user| Requester::User(user).may(resource, action))
    }

    /// Whether the user has this permission for some things of a kind in a namespace.
    pub(crate) fn may_some(&self, kind: ResourceKind, namespace: &str, action: Action) -> bool {
        !self.request.needs_login || self.user.as_ref().is_some_and(|it| it.may_some(kind, Some(namespace), action))
    }

    pub(crate) fn need_some(&self, kind: ResourceKind, namespace: &str, action: Action) -> Result<(), Failure> {
        let all_of_kind = match kind {
            _ if self.may_some(kind, namespace, action) => return Ok(()),
            ResourceKind::Config => resource::of_config(namespace, "", ""),
            ResourceKind::Service => resource::of_service(namespace, "", ""),
            ResourceKind::Ai => resource::of_ai(namespace, ""),
        };
        self.need(&all_of_kind, action)
    }

    /// The configuration service for the user.
    pub(crate) fn configs(&self) -> Result<Permitted<'_>, Failure> {
        Ok(self.host.configs()?.for_user(self.checked_user()))
    }

    pub(crate) fn need(&self, resource: &str, action: Action) -> Result<(), Failure> {
        if self.may(resource, action) {
            return Ok(());
        }
        tandem_auth::not_allowed(resource, action);
        let failure = match action {
            Action::Read => Failure::new(403, "You have no permission to read this.", "没有读取权限。"),
            Action::Write => Failure::new(403, "You have no permission to change this.", "没有修改权限。"),
        };
        Err(failure.about(resource))
    }

    pub(crate) fn sees(&self, namespace: &str) -> bool {
        !self.request.needs_login || self.user.as_ref().is_some_and(|user| user.has_permission_in(namespace))
    }

    /// Checks that some permission concerns the chosen namespace. Lists then show only permitted entries.
    pub(crate) fn need_namespace(&self) -> Result<&'a str, Failure> {
        match self.sees(self.namespace()) {
            true => Ok(self.namespace()),
            false => Err(Failure::new(403, "You have no permission in this namespace.", "没有此命名空间的权限。")),
        }
    }

    /// Whether the caller may manage users and take backups. As in the API, an open node allows that to the addresses of
    /// operators, and to an administrator with a password of its own.
    pub(crate) fn is_admin(&self) -> bool {
        let admin = self.user.as_ref().filter(|user| user.is_admin());
        match self.request.needs_login {
            true => admin.is_some(),
            false => self.request.is_operator || admin.is_some_and(|user| !user.has_default_password()),
        }
    }

    pub(crate) fn need_admin(&self) -> Result<(), Failure> {
        let denied = match self.request.needs_login {
            true => Failure::new(403, "Only administrators may do this.", "只有管理员可以执行此操作。"),
            false => Failure::new(
                403,
                "Log in as an administrator whose default password was changed (tandem.auth.password), or open the \
                 console on the host of a member.",
                "请以已修改密码的管理员身份登录（tandem.auth.password），或在集群成员所在主机上访问。",
            ),
        };
        if self.is_admin() {
            return Ok(());
        }
        tandem_auth::not_allowed(self.request.path, if self.request.is_post { Action::Write } else { Action::Read });
        Err(denied)
    }

    pub(crate) fn asker(&self) -> Asker {
        Asker { address: self.request.peer, is_member: false }
    }

    pub(crate) fn source(&self) -> Source {
        let user = self.user.as_ref().map(|user| user.name.clone());
        Source { address: self.request.address.clone(), user, now_ms: now_ms() }
    }

    /// The number of the wanted page of a list, from 1.
    pub(crate) fn page(&self) -> usize {
        self.text("page").parse().unwrap_or(1).clamp(1, PAGE_MAX)
    }

    /// The entries of a whole list that are on the wanted page.
    pub(crate) fn on_page<'l, T>(&self, all: &'l [T]) -> impl Iterator<Item = &'l T> + use<'l, T> {
        all.iter().skip((self.page() - 1) * ROWS).take(ROWS)
    }

    /// The rows of the wanted page, and the position in a list of `total` entries.
    pub(crate) fn list(&self, rows: Vec<Value>, total: usize) -> Value {
        let url = with_picks(self.url_without(&["page"]), self.picks());
        context! { rows, total, url, page => self.page(), pages => total.div_ceil(ROWS).max(1) }
    }

    /// The URL of this view, relative to the console and ready for one more parameter.
    pub(crate) fn url_without(&self, dropped: &[&str]) -> String {
        let is_kept = |pair: &&str| {
            let name = pair.split('=').next().unwrap_or_default();
            OF_VIEWS.contains(&name) && !dropped.contains(&name)
        };
        let page = self.request.path.strip_prefix(crate::HOME).filter(|page| !page.is_empty()).unwrap_or("./");
        self.request.query.split('&').filter(is_kept).fold(format!("{page}?"), |url, pair| url + pair + "&")
    }

    /// The same with the ticked rows and the choices of a clone. Forms do not use it, because they send those themselves.
    pub(crate) fn view(&self) -> String {
        let mut url = with_picks(self.url_without(&[]), self.picks());
        for name in OF_CLONE {
            if let Some(value) = self.given(name).filter(|value| value.chars().count() <= SEARCH_CHARS_MAX) {
                url += &format!("{name}={}&", encode(value));
            }
        }
        url
    }

    /// Whether the action has a password or a file, which no form can repeat.
    pub(crate) fn has_secret(&self) -> bool {
        let is_password = |(name, value): &(&str, &str)| name.starts_with("password") && !value.is_empty();
        self.request.params.iter().any(is_password) || (self.request.header)("content-type").starts_with("multipart/")
    }

    /// The parameters that a form must send again to repeat this request. Passwords are never written into a page.
    pub(crate) fn to_repeat(&self, dropped: &[&str]) -> Value {
        let params = &self.request.params;
        let bytes: usize = params.iter().map(|(name, value)| name.len() + value.len()).sum();
        if !self.request.is_post || self.given("do").is_none() || bytes > REPEATED_BYTES_MAX {
            return Value::UNDEFINED;
        }
        let of_action =
            params.iter().filter(|(name, _)| !name.starts_with("login_") && !["once", "file"].contains(name));
        let kept = of_action.copied().filter(|(name, _)| !name.contains("password") && !dropped.contains(name));
        kept.chain(self.has_secret().then_some((INCOMPLETE, "yes")))
            .map(|(name, value)| context! { name, value })
            .collect()
    }
}
