//! The stages of a request:
//! 1. requests that a page of another origin sends are rejected
//! 2. the user is known by the session cookie, which holds a token of the API. The API itself ignores that cookie
//! 3. without a required login, the login form is shown. It repeats the request, so an expired session loses no input
//!    but passwords and files, for which the page asks again. A node that cannot check logins says so instead
//! 4. the page is shown, or its action runs once. A rejected action shows the page again, with the input and the reason

use futures::future::BoxFuture;
use minijinja::{Value, context};
use tandem_auth::resource::{self, Action};

use crate::exchange::{Request, Response};
use crate::failure::Failure;
use crate::host::Host;
use crate::pages::{self, Reply, namespaces, session};
use crate::visit::{self, Visit, encode};
use crate::{HOME, alarms, assets, cookies, once, render};

const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      form-action 'self'; base-uri 'self'; frame-ancestors 'none'";
/// The choices of a visitor, each kept in a cookie for a year.
const PREFERENCES: [(&str, &[&str]); 2] = [("lang", &["en", "zh"]), ("theme", &["light", "dark", "auto"])];
/// Maximum characters of a field that a page shows again. The editor keeps its content itself.
const FIELD_CHARS_MAX: usize = 2_000;
const YEAR_S: i64 = 365 * 24 * 60 * 60;

/// Serves a request. Returns `None` when the host was told to respond with a download.
pub fn serve<'a>(host: &'a dyn Host, request: &'a Request<'a>) -> BoxFuture<'a, Option<Response>> {
    Box::pin(async move {
        if let Some(asset) = assets::find(request.path) {
            return Some(asset);
        }
        let mut visit = Visit { host, request, user: None, is_chinese: false };
        let wanted = preference(&visit, PREFERENCES[0]).unwrap_or((request.header)("accept-language"));
        visit.is_chinese = wanted.starts_with("zh");
        let mut headers = vec![
            ("cache-control", "no-store".to_owned()),
            ("content-security-policy", POLICY.to_owned()),
            ("referrer-policy", "same-origin".to_owned()),
            ("x-content-type-options", "nosniff".to_owned()),
        ];
        if is_cross_origin(request.is_post, request.header) {
            let body = visit.say(
                "Rejected: a page of another site sent this request. A proxy must forward the Host header with its \
                 port. For nginx, use proxy_set_header Host $http_host.",
                "已拒绝：请求来自其他站点。代理必须转发带端口的 Host 请求头，nginx 的写法是 proxy_set_header Host $http_host。",
            );
            return Some(Response {
                status: 403,
                content_type: "text/plain;charset=UTF-8",
                headers,
                body: body.into(),
            });
        }
        let (reply, failure) = respond(&mut visit, &mut headers).await;
        for (name, values) in PREFERENCES {
            let chosen = visit.given(name).filter(|value| values.contains(value));
            headers.extend(chosen.map(|value| cookies::set(request, &format!("tandem_{name}"), value, YEAR_S)));
        }
        let (status, body) = match reply {
            Reply::Download => return None,
            Reply::Go(url) => {
                headers.push(("location", format!("{}{HOME}{url}", request.context_path)));
                (303, String::new())
            }
            Reply::Page(template, page) | Reply::Report(template, page) => {
                let status = failure.as_ref().map_or(200, |failure| failure.status);
                match render::page(template, visit.is_chinese, frame(&visit, template, failure).await, page) {
                    Ok(body) => (status, body),
                    Err(error) => {
                        tracing::error!(template, %error, "a console page could not be rendered");
                        (
                            500,
                            visit
                                .say(
                                    "This page could not be rendered. See the log of the node for the cause.",
                                    "页面无法渲染，原因见节点日志。",
                                )
                                .to_owned(),
                        )
                    }
                }
            }
        };
        Some(Response { status, content_type: "text/html;charset=UTF-8", headers, body })
    })
}

/// Whether a page of another origin sent the request. Browsers send `Sec-Fetch-Site` over TLS and to localhost, and
/// `Origin` with every POST and every script's request to another origin. Links from elsewhere carry no `Origin`.
pub fn is_cross_origin<'a>(is_more_than_link: bool, header: &dyn Fn(&str) -> &'a str) -> bool {
    let origin = header("origin");
    match header("sec-fetch-site") {
        "same-origin" | "none" => false,
        // The scheme does not count, because a proxy may end TLS.
        "" => !origin.is_empty() && origin.split_once("://").map(|(_, host)| host) != Some(header("host")),
        _ => is_more_than_link || !origin.is_empty(),
    }
}

fn preference<'a>(visit: &Visit<'a>, (name, values): (&str, &[&str])) -> Option<&'a str> {
    let stored = cookies::values(visit.request, &format!("tandem_{name}"));
    visit.given(name).into_iter().chain(stored).find(|it| values.contains(it))
}

async fn respond(visit: &mut Visit<'_>, headers: &mut Vec<(&'static str, String)>) -> (Reply, Option<Failure>) {
    let request = visit.request;
    // First, so that the browser forgets its login even while the database does not respond.
    if request.is_post && request.path == pages::LOGIN && visit.raw("do") == "logout" {
        session::log_out(visit).await;
        headers.push(cookies::set(request, cookies::SESSION, "", 0));
        return (Reply::Go(String::new()), None);
    }
    if request.needs_login
        && let Err(cause) = visit.host.auth()
    {
        return session::unavailable(visit, cause);
    }
    match session::identify(visit).await {
        Ok(None) => {}
        Ok(Some((token, seconds))) => {
            headers.push(cookies::set(request, cookies::SESSION, &token, seconds));
            if visit.given("do").is_none() {
                return (Reply::Go(visit.view().trim_end_matches(['?', '&']).to_owned()), None);
            }
        }
        Err(failure) => return (session::form(visit).await, Some(failure)),
    }
    if visit.user.is_none() && (request.needs_login || request.path == pages::LOGIN) {
        let is_entrance = !request.is_post && [HOME, pages::LOGIN].contains(&request.path);
        let failure = Failure::new(403, "Log in to continue.", "请登录后继续。");
        return (session::form(visit).await, (!is_entrance).then_some(failure));
    }
    let mut failure = None;
    if request.is_post && visit.given(visit::INCOMPLETE).is_some() {
        failure = Some(Failure::invalid(
            "Nothing was saved yet. A password or a file is not kept during a login, so enter it again.",
            "尚未保存。登录过程无法保留密码或文件，请重新输入或选择。",
        ));
    } else if request.is_post {
        match once::act(visit).await {
            Ok(reply) => {
                let renewed = session::after_own_password(visit).await;
                headers
                    .extend(renewed.map(|(token, seconds)| cookies::set(request, cookies::SESSION, &token, seconds)));
                return (reply, None);
            }
            Err(rejected) => failure = Some(rejected),
        }
    }
    // The form is gone with the thing that it edits, so this page hands the input back.
    let error_page = || Reply::Page("error", context! { fields => visit.to_repeat(&[]) });
    match pages::show(visit).await {
        Ok(Reply::Go(_)) if failure.is_some() => (error_page(), failure),
        Ok(reply) => (reply, failure),
        Err(error) => (error_page(), failure.or(Some(error))),
    }
}

/// What every page shows around its content.
async fn frame(visit: &Visit<'_>, template: &str, failure: Option<Failure>) -> Value {
    let request = visit.request;
    let is_inside = visit.user.is_some() || !request.needs_login;
    let typed = request.params.iter().filter(|(name, _)| !name.contains("password"));
    let namespaces =
        if is_inside && template != "alarms" { namespaces::choices(visit).await } else { Value::UNDEFINED };
    // Alarms name paths, members and configurations of any namespace.
    let sees_cluster = is_inside && visit.may(resource::ADMIN, Action::Read);
    // Back and reload must not repeat an action, its notice, or a choice of theme or language.
    let is_passing =
        request.is_post || ["done", "failed", "lang", "theme"].iter().any(|name| visit.given(name).is_some());
    context! {
        template, is_inside, namespaces, sees_cluster, is_passing,
        base => [request.context_path, HOME].concat(),
        assets => assets::version(),
        theme => preference(visit, PREFERENCES[1]).unwrap_or("auto"),
        here => visit.url_without(&[]),
        view => visit.view(),
        once => once::parameter(),
        ns => visit.namespace(),
        in_ns => format!("ns={}", encode(visit.namespace())),
        form => typed.map(|(name, value)| (*name, Value::from(render::shortened(value, FIELD_CHARS_MAX)))).collect::<std::collections::BTreeMap<_, _>>(),
        is_post => request.is_post,
        is_chinese => visit.is_chinese,
        error => failure.as_ref().map(|failure| failure.shown(visit.is_chinese)),
        conflict => failure.and_then(|failure| failure.conflict),
        user => visit.user.as_ref().map(|user| user.name.as_str()),
        has_default_password => visit.user.as_ref().is_some_and(|user| user.has_default_password()),
        is_open => !request.needs_login,
        is_open_to_clients => !request.clients_need_login,
        has_ai => visit.host.ai_state().is_ok(),
        is_admin => visit.is_admin(),
        allowances => sees_cluster.then(|| visit.host.allowances().join(",")),
        alarms => sees_cluster.then(|| alarms::banners(visit)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_links_may_come_from_another_origin() {
        for (is_post, site, origin, expected) in [
            (true, "same-origin", "https://proxy", false),
            (true, "", "https://node:8848", false),
            (true, "", "", false),
            (false, "cross-site", "", false),
            (true, "same-site", "http://node:80", true),
            (true, "cross-site", "", true),
            (true, "", "null", true),
            (true, "", "http://node:8848.example", true),
            (false, "", "http://node:80", true),
            (false, "same-site", "http://node:80", true),
        ] {
            let header = |name: &str| match name {
                "origin" => origin,
                "host" => "node:8848",
                _ => site,
            };
            assert_eq!(is_cross_origin(is_post, &header), expected, "{is_post} {site} {origin}");
        }
    }
}
