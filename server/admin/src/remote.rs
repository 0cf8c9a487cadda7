//! Requests of the commands to a running node of Tandem or Nacos, with its credentials.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail, ensure};
use bytes::Bytes;
use http::{Method, Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use percent_encoding::percent_decode_str;
use tandem_common::key_files::KeyFile;
use tandem_common::limits::truncated;
use tandem_node::command_api::{IDENTITY, Identity, OWN_AGENT};
use tandem_settings::auth::PASSWORD;
use tokio::sync::Mutex;
use tokio::time::timeout;
use tokio_rustls::rustls::{ClientConfig, RootCertStore};
use url::{Url, form_urlencoded};

use super::{Environment, failure};

/// How long the node may send nothing.
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// Bytes of a response that are kept in memory, and that a message shows.
const ANSWER_BYTES_MAX: usize = 128 << 20;
const SHOWN_BYTES_MAX: usize = 300;
/// The paths for a login up to Nacos 2.x, and from 3.0 on.
const LOGINS: [&str; 2] = ["/v1/auth/login", "/v3/auth/user/login"];

/// The user of a node, and the words of the command line that name it.
pub(crate) struct Login {
    pub(crate) user: Option<String>,
    pub(crate) password: Option<String>,
    /// The flag for the user, and the variable for the password. Other users of a host can see a command line.
    pub(crate) names: [&'static str; 2],
}

impl Login {
    /// The user of the flag `--user`, with the password in `NACOS_PASSWORD`.
    pub(crate) fn of_flag(user: Option<String>, environment: &mut Environment) -> Self {
        let names = ["--user", "NACOS_PASSWORD"];
        Login { user, password: environment.remove(names[1]), names }
    }

    /// The login with the first password of the settings.
    pub(crate) fn of_password(user: &str, password: &str) -> Self {
        Login { user: Some(user.to_owned()), password: Some(password.to_owned()), names: ["the user", PASSWORD] }
    }
}

/// One request.
#[derive(Default)]
pub(crate) struct Call<'a> {
    pub(crate) method: Method,
    /// The path below the context path.
    pub(crate) path: &'a str,
    /// Sent as the query of a GET, and as a form otherwise.
    pub(crate) params: &'a [(&'a str, &'a str)],
    pub(crate) header: Option<(&'static str, &'a str)>,
}

/// A running node.
pub(crate) struct Remote {
    /// Its URL with the context path, and without credentials.
    pub(crate) base: String,
    context_path: String,
    client: Client<HttpsConnector<HttpConnector>, Full<Bytes>>,
    login: Login,
    token: Mutex<Option<String>>,
}

impl Remote {
    pub(crate) fn user(&self) -> Option<&str> {
        self.login.user.as_deref()
    }

    pub(crate) fn context_path(&self) -> &str {
        &self.context_path
    }

    /// The node at a URL. One without a path gets `context_path`. `issuers` is a file with the trusted certificates.
    pub(crate) fn new(url: &str, context_path: &str, mut login: Login, issuers: Option<&Path>) -> anyhow::Result<Self> {
        let url = Url::parse(url).ok().filter(|it| matches!(it.scheme(), "http" | "https") && it.query().is_none());
        let url = url.context("a node's URL must be like http://HOST:PORT or https://HOST:PORT/nacos")?;
        let decoded = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
        login.user = login.user.or(Some(decoded(url.username())).filter(|name| !name.is_empty()));
        login.password = url.password().map(decoded).or(login.password);
        let [flag, variable] = login.names;
        ensure!(
            login.user.is_none() || login.password.is_some(),
            "{flag} needs the password in the variable {variable}"
        );
        let path = if url.path() == "/" { context_path } else { url.path().trim_end_matches('/') };
        let roots = match issuers {
            None => RootCertStore { roots: webpki_roots::TLS_SERVER_ROOTS.into() },
            Some(path) => {
                let file = KeyFile { setting: "--cacert".to_owned(), path: path.to_owned(), password: String::new() };
                let mut roots = RootCertStore::empty();
                roots.add_parsable_certificates(file.certificates()?);
                roots
            }
        };
        let tls = ClientConfig::builder().with_root_certificates(roots).with_no_client_auth();
        let connector = HttpsConnectorBuilder::new().with_tls_config(tls).https_or_http().enable_http1().build();
        let client = Client::builder(TokioExecutor::new()).build(connector);
        Ok(Remote {
            base: format!("{}{path}", url.origin().ascii_serialization()),
            context_path: path.to_owned(),
            client,
            login,
            token: Mutex::default(),
        })
    }

    /// Sends a request, and returns the head of its response. A token that is rejected is renewed once.
    pub(crate) async fn begin(&self, call: &Call<'_>) -> anyhow::Result<Response<Incoming>> {
        let token = self.token(None).await?;
        let answer = self.send(call, token.as_deref()).await?;
        if answer.status() != StatusCode::FORBIDDEN || token.is_none() {
            return Ok(answer);
        }
        self.send(call, self.token(token.as_deref()).await?.as_deref()).await
    }

    /// Sends a request, and returns the status and the body.
    pub(crate) async fn ask(&self, call: &Call<'_>) -> anyhow::Result<(StatusCode, String)> {
        whole(self.begin(call).await?).await
    }

    /// As [`Remote::ask`], without a login.
    pub(crate) async fn ask_without_login(&self, call: &Call<'_>) -> anyhow::Result<(StatusCode, String)> {
        whole(self.send(call, None).await?).await
    }

    /// The identity of a Tandem node. `None` for any other server.
    pub(crate) async fn identity(&self) -> anyhow::Result<Option<Identity>> {
        let (_, body) = self.ask_without_login(&Call { path: IDENTITY, ..Call::default() }).await?;
        // The parser would also make an identity of an array.
        Ok(if body.starts_with('{') { serde_json::from_str(&body).ok() } else { None })
    }

    /// Describes the failure of a request that concerns no configuration. Only the explanation of a Tandem node is quoted.
    pub(crate) async fn explain(&self, status: StatusCode, body: &str) -> String {
        if status.is_success() || !matches!(self.identity().await, Ok(Some(_))) {
            return failure::describe(status, body);
        }
        let json: serde_json::Value = serde_json::from_str(body).unwrap_or_default();
        format!("{status}: {:?}", truncated(json["message"].as_str().unwrap_or(body), SHOWN_BYTES_MAX))
    }

    /// Logs in, unless no user is named or there is a token already.
    pub(crate) async fn log_in(&self) -> anyhow::Result<()> {
        self.token(None).await.map(drop)
    }

    /// The error for a status 403.
    pub(crate) fn forbidden(&self) -> anyhow::Error {
        let [flag, variable] = self.login.names;
        anyhow!("{} allows only operators to do this: specify an administrator with {flag} and {variable}", self.base)
    }

    /// The present token, or a new one if that is `rejected`.
    async fn token(&self, rejected: Option<&str>) -> anyhow::Result<Option<String>> {
        let Some((name, password)) = self.login.user.as_deref().zip(self.login.password.as_deref()) else {
            return Ok(None);
        };
        let mut token = self.token.lock().await;
        if token.is_some() && token.as_deref() != rejected {
            return Ok(token.clone());
        }
        let params = &[("username", name), ("password", password)];
        let mut refusal = None;
        for path in LOGINS {
            let login = Call { method: Method::POST, path, params, header: None };
            let (status, body) = self.ask_without_login(&login).await?;
            let answer: serde_json::Value = serde_json::from_str(&body).unwrap_or_default();
            if let Some(new) = answer["accessToken"].as_str() {
                return Ok(Some(token.insert(new.to_owned()).clone()));
            }
            if refusal.is_none() && !matches!(status, StatusCode::NOT_FOUND | StatusCode::GONE) {
                refusal = Some((status, body));
            }
        }
        let base = &self.base;
        let Some((status, body)) = refusal else {
            bail!("{base} has no login endpoint: check the context path in the URL")
        };
        // Some versions of Nacos report an unknown user with status 500.
        if matches!(status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) || is_about_user(&body) {
            let [flag, variable] = self.login.names;
            bail!("{base} refused the login ({status}): check {flag} and {variable}");
        }
        bail!("{base} cannot check a login now: it responded with {}", self.explain(status, &body).await)
    }

    async fn send(&self, call: &Call<'_>, token: Option<&str>) -> anyhow::Result<Response<Incoming>> {
        let params = form_urlencoded::Serializer::new(String::new()).extend_pairs(call.params).finish();
        let (query, form) = if call.method == Method::GET { (params, String::new()) } else { (String::new(), params) };
        let mut request = Request::builder()
            .method(&call.method)
            .uri(format!("{}{}?{query}", self.base, call.path).trim_end_matches('?'))
            .header("user-agent", OWN_AGENT)
            .header("content-type", "application/x-www-form-urlencoded;charset=UTF-8");
        let bearer = token.map(|token| format!("Bearer {token}"));
        for (name, value) in call.header.into_iter().chain(bearer.as_deref().map(|value| ("authorization", value))) {
            request = request.header(name, value);
        }
        let unreachable = || format!("no node responds at {}", self.base);
        let answer = timeout(SILENCE_MAX, self.client.request(request.body(form.into())?)).await;
        answer.with_context(unreachable)?.with_context(unreachable)
    }
}

/// The next piece of a body.
pub(crate) async fn piece(body: &mut Incoming) -> anyhow::Result<Option<Bytes>> {
    let frame = timeout(SILENCE_MAX, body.frame()).await.context("the node stopped sending")?;
    let frame = frame.transpose().context("the node aborted its response; see its log for the cause")?;
    Ok(frame.map(|frame| frame.into_data().unwrap_or_default()))
}

/// The status and the body of a response.
pub(crate) async fn whole(answer: Response<Incoming>) -> anyhow::Result<(StatusCode, String)> {
    let (status, mut body, mut bytes) = (answer.status(), answer.into_body(), Vec::new());
    while let Some(piece) = piece(&mut body).await? {
        bytes.extend_from_slice(&piece);
        ensure!(bytes.len() <= ANSWER_BYTES_MAX, "a response has more than {} MiB", ANSWER_BYTES_MAX >> 20);
    }
    Ok((status, String::from_utf8_lossy(&bytes).into_owned()))
}

/// Whether the response to a login says that the user does not exist.
fn is_about_user(body: &str) -> bool {
    let body = body.to_lowercase();
    body.contains("user") && body.contains("not found")
}
