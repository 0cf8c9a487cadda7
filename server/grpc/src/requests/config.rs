//! Configurations (compat/spec/grpc.md §6).

use std::sync::Arc;

use serde::Serialize;
use tandem_auth::User;
use tandem_auth::resource::{self, Action};
use tandem_common::clock::now_ms;
use tandem_common::tasks;
use tandem_config::key::ConfigKey;
use tandem_config::notices::Kind;
use tandem_config::polls::Protocol;
use tandem_config::probe::Probe;
use tandem_config::publish::Publication;
use tandem_config::releases::Reader;
use tandem_config::store::write::{Formal, Source, Special};
use tandem_config::{Configs, Served, file_type, labels, validate};
use tandem_java as java;
use tandem_java::jackson::bean;
use tandem_naming::json::JsonBuffer;
use tandem_naming::model::validate::illegal_characters;
use tandem_naming_service::rules::Rejection;
use tokio_util::task::AbortOnDropHandle;

use super::{
    BoundedList, ClientRequest, HandlerResult, INVALID_PARAM, RequestError, SERVER_ERROR, success, success_with,
};
use crate::client::Client;
use crate::outbox::PushSubject;

pub(super) const QUERY: &str = "ConfigQueryRequest";
pub(super) const PUBLISH: &str = "ConfigPublishRequest";
pub(super) const REMOVE: &str = "ConfigRemoveRequest";
pub(super) const LISTEN: &str = "ConfigBatchListenRequest";

/// The error code for a missing configuration.
const NOT_FOUND: u16 = 300;
/// Room for the fields of an answer besides the content, bytes.
const FIELD_BYTES: usize = 256;
/// The SDK that fails at a response with a tag, because it expects a boolean there.
const PYTHON: &str = "Nacos-Python";

#[derive(Debug, Default)]
pub(super) struct ConfigRequest {
    data_id: String,
    group: String,
    tenant: String,
    tag: String,
    content: Option<String>,
    cas_md5: String,
    additions: Option<PublishAdditions>,
}

bean!(ConfigRequest = ConfigRequest::default();
    "dataId" => data_id, "group" => group, "tenant" => tenant, "tag" => tag, "content" => content,
    "casMd5" => cas_md5, "additionMap" => additions);

/// What is published besides the content.
#[derive(Debug, Default)]
struct PublishAdditions {
    kind: Option<String>,
    tag: String,
    app_name: Option<String>,
    beta_ips: String,
    config_tags: Option<String>,
    desc: Option<String>,
    usage: Option<String>,
    effect: Option<String>,
    schema: Option<String>,
    data_key: Option<String>,
    gray_name: String,
    gray_rule: String,
}

bean!(PublishAdditions = PublishAdditions::default();
    "type" => kind, "tag" => tag, "appName" => app_name, "betaIps" => beta_ips, "config_tags" => config_tags,
    "desc" => desc, "use" => usage, "effect" => effect, "schema" => schema, "encryptedDataKey" => data_key,
    "grayName" => gray_name, "grayRuleExp" => gray_rule);

impl ConfigRequest {
    /// Clients from 3.0 on call the default namespace `public`.
    fn tenant(&self) -> &str {
        resource::namespace(java::trim(&self.tenant))
    }

    fn check_spelling(&self) -> Result<(), Rejection> {
        let misspelled = validate::misspelled(&self.data_id, &self.group, &self.tenant);
        misspelled.map_or(Ok(()), |parameter| Err(Rejection::Parameter(illegal_characters(parameter))))
    }

    fn key(&self) -> Result<ConfigKey, RequestError> {
        self.check_spelling()?;
        validate::tenant(&self.tenant)?;
        validate::names(&self.data_id, &self.group)?;
        Ok(ConfigKey::new(java::trim(&self.data_id), &self.group, self.tenant()))
    }
}

pub(super) fn configs(client: &Client) -> Result<&Arc<Configs>, RequestError> {
    if client.node.has_stale_configs() {
        return Err(RequestError::regular(SERVER_ERROR, "this node is behind the other members; use another node"));
    }
    let configs = client.node.configs.get().filter(|_| client.node.serves_configs());
    configs.ok_or_else(|| RequestError::regular(SERVER_ERROR, "this node serves no configurations"))
}

pub(super) fn source(request: &ClientRequest<'_>, user: Option<&User>) -> Source {
    Source { address: request.info.address.clone(), user: user.map(|it| it.name.clone()), now_ms: now_ms() }
}

/// `ConfigQueryRequest`.
pub(super) async fn query(request: ClientRequest<'_>) -> HandlerResult {
    let fields: ConfigRequest = request.fields()?;
    let user = request.user().await?;
    validate::tag(&fields.tag)?;
    let preferred_tag = request.headers.get(labels::TAG).map_or("", String::as_str);
    let reader = Reader { address: &request.info.address, tag: java::trim(&fields.tag), preferred_tag };
    let configs = configs(request.client)?;
    let key = fields.key()?;
    let served =
        configs.for_requester(request.requester(user.as_ref())).read(&key, reader, &request.info.labels).await?;
    let named = ConfigKey::new(&fields.data_id, &fields.group, &fields.tenant);
    if reader.tag.is_empty()
        && let Some(poll) = request.client.listener_poll_id(&named)
    {
        let version = served.as_ref().and_then(|served| served.version.as_ref());
        configs.polls.note_read(
            poll,
            &key,
            version.map(|(_, release, _)| Arc::clone(&release.md5)).unwrap_or_default(),
        );
    }
    let Some(Served { file_type, version: Some((kind, release, content)) }) = served else {
        return Err(RequestError::regular(NOT_FOUND, "config data not exist"));
    };
    let mut json = success();
    let quoted = configs.quoted(&release, &content);
    json.reserve(quoted.get().len() + FIELD_BYTES);
    json.raw(",\"content\":").raw(quoted.get()).fields(&ReleaseFields {
        encrypted_data_key: release.data_key.as_deref().or((kind == Kind::Formal).then_some("")),
        content_type: &file_type,
        md5: &release.md5,
        state: ReleaseState { last_modified: release.modified_ms, beta: kind == Kind::Beta },
        tag: match &kind {
            Kind::Tag(tag) if !request.info.version.starts_with(PYTHON) => Some(java::url_encode(tag)),
            _ => None,
        },
    });
    Ok(json)
}

/// The fields of a `ConfigQueryResponse` that follow the content.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ReleaseFields<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    encrypted_data_key: Option<&'a str>,
    content_type: &'a str,
    md5: &'a str,
    #[serde(flatten)]
    state: ReleaseState,
    #[serde(skip_serializing_if = "Option::is_none")]
    tag: Option<String>,
}

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ReleaseState {
    last_modified: i64,
    beta: bool,
}

/// `ConfigPublishRequest`. With `casMd5` only if the present content has this MD5.
pub(super) async fn publish(request: ClientRequest<'_>) -> HandlerResult {
    let fields: ConfigRequest = request.fields()?;
    let user = request.user().await?;
    fields.check_spelling()?;
    let additions = fields.additions.unwrap_or_default();
    if !java::is_blank(&additions.gray_name) || !java::is_blank(&additions.gray_rule) {
        return Err(RequestError::regular(
            INVALID_PARAM,
            "a gray release is not supported here: use /v3/admin/cs/config/gray",
        ));
    }
    let publication = Publication {
        tenant: resource::namespace(java::trim(&fields.tenant)).to_owned(),
        data_id: fields.data_id,
        group: fields.group,
        tag: additions.tag,
        beta_ips: additions.beta_ips,
        replaces: Some(fields.cas_md5).filter(|md5| !java::is_blank(md5)),
        formal: Formal {
            content: fields.content.unwrap_or_default().into(),
            app_name: additions.app_name,
            config_tags: additions.config_tags,
            desc: additions.desc,
            usage: additions.usage,
            effect: additions.effect,
            // Some SDKs send an empty type when the application names none.
            file_type: additions.kind.as_deref().filter(|kind| !kind.is_empty()).map(file_type::published),
            schema: additions.schema,
            data_key: additions.data_key.filter(|key| !java::is_blank(key)),
        },
    };
    publication.check().map_err(|error| RequestError::regular(INVALID_PARAM, error.to_string()))?;
    configs(request.client)?
        .for_requester(request.requester(user.as_ref()))
        .publish(&publication, &source(&request, user.as_ref()))
        .await?;
    Ok(success())
}

/// `ConfigRemoveRequest`.
pub(super) async fn remove(request: ClientRequest<'_>) -> HandlerResult {
    let fields: ConfigRequest = request.fields()?;
    let user = request.user().await?;
    validate::tag(&fields.tag)?;
    if !java::is_blank(&fields.cas_md5) {
        return Err(RequestError::regular(INVALID_PARAM, validate::NO_CONDITIONAL_DELETION));
    }
    let (key, configs) = (fields.key()?, configs(request.client)?.for_requester(request.requester(user.as_ref())));
    match java::trim(&fields.tag) {
        "" => configs.remove(&key, &source(&request, user.as_ref())).await?,
        tag => configs.remove_special(&key, &Special::Tag(tag.to_owned())).await?,
    }
    Ok(success())
}

#[derive(Debug, Default)]
pub(super) struct ListenRequest {
    is_listen: bool,
    contexts: BoundedList<ListenContext>,
}

bean!(ListenRequest = ListenRequest { is_listen: true, ..ListenRequest::default() };
    "listen" => is_listen, "configListenContexts" => contexts);

/// A configuration, and the MD5 of what the client has of it.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct ListenContext {
    group: String,
    data_id: String,
    tenant: String,
    #[serde(skip)]
    md5: String,
}

bean!(ListenContext = ListenContext::default();
    "dataId" => data_id, "group" => group, "tenant" => tenant, "md5" => md5);

impl ListenContext {
    /// The configuration as the client names it, which is how it is told.
    fn named(&self) -> ConfigKey {
        ConfigKey::new(&self.data_id, &self.group, &self.tenant)
    }
}

/// `ConfigBatchListenRequest`: listens to configurations until further notice, and answers those that the client has in
/// another version.
pub(super) async fn listen(request: ClientRequest<'_>) -> HandlerResult {
    let fields: ListenRequest = request.fields()?;
    let user = request.user().await?;
    let (configs, client) = (configs(request.client)?, request.client);
    let labels = request.info.labels.with_tag(request.headers.get(labels::TAG).map_or("", String::as_str));
    let mut changed = Vec::new();
    for context in fields.contexts.0 {
        let named = context.named();
        if !fields.is_listen {
            client.ignore(&named);
            continue;
        }
        let tenant = resource::namespace(java::trim(&context.tenant));
        let key = ConfigKey::new(&context.data_id, &context.group, tenant);
        configs.for_requester(request.requester(user.as_ref())).check(&key, Action::Read)?;
        let probe = Probe::from([(key, context.md5.as_str().into())]);
        // The wait begins before the sums are compared, so that no change falls between the two.
        let address = request.info.address.clone();
        let Some(waiting) = configs.polls.wait(Protocol::Grpc, &probe, &address, &labels, client.asker) else {
            return Err(RequestError::regular(SERVER_ERROR, "too many listeners are waiting"));
        };
        if !configs.outdated(&probe, &address, &labels).is_empty() {
            changed.push(context);
        }
        let poll = waiting.id();
        let listener = tasks::spawn({
            let (listener, named) = (Arc::downgrade(client), named.clone());
            let labels = labels.clone();
            async move {
                let mut waiting = waiting;
                loop {
                    waiting.changed().await;
                    let Some(client) = listener.upgrade() else { return };
                    // Waits again before the client is told, for the same reason.
                    let waits_again = waiting.renew(&probe, &address, &labels, client.asker);
                    tell(&client, &named, false);
                    if !waits_again {
                        return;
                    }
                }
            }
        });
        client.listen(named, poll, AbortOnDropHandle::new(listener));
    }
    Ok(success_with(&ListenResponse { changed_configs: &changed }))
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ListenResponse<'a, T> {
    changed_configs: &'a [T],
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ChangeNotification<'a> {
    data_id: &'a str,
    group: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    tenant: &'a str,
    module: &'a str,
}

/// Tells a client that a configuration has changed. The client reads it then.
pub(super) fn tell(client: &Client, named: &ConfigKey, is_repeated: bool) {
    let [data_id, group, tenant] = &named.parts();
    let mut fields = JsonBuffer::new();
    fields.fields(&ChangeNotification { data_id, group, tenant, module: "config" });
    let subject = PushSubject::Config(named.clone());
    client.outbox.ask(subject, "ConfigChangeNotifyRequest", &fields.into_bytes(), is_repeated);
}
