//! The content of a configuration, as clients read it.

use bytes::Bytes;
use http::Method;
use serde::Serialize;
use serde_json::value::RawValue;
use tandem_common::clock::{HTTP_DATE, format_utc};
use tandem_config::key::ConfigKey;
use tandem_config::labels::Labels;
use tandem_config::notices::Kind;
use tandem_config::releases::{Reader, Release};
use tandem_config::{Configs, Served, file_type};
use tandem_http_server::response::{JSON, Response};
use tandem_java as java;

use super::parameters::plain_tenant;
use crate::failure::{NOT_FOUND, Outcome};
use crate::render::{Api, Data, Dialect, Render, enveloped};
use crate::services::ConfigCall;

/// Headers that forbid proxies and clients to cache a response.
pub(super) fn not_cached() -> [(&'static str, String); 3] {
    [("Pragma", "no-cache"), ("Expires", "Thu, 01 Jan 1970 00:00:00 GMT"), ("Cache-Control", "no-cache,no-store")]
        .map(|(name, value)| (name, value.to_owned()))
}

/// The release of a configuration that one client gets, if there is any.
pub(crate) struct Content<'a> {
    served: Option<Served>,
    configs: &'a Configs,
    /// Whether the client has named a tag itself.
    names_tag: bool,
    /// Official nodes send chunks when the content comes right from their embedded database, and a file otherwise.
    is_chunked: bool,
}

pub(crate) async fn read(call: ConfigCall<'_>) -> Outcome<Content<'_>> {
    let key = if call.api.is_v1() {
        let [data_id, group, tenant] = call.names_in_v1()?;
        ConfigKey::new(data_id, group, plain_tenant(tenant))
    } else {
        call.config()?
    };
    let tag = call.tag()?;
    let address = call.request.client_address();
    let reader =
        Reader { address: &address, tag: java::trim(tag), preferred_tag: call.request.header("vipserver-tag") };
    let configs = call.services.configs()?;
    let served = configs.for_requester(call.request.requester()).read(&key, reader, &Labels::default()).await?;
    let is_chunked = call.services.settings().standalone && !configs.is_shared() && call.request.method != Method::HEAD;
    Ok(Content { served, configs, names_tag: !tag.is_empty(), is_chunked })
}

impl Render for Content<'_> {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        if dialect.api.is_v1() {
            return Ok(self.render_for_v1());
        }
        let Some(Served { file_type, version: Some((kind, release, content)) }) = self.served else {
            if dialect.api == Api::V2 {
                return Err(NOT_FOUND.with_status(404, "config data not exist"));
            }
            return enveloped(NOT_FOUND, ());
        };
        let quoted = self.configs.quoted(&release, &content);
        if dialect.api == Api::V2 {
            let mut headers = vec![("Config-Type", file_type.to_string()), ("Content-MD5", release.md5.to_string())];
            headers.extend((kind == Kind::Beta).then(|| ("isBeta", "true".to_owned())));
            headers.extend(data_key_header(&release));
            headers.extend(not_cached());
            return Ok(Response { content_type: Some(JSON.into()), headers, ..Data(&*quoted).render(dialect)? });
        }
        let response = QueryResponse {
            result_code: 200,
            error_code: 0,
            message: (),
            request_id: (),
            content: &quoted,
            encrypted_data_key: release.data_key.as_deref().or((kind == Kind::Formal).then_some("")),
            content_type: &file_type,
            md5: &release.md5,
            last_modified: release.modified_ms,
            tag: if let Kind::Tag(tag) = &kind { Some(tag) } else { None },
            beta: kind == Kind::Beta,
            success: true,
        };
        Data(response).render(dialect)
    }
}

impl Content<'_> {
    /// `/v1` sends the bare content, and all that clients are told about it in headers.
    fn render_for_v1(self) -> Response {
        let missing = || Response {
            status: 404,
            content_type: Some(JSON.into()),
            body: Bytes::from_static(b"config data not exist\n"),
            is_fixed: true,
            ..Response::default()
        };
        let Some(Served { file_type, version }) = self.served else { return missing() };
        let content_type = Some(format!("{};charset=UTF-8", file_type::media_type(&file_type)).into());
        let mut headers = vec![("Config-Type", file_type.to_string())];
        let Some((kind, release, body)) = version else { return Response { content_type, headers, ..missing() } };
        match kind {
            Kind::Beta => headers.push(("isBeta", "true".to_owned())),
            Kind::Tag(tag) if !self.names_tag => headers.push(("Vipserver-Tag", java::url_encode(&tag))),
            Kind::Tag(_) | Kind::Labels(_) | Kind::Formal => {}
        }
        headers.push(("Content-MD5", release.md5.to_string()));
        headers.extend(data_key_header(&release));
        headers.extend(not_cached());
        headers.push(("Last-Modified", format_utc(release.modified_ms, HTTP_DATE)));
        Response {
            status: 200,
            content_type,
            headers,
            body,
            chunked: self.is_chunked,
            is_fixed: true,
            ..Response::default()
        }
    }
}

fn data_key_header(release: &Release) -> Option<(&'static str, String)> {
    release.data_key.as_ref().map(|key| ("Encrypted-Data-Key", key.replace(['\r', '\n'], "")))
}

/// `/v3/client` sends the fields of the gRPC response.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct QueryResponse<'a> {
    result_code: u16,
    error_code: u16,
    message: (),
    request_id: (),
    content: &'a RawValue,
    encrypted_data_key: Option<&'a str>,
    content_type: &'a str,
    md5: &'a str,
    last_modified: i64,
    tag: Option<&'a str>,
    beta: bool,
    success: bool,
}
