//! Fetches the backup of a running node.

use std::io::Write;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Incoming;
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use tandem_common::limits::truncated;
use tokio::time::timeout;

use crate::http::operators::backup::PATH;

/// How long the node may send nothing.
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// Bytes of an answer other than the backup that are read, and that are shown.
const ANSWER_BYTES_MAX: usize = 64 * 1024;
const SHOWN_BYTES_MAX: usize = 300;

/// Writes the backup of the node at `base`, a URL with its context path. `login` is a name and a password.
pub(super) async fn download(base: &str, login: Option<(&str, &str)>, out: &mut dyn Write) -> anyhow::Result<()> {
    let mut request = Request::get(format!("{base}{PATH}"));
    if let Some((name, password)) = login {
        request = request.header("authorization", format!("Bearer {}", token(base, name, password).await?));
    }
    let answer = call(request.body(Full::default())?).await?;
    match answer.status() {
        StatusCode::OK => {}
        StatusCode::FORBIDDEN => {
            bail!("the node gives its backup to operators only: name an administrator with --user and NACOS_PASSWORD")
        }
        StatusCode::NOT_FOUND => bail!(
            "it is no Tandem node with backups, or has another context path; stop an older one, and back up its folder"
        ),
        status => bail!("the node answers {status}: {:?}", truncated(&text(answer).await?, SHOWN_BYTES_MAX)),
    }
    let mut body = answer.into_body();
    while let Some(frame) = timeout(SILENCE_MAX, body.frame()).await.context("the node stopped sending")? {
        let frame = frame.context("the node broke the backup off, and its log says why")?;
        out.write_all(frame.data_ref().map_or(&[], |data| data))?;
    }
    Ok(out.flush()?)
}

async fn token(base: &str, name: &str, password: &str) -> anyhow::Result<String> {
    let [name, password] = [name, password].map(|text| utf8_percent_encode(text, NON_ALPHANUMERIC));
    let request =
        Request::post(format!("{base}/v1/auth/login")).header("content-type", "application/x-www-form-urlencoded");
    let answer = call(request.body(format!("username={name}&password={password}").into())?).await?;
    ensure!(
        answer.status() == StatusCode::OK,
        "the login is refused ({}): check --user and NACOS_PASSWORD",
        answer.status()
    );
    let answer: serde_json::Value = serde_json::from_str(&text(answer).await?).unwrap_or_default();
    answer["accessToken"].as_str().map(str::to_owned).context("the login gives no token")
}

async fn call(request: Request<Full<Bytes>>) -> anyhow::Result<Response<Incoming>> {
    let answer = Client::builder(TokioExecutor::new()).build_http().request(request);
    let unreachable = "no node answers there; name it with --from URL, or its folder with --home DIR";
    timeout(SILENCE_MAX, answer).await.context(unreachable)?.context(unreachable)
}

async fn text(answer: Response<Incoming>) -> anyhow::Result<String> {
    let body = timeout(SILENCE_MAX, Limited::new(answer.into_body(), ANSWER_BYTES_MAX).collect()).await?;
    Ok(String::from_utf8_lossy(&body.map_err(anyhow::Error::from_boxed)?.to_bytes()).into_owned())
}
