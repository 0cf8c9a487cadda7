//! One request as pages see it: its user, permissions, language and parameters.

use minijinja::{Value, context};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use tandem_auth::User;
use tandem_auth::resource::{self, Action, Kind};
use tandem_common::budget::Asker;
use tandem_common::clock::now_ms;
use tandem_config::permitted::Permitted;
use tandem_config::store::write::Source;

use crate::exchange::{Failure, Request};
use crate::host::Host;

/// Rows on a page of a list.
pub(crate) const ROWS: usize = 50;
/// The highest page number.
const PAGE_MAX: usize = 1_000_000;
/// Maximum characters of a search text.
const SEARCH_CHARS_MAX: usize = 256;
/// Maximum bytes of a request that a form repeats. Anybody can make the login form do that.
const REPEATED_BYTES_MAX: usize = 1024 * 1024;
/// The parameters that select a view. Forms are sent to URLs with these alone, so a link cannot plant an action in them.
const OF_VIEWS: [&str; 22] = [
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
];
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

    /// A parameter of `least` to `most` characters. `label` names it in English and Chinese.
    pub(crate) fn field(&self, name: &str, label: [&str; 2], least: usize, most: usize) -> Result<&'a str, Failure> {
        let (text, [english, chinese]) = (self.text(name), label);
        match (least..=most).contains(&text.chars().count()) {
            true => Ok(text),
            false => Err(self.invalid(
                &format!("{english} must have {least} to {most} characters."),
                &format!("{chinese}的长度必须为 {least} 到 {most} 个字符。"),
            )),
        }
    }

    pub(crate) fn search(&self, name: &str) -> Result<&'a str, Failure> {
        self.field(name, ["The search text", "搜索内容"], 0, SEARCH_CHARS_MAX)
    }

    pub(crate) fn cookie(&self, name: &str) -> Option<&'a str> {
        let mut cookies = (self.request.header)("cookie").split(';');
        cookies.find_map(|cookie| cookie.trim().strip_prefix(name)?.strip_prefix('='))
    }

    /// The chosen namespace; empty for the default one.
    pub(crate) fn namespace(&self) -> &'a str {
        resource::namespace(self.text("ns"))
    }

    pub(crate) fn say<'t>(&self, english: &'t str, chinese: &'t str) -> &'t str {
        if self.is_chinese { chinese } else { english }
    }

    pub(crate) fn invalid(&self, english: &str, chinese: &str) -> Failure {
        Failure::new(400, self.say(english, chinese))
    }

    pub(crate) fn absent(&self, english: &str, chinese: &str) -> Failure {
        Failure::new(404, self.say(english, chinese))
    }

    pub(crate) fn unknown_action(&self) -> Failure {
        self.invalid("This page has no such action.", "此页面没有该操作。")
    }

    /// The user whose permissions count.
    pub(crate) fn checked_user(&self) -> Option<&User> {
        self.user.as_ref().filter(|_| self.request.needs_login)
    }

    pub(crate) fn may(&self, resource: &str, action: Action) -> bool {
        !self.request.needs_login || self.user.as_ref().is_some_and(|user| user.may(resource, action))
    }

    /// Whether the user has this permission for some configurations of a namespace.
    pub(crate) fn may_some_configs(&self, namespace: &str, action: Action) -> bool {
        !self.request.needs_login
            || self.user.as_ref().is_some_and(|it| it.may_some(Kind::Config, Some(namespace), action))
    }

    pub(crate) fn need_some_configs(&self, namespace: &str, action: Action) -> Result<(), Failure> {
        match self.may_some_configs(namespace, action) {
            true => Ok(()),
            false => self.need(&resource::of_config(namespace, "", ""), action),
        }
    }

    /// The configuration service for the user.
    pub(crate) fn configs(&self) -> Result<Permitted<'_>, Failure> {
        Ok(self.host.configs()?.for_user(self.checked_user()))
    }

    pub(crate) fn need(&self, resource: &str, action: Action) -> Result<(), Failure> {
        let what = match action {
            Action::Read => self.say("You have no permission to read ", "没有读取权限："),
            Action::Write => self.say("You have no permission to change ", "没有修改权限："),
        };
        if self.may(resource, action) {
            return Ok(());
        }
        tandem_auth::not_allowed(resource, action);
        Err(Failure::new(403, [what, resource].concat()))
    }

    pub(crate) fn sees(&self, namespace: &str) -> bool {
        !self.request.needs_login || self.user.as_ref().is_some_and(|user| user.has_permission_in(namespace))
    }

    /// Checks that some permission concerns the chosen namespace. Lists then show only permitted entries.
    pub(crate) fn need_namespace(&self) -> Result<&'a str, Failure> {
        let denied = self.say("You have no permission in this namespace.", "没有此命名空间的权限。");
        if self.sees(self.namespace()) { Ok(self.namespace()) } else { Err(Failure::new(403, denied)) }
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
            true => self.say("Only administrators may do this.", "只有管理员可以执行此操作。"),
            false => self.say(
                "Log in as an administrator whose password was changed (tandem.auth.password), or use the host of a member.",
                "请以已修改密码的管理员身份登录（tandem.auth.password），或在集群成员所在主机上访问。",
            ),
        };
        if self.is_admin() {
            return Ok(());
        }
        tandem_auth::not_allowed(self.request.path, if self.request.is_post { Action::Write } else { Action::Read });
        Err(Failure::new(403, denied))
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
        let url = self.url_without(&["page"]);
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

    /// The parameters that a form must send again to repeat this request. Passwords are never written into a page.
    pub(crate) fn to_repeat(&self) -> Value {
        let is_kept = |name: &str| !name.contains("password") && !name.starts_with("login_") && name != "file";
        let bytes: usize = self.request.params.iter().map(|(name, value)| name.len() + value.len()).sum();
        let is_repeated = self.request.is_post && self.given("do").is_some() && bytes <= REPEATED_BYTES_MAX;
        let kept = self.request.params.iter().filter(|(name, _)| is_repeated && is_kept(name));
        kept.map(|(name, value)| context! { name => *name, value => *value }).collect()
    }
}
