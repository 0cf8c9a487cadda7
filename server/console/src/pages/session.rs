//! Login, the first password, and a user's own password.

use minijinja::context;
use tandem_auth::{Credentials, DEFAULT_USER, Denied, User};
use tandem_common::telemetry::alarm::Alarm;

use super::{Outcome, Reply, done};
use crate::failure::Failure;
use crate::visit::Visit;
use crate::{alarms, basis, cookies, once};

/// BCrypt ignores the rest of a longer password.
const PASSWORD_BYTES_MAX: usize = 72;

fn credentials<'a>(visit: &Visit<'_>, token: Option<&'a str>, login: Option<(&'a str, &'a str)>) -> Credentials<'a> {
    Credentials { token, login, asker: visit.asker(), is_operator: visit.request.is_operator }
}

/// The users of all cookies of a request that are still valid.
async fn logged_in(visit: &Visit<'_>) -> Result<Vec<User>, Failure> {
    let (Ok(auth), mut users) = (visit.host.auth(), Vec::new()) else { return Ok(Vec::new()) };
    for token in cookies::values(visit.request, cookies::SESSION) {
        match auth.identify(credentials(visit, Some(token), None)).await {
            Err(failed @ Denied::Failed(_)) if visit.request.needs_login => {
                return Err(cannot_check_logins(visit, failed.into()));
            }
            user => users.extend(user.ok().filter(User::exists)),
        }
    }
    Ok(users)
}

/// Ends every login of the browser.
pub(crate) async fn log_out(visit: &Visit<'_>) {
    let (Ok(auth), Ok(users)) = (visit.host.auth(), logged_in(visit).await) else { return };
    for user in &users {
        auth.log_out(user).await;
    }
}

/// Finds the user of a request. After a login, returns the new token and the seconds that it is valid.
pub(crate) async fn identify(visit: &mut Visit<'_>) -> Result<Option<(String, i64)>, Failure> {
    let host = visit.host;
    let Some(name) = visit.given("login_name").filter(|_| visit.request.is_post) else {
        visit.user = logged_in(visit).await?.into_iter().next();
        if visit.user.is_none() {
            visit.user = repeater_of_own_password(visit).await;
            return Ok(visit.user.as_ref().zip(host.auth().ok()).map(|(user, auth)| auth.session(user)));
        }
        return Ok(None);
    };
    let auth = host.auth()?;
    if visit.given("login_password_again").is_some() {
        let password = new_password(visit, "login_password")?;
        if password == DEFAULT_USER {
            return Err(Failure::invalid("This password is publicly known.", "这是众所周知的默认密码。"));
        }
        if !auth.set_up_admin(password, visit.asker(), visit.request.is_operator).await? {
            return Err(Failure::invalid("The first password has already been set.", "初始密码已经设置过了。"));
        }
    }
    let user = match auth.identify(credentials(visit, None, Some((name, visit.raw("login_password"))))).await {
        Err(Denied::TooManyAttempts) => {
            return Err(Failure::new(
                429,
                "Too many wrong passwords. Try again later.",
                "密码错误次数过多，请稍后再试。",
            ));
        }
        Err(failed @ Denied::Failed(_)) => return Err(cannot_check_logins(visit, failed.into())),
        user => user?,
    };
    let token = auth.session(&user);
    visit.user = Some(user);
    Ok(Some(token))
}

/// The first request of a double click may have ended the login of the second. That one has the new password.
async fn repeater_of_own_password(visit: &Visit<'_>) -> Option<User> {
    let name = visit.given("name").filter(|name| visit.request.is_post && once::is_repetition(visit, name))?;
    let login = credentials(visit, None, Some((name, visit.given("password")?)));
    visit.host.auth().ok()?.identify(login).await.ok()
}

/// A new password ends the login in which it was set. Returns the token of the next one, and its seconds.
pub(crate) async fn after_own_password(visit: &Visit<'_>) -> Option<(String, i64)> {
    let (auth, user, password) = (visit.host.auth().ok()?, visit.user.as_ref()?, visit.given("password")?);
    if auth.refreshed_user(user).is_some() {
        return None;
    }
    Some(auth.session(&auth.identify(credentials(visit, None, Some((&user.name, password)))).await.ok()?))
}

fn cannot_check_logins(visit: &Visit<'_>, cause: Failure) -> Failure {
    if visit.host.alarms().iter().any(|(alarm, _)| *alarm == Alarm::NoQuorum) {
        return cause.reworded(
            "This node cannot check logins, because the cluster has no quorum. Start the members that are down.",
            "集群未达到法定人数，此节点无法校验登录。请启动已停止的成员。",
        );
    }
    cause.reworded(
        "This node cannot check logins now. It is still starting, or waits for a quorum, its database or the LDAP directory.",
        "此节点暂时无法校验登录：它仍在启动，或正在等待集群达到法定人数、数据库或 LDAP 目录响应。",
    )
}

/// The page of a node that has not read its users. An operator's address also gets the banners about members and alarms.
pub(crate) fn unavailable(visit: &Visit<'_>, cause: Failure) -> (Reply, Option<Failure>) {
    let banners = visit.request.is_operator.then(|| alarms::banners(visit));
    let page = Reply::Page("unavailable", context! { banners, fields => visit.to_repeat(&[]) });
    (page, Some(cannot_check_logins(visit, cause)))
}

/// The login form. It offers to set the first password while there is none.
pub(crate) async fn form(visit: &Visit<'_>) -> Reply {
    let is_first = match visit.host.auth() {
        Ok(auth) => auth.is_set_up().await.is_ok_and(|is_set_up| !is_set_up),
        Err(_) => false,
    };
    Reply::Page("login", context! { is_first, fields => visit.to_repeat(&[]), is_incomplete => visit.has_secret() })
}

/// A password to store. Where the form asks for it twice, both must be the same.
pub(super) fn new_password<'a>(visit: &Visit<'a>, name: &str) -> Result<&'a str, Failure> {
    let password = visit.raw(name);
    if password.trim().is_empty() || password.len() > PASSWORD_BYTES_MAX {
        return Err(Failure::invalid("A password must have 1 to 72 bytes.", "密码长度必须为 1 到 72 字节。"));
    }
    match visit.given(&format!("{name}_again")).is_none_or(|again| again == password) {
        true => Ok(password),
        false => Err(Failure::invalid("The two passwords differ.", "两次输入的密码不一致。")),
    }
}

/// Sets the password in the form, unless another one was set since the form was shown.
pub(super) async fn set_password(visit: &Visit<'_>, name: &str) -> Result<(), Failure> {
    let (auth, password) = (visit.host.auth()?, new_password(visit, "password")?);
    let version = auth.password_version(name).await?;
    if visit.given("base").is_some() && !basis::is_known(visit, &basis::fingerprint(&version)) {
        return Err(basis::changed_meanwhile(&version).about(visit.say("Password", "密码")));
    }
    Ok(auth.change_password(name, password, visit.asker()).await?)
}

/// The form for a user's own password.
pub(super) async fn password_form(visit: &Visit<'_>) -> Outcome {
    let Some(user) = &visit.user else { return Ok(form(visit).await) };
    let present = basis::fingerprint(&visit.host.auth()?.password_version(&user.name).await?);
    Ok(Reply::Page("password", context! { present }))
}

pub(super) async fn change_password(visit: &Visit<'_>) -> Outcome {
    let user = visit.user.as_ref().ok_or_else(|| Failure::new(403, "Log in first.", "请先登录。"))?;
    // On an open node, anybody can log in with the default password.
    if !visit.request.needs_login {
        visit.need_admin()?;
    }
    set_password(visit, &user.name).await?;
    done(visit, "saved")
}
