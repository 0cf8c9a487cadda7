//! `UserController`: logins and users (compat/spec/config-auth-console.md §5).

use std::sync::Arc;

use serde_json::{Value, json};
use tandem_auth::manage::Filter;
use tandem_auth::passwords::TOO_MANY_GUESSES;
use tandem_auth::resource::{self, Action};
use tandem_auth::{DEFAULT_USER, Denied};
use tandem_common::budget::Asker;
use tandem_http_server::response::Response;
use tandem_java as java;
use tandem_node::Node;

use crate::guard::{self, Resource};
use crate::request::{Params, Request};
use crate::response::ApiError;
use crate::rest_result;
use crate::routes::{Answer, Caller, Route};

const USERS: Resource = Resource::Named("console/users");

/// The endpoints, under both prefixes. Without logins, operators manage users from their addresses.
pub(crate) fn routes() -> Vec<Route> {
    macro_rules! both {
        ($($method:literal $path:literal $handler:ident),* $(,)?) => {
            [$(
                Route::local($method, concat!("/v1/auth/users", $path), $handler),
                Route::local($method, concat!("/v1/auth", $path), $handler),
            )*]
        };
    }
    [
        both!["POST" "/login" login, "POST" "/admin" admin].to_vec(),
        both!["POST" "" create, "DELETE" "" remove, "GET" "/search" search]
            .map(|route| route.meant_for(Caller::Operator).writes(USERS))
            .to_vec(),
        both!["GET" "" list].map(|route| route.meant_for(Caller::Operator).reads(USERS)).to_vec(),
        both!["PUT" "" change_password]
            .map(|route| route.meant_for(Caller::Operator).writes(Resource::Named(resource::PASSWORD)))
            .to_vec(),
    ]
    .concat()
}

/// Logins are answered without authentication as well, because some clients do not start when a login fails.
fn login<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    log_in(node, request, false)
}

/// A login. Later versions also tell the name of the user.
pub(crate) fn log_in<'a>(node: &'a Arc<Node>, request: &'a Request, is_name_told: bool) -> Answer<'a> {
    Box::pin(async move {
        request.params.spring_required("username")?;
        request.params.spring_required("password")?;
        // The console of 1.4 sends the name twice (alibaba/nacos#7750); the first one counts.
        let user = match guard::user_of_login(node, request).await {
            Ok(user) => user,
            Err(Denied::Failed(why)) if why == TOO_MANY_GUESSES => {
                return Ok(Response { status: 429, ..Response::text(why) });
            }
            Err(Denied::Failed(why)) => return Err(ApiError::internal(why)),
            Err(denied) => return Ok(Response { status: 403, ..Response::text(denied.to_string()) }),
        };
        let (token, valid_seconds) = node.auth()?.token(&user);
        let bearer = format!("Bearer {token}");
        let mut answer = json!({"accessToken": token, "tokenTtl": valid_seconds, "globalAdmin": user.is_admin()});
        if is_name_told {
            answer["username"] = user.name.into();
        }
        Ok(Response { headers: vec![("authorization", bearer)], ..Response::json::<ApiError>(&answer)? })
    })
}

/// Sets up the administrator with the password of a request, or with a random one. Returns name and password, or `None` if
/// that was done before.
pub(crate) async fn set_up_admin(node: &Node, request: &Request) -> Result<Option<Value>, ApiError> {
    let password = match request.params.get("password").filter(|password| !java::is_blank(password)) {
        Some(password) => password.to_owned(),
        None => tandem_auth::passwords::generate(),
    };
    let is_first = node.auth()?.set_up_admin(&password, asker(request), guard::speaks_as_member(node, request)).await?;
    Ok(is_first.then(|| json!({"username": DEFAULT_USER, "password": password})))
}

fn admin<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        match set_up_admin(node, request).await? {
            Some(admin) => Response::json(&admin),
            None => rest_result::failed(409, "have admin user cannot use it"),
        }
    })
}

/// The filter of a list. It counts only beside `search`, because the console of 1.4 adds its user's name to every request.
pub(super) fn filter(params: &Params) -> Option<Filter<'_>> {
    let [user, role] = ["username", "role"].map(|name| params.get(name).unwrap_or_default());
    params.get("search").map(|search| Filter { user, role, is_blur: search == "blur" })
}

pub(crate) fn asker(request: &Request) -> Asker {
    Asker { address: request.peer.ip(), is_member: false }
}

fn create<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let (name, password) = (request.params.spring_once("username")?, request.params.spring_required("password")?);
        node.auth()?.create_user(name, password, asker(request)).await?;
        rest_result::said("create user ok!")
    })
}

fn remove<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        node.auth()?.delete_user(request.params.spring_once("username")?).await?;
        rest_result::said("delete user ok!")
    })
}

fn change_password<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        replace_password(node, request).await?;
        rest_result::said("update user ok!")
    })
}

/// Users change their own password, administrators any. Official nodes answer 403 to others, and change it all the
/// same.
pub(crate) async fn replace_password(node: &Node, request: &Request) -> Result<(), ApiError> {
    let name = request.params.spring_once("username")?;
    let password = request.params.spring_required("newPassword")?;
    if request.user.as_ref().is_some_and(|user| !user.is_admin() && user.name != name) {
        return Err(tandem_auth::not_allowed(&format!("the password of {name}"), Action::Write).into());
    }
    Ok(node.auth()?.change_password(name, password, asker(request)).await?)
}

fn list<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let (page, size) = request.params.spring_page()?;
        Response::json(&node.auth()?.users(filter(&request.params).unwrap_or_default(), page, size).await?)
    })
}

fn search<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async { Response::json(&node.auth()?.users_like(request.params.spring_once("username")?).await?) })
}
