//! Logins and users (compat/spec/config-auth-console.md §5).

use std::sync::Arc;

use serde_json::json;
use tandem_auth::manage::NameFilter;
use tandem_auth::passwords;
use tandem_auth::resource::Action;
use tandem_auth::{DEFAULT_USER, Denied};
use tandem_common::budget::Asker;
use tandem_common::compat::Behaviour;
use tandem_http_server::response::Response;
use tandem_java as java;

use crate::api_error::ApiError;
use crate::failure::{Code, Failure, Outcome};
use crate::render::{Api, Data, Dialect, Render, Wrapped, enveloped, rest_result};
use crate::services::{AccountCall, NamingCall};

/// A change to users, roles or permissions has succeeded, in the official words.
pub(crate) struct Confirmation(pub(super) String);

impl Render for Confirmation {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        // Nacos 1.4 sends the words as the message, and later versions as the data.
        if dialect.api == Api::Nacos14 { rest_result(200, &self.0, ()) } else { Wrapped(self.0).render(dialect) }
    }
}

impl<'a> AccountCall<'a> {
    /// The name of the user that the request is about.
    pub(super) fn user_name(self) -> Outcome<&'a str> {
        if self.api.is_v1() { Ok(self.params().spring_once("username")?) } else { self.field("username", "String") }
    }

    /// A required password. Blanks are a part of it.
    fn password(self, name: &str) -> Outcome<&'a str> {
        self.text_field(name)?;
        Ok(self.params().spring_required(name)?)
    }

    /// The filter of a list. In `/v1` it counts only together with `search`, because the console of 1.4 adds the name of its user to
    /// every request.
    pub(super) fn filter(self) -> Option<NameFilter<'a>> {
        if !self.api.is_v1() {
            return Some(NameFilter {
                user: self.text("username"),
                role: self.text("role"),
                is_blur: self.text("search") == "blur",
            });
        }
        let [user, role] = ["username", "role"].map(|name| self.params().get(name).unwrap_or_default());
        self.params().get("search").map(|search| NameFilter { user, role, is_blur: search == "blur" })
    }

    fn asker(self) -> Asker {
        Asker { address: self.request.peer.ip(), is_member: false }
    }
}

/// The result of a login. It has no envelope in any API.
pub(crate) enum Login {
    Granted { name: String, token: String, valid_seconds: i64, is_admin: bool },
    Refused { status: u16, why: String },
}

impl Render for Login {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        match self {
            Login::Refused { status, why } => Ok(Response { status, ..Response::text(why) }),
            Login::Granted { name, token, valid_seconds, is_admin } => {
                let mut body = json!({"accessToken": token, "tokenTtl": valid_seconds, "globalAdmin": is_admin});
                if dialect.api != Api::Nacos14 {
                    body["username"] = name.into();
                }
                let headers = vec![("authorization", format!("Bearer {token}"))];
                Ok(Response { headers, ..Response::json::<Failure>(&body)? })
            }
        }
    }
}

/// A node without authentication grants logins as well, because some clients do not start when a login fails.
pub(crate) async fn log_in(call: AccountCall<'_>) -> Outcome<Login> {
    // The console of 1.4 sends the name twice (alibaba/nacos#7750). The first one counts.
    for name in ["username", "password"] {
        call.params().spring_required(name).map_err(Failure::Unwrapped)?;
    }
    let user = match call.services.user_of_login(call.request).await {
        Ok(user) => user,
        Err(denied @ Denied::TooManyAttempts) => return Ok(Login::Refused { status: 429, why: denied.to_string() }),
        Err(Denied::Failed(why)) => return Err(Failure::Unwrapped(ApiError::internal(why))),
        Err(denied) => return Ok(Login::Refused { status: 403, why: denied.to_string() }),
    };
    let (token, valid_seconds) = call.services.auth()?.token(&user);
    Ok(Login::Granted { is_admin: user.is_admin(), name: user.name, token, valid_seconds })
}

/// The first password of the administrator. `None` if it was set before.
pub(crate) struct FirstPassword(Option<String>);

impl Render for FirstPassword {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        match self.0 {
            Some(password) => Data(json!({"username": DEFAULT_USER, "password": password})).render(dialect),
            None if dialect.api.is_v1() => rest_result(409, "have admin user cannot use it", ()),
            None => enveloped(Code(409, "have admin user cannot use it."), ()),
        }
    }
}

/// Sets up the administrator with the password of the request, or with a random one.
pub(crate) async fn set_up_admin(call: AccountCall<'_>) -> Outcome<FirstPassword> {
    let given = call.params().get("password").filter(|password| !java::is_blank(password));
    let password = given.map_or_else(passwords::generate, str::to_owned);
    let is_of_operator = call.services.is_of_operator(call.request);
    let is_first = call.services.auth()?.set_up_admin(&password, call.asker(), is_of_operator).await?;
    Ok(FirstPassword(is_first.then_some(password)))
}

pub(crate) async fn create(call: AccountCall<'_>) -> Outcome<Confirmation> {
    let name = call.user_name()?;
    let password = call.password("password")?;
    call.services.auth()?.create_user(name, password, call.asker()).await?;
    Ok(Confirmation("create user ok!".to_owned()))
}

pub(crate) async fn remove(call: AccountCall<'_>) -> Outcome<Confirmation> {
    call.services.auth()?.delete_user(call.user_name()?).await?;
    Ok(Confirmation("delete user ok!".to_owned()))
}

/// Users change their own password, and administrators any. Official nodes respond with 403 to others, and change it all the same.
pub(crate) async fn change_password(call: AccountCall<'_>) -> Outcome<Confirmation> {
    call.user_name()?;
    let name = call.params().spring_once("username")?;
    let password = call.password("newPassword")?;
    if call.request.user.as_ref().is_some_and(|user| !user.is_admin() && user.name != name) {
        return Err(tandem_auth::not_allowed(&format!("the password of {name}"), Action::Write).into());
    }
    call.services.auth()?.change_password(name, password, call.asker()).await?;
    Ok(Confirmation("update user ok!".to_owned()))
}

/// What later versions of Nacos demand of a request for a list by `/v1`.
pub(crate) fn check_search_parameter(call: NamingCall<'_>) -> Result<(), ApiError> {
    if call.has(Behaviour::MoreRequiredParameters) && !matches!(call.params().get("search"), Some("accurate" | "blur"))
    {
        return Err(ApiError::internal(r#"Parameter conditions "search=accurate" OR "search=blur" not met"#));
    }
    Ok(())
}

pub(crate) async fn list(call: AccountCall<'_>) -> Outcome<impl Render> {
    let (page, size) = call.page()?;
    Ok(Data(call.services.auth()?.users(call.filter().unwrap_or_default(), page, size).await?))
}

/// The names of the users that contain a text.
pub(crate) async fn search(call: AccountCall<'_>) -> Outcome<Data<Vec<Arc<str>>>> {
    let text = if call.api.is_v1() { call.user_name()? } else { call.argument("username", "String")? };
    Ok(Data(call.services.auth()?.users_like(text).await?))
}
