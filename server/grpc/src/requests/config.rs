//! The handlers that read, publish, remove and listen to configurations (compat/spec/grpc.md §6).
//!
//! Clients from 3.0 on call the default namespace `public`, and earlier ones leave it empty. The node stores one spelling, but
//! notifies a listener with the spelling that the client has used.

use std::sync::{Arc, Weak};

use serde::Serialize;
use tandem_auth::User;
use tandem_auth::resource::{self, Action};
use tandem_common::clock::now_ms;
use tandem_common::tasks;
use tandem_config::key::ConfigKey;
use tandem_config::labels::Labels;
use tandem_config::notices::Kind;
use tandem_config::polls::{Protocol, Waiting};
use tandem_config::probe::Probe;
use tandem_config::publish::Publication;
use tandem_config::releases::Reader;
use tandem_config::store::write::{Formal, Source, Special};
use tandem_config::{Configs, Served, file_type, labels, validate};
use tandem_java as java;
use tandem_java::jackson::bean;
use tandem_naming::model::validate::illegal_characters;
use tandem_naming_service::rules::Rejection;
use tokio_util::task::AbortOnDropHandle;

use super::{
    BoundedList, ClientRequest, HandlerResult, INVALID_PARAM, RequestError, SERVER_ERROR, success, success_with,
};
use crate::client::Client;
use crate::outbox::{Delivery, PushSubject};

pub(super) const QUERY: &str = "ConfigQueryRequest";
pub(super) const PUBLISH: &str = "ConfigPublishRequest";
pub(super) const REMOVE: &str = "ConfigRemoveRequest";
pub(super) const LISTEN: &str = "ConfigBatchListenRequest";

/// The error code for a missing configuration.
const NOT_FOUND: u16 = 300;
/// The bytes to reserve for the fields of a response besides the content.
const FIELD_BYTES: usize = 256;
/// The beginning of the version of the Python SDK. It expects a boolean in the field `tag`, and fails on a text.
const PYTHON_SDK: &str = "Nacos-Python";

/// The fields of the requests that query, publish or remove one configuration.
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

/// The attributes that a publication has besides its content.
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
    /// Returns the namespace as the node stores it.
    fn tenant(&self) -> &str {
        resource::namespace(java::trim(&self.tenant))
    }

    fn check_characters(&self) -> Result<(), Rejection> {
        match validate::misspelled(&self.data_id, &self.group, &self.tenant) {
            Some(parameter) => Err(Rejection::Parameter(illegal_characters(parameter))),
            None => Ok(()),
        }
    }

    fn key(&self) -> Result<ConfigKey, RequestError> {
        self.check_characters()?;
        validate::tenant(&self.tenant)?;
        validate::names(&self.data_id, &self.group)?;
        Ok(ConfigKey::new(java::trim(&self.data_id), &self.group, self.tenant()))
    }
}

/// Returns the configuration service, unless this node cannot serve current configurations.
pub(super) fn configs(client: &Client) -> Result<&Arc<Configs>, RequestError> {
    if client.node.has_stale_configs() {
        return Err(RequestError::in_regular_response(
            SERVER_ERROR,
            "this node is behind the other members; use another node",
        ));
    }
    match client.node.configs.get() {
        Some(configs) if client.node.serves_configs() => Ok(configs),
        _ => Err(RequestError::in_regular_response(SERVER_ERROR, "this node serves no configurations")),
    }
}

/// Returns the author and the time of a write, for the history.
pub(super) fn source(request: &ClientRequest<'_>, user: Option<&User>) -> Source {
    Source { address: request.info.address.clone(), user: user.map(|it| it.name.clone()), now_ms: now_ms() }
}

/// Handles a `ConfigQueryRequest`.
pub(super) async fn query(request: ClientRequest<'_>) -> HandlerResult {
    let fields: ConfigRequest = request.fields()?;
    let user = request.user().await?;
    validate::tag(&fields.tag)?;
    let preferred_tag = request.header(labels::TAG).unwrap_or_default();
    let reader = Reader { address: &request.info.address, tag: java::trim(&fields.tag), preferred_tag };
    let configs = configs(request.client)?;
    let key = fields.key()?;
    let served =
        configs.for_requester(request.requester(user.as_ref())).read(&key, reader, &request.info.labels).await?;
    // The node records which content a listener has read, so that operators can see whether it is current.
    let client_key = ConfigKey::new(&fields.data_id, &fields.group, &fields.tenant);
    if reader.tag.is_empty()
        && let Some(poll) = request.client.listener_poll_id(&client_key)
    {
        let version = served.as_ref().and_then(|served| served.version.as_ref());
        configs.polls.note_read(
            poll,
            &key,
            version.map(|(_, release, _)| Arc::clone(&release.md5)).unwrap_or_default(),
        );
    }
    let Some(Served { file_type, version: Some((kind, release, content)) }) = served else {
        return Err(RequestError::in_regular_response(NOT_FOUND, "config data not exist"));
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
            Kind::Tag(tag) if !request.info.version.starts_with(PYTHON_SDK) => Some(java::url_encode(tag)),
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

/// The fields that every `ConfigQueryResponse` has, even one with an error.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ReleaseState {
    last_modified: i64,
    beta: bool,
}

/// Handles a `ConfigPublishRequest`. With `casMd5`, it publishes only if the present content has that MD5.
pub(super) async fn publish(request: ClientRequest<'_>) -> HandlerResult {
    let fields: ConfigRequest = request.fields()?;
    let user = request.user().await?;
    fields.check_characters()?;
    let additions = fields.additions.unwrap_or_default();
    if !java::is_blank(&additions.gray_name) || !java::is_blank(&additions.gray_rule) {
        return Err(RequestError::in_regular_response(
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
    publication.check().map_err(|error| RequestError::in_regular_response(INVALID_PARAM, error.to_string()))?;
    configs(request.client)?
        .for_requester(request.requester(user.as_ref()))
        .publish(&publication, &source(&request, user.as_ref()))
        .await?;
    Ok(success())
}

/// Handles a `ConfigRemoveRequest`.
pub(super) async fn remove(request: ClientRequest<'_>) -> HandlerResult {
    let fields: ConfigRequest = request.fields()?;
    let user = request.user().await?;
    validate::tag(&fields.tag)?;
    if !java::is_blank(&fields.cas_md5) {
        return Err(RequestError::in_regular_response(INVALID_PARAM, validate::NO_CONDITIONAL_DELETION));
    }
    let key = fields.key()?;
    let configs = configs(request.client)?.for_requester(request.requester(user.as_ref()));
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

/// A configuration that a client listens to, and the MD5 of the content that the client has.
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
    /// Returns the key in the client's own spelling.
    fn client_key(&self) -> ConfigKey {
        ConfigKey::new(&self.data_id, &self.group, &self.tenant)
    }
}

/// Handles a `ConfigBatchListenRequest`, which adds or removes listeners. The response lists the configurations for which the
/// client has an outdated content.
pub(super) async fn listen(request: ClientRequest<'_>) -> HandlerResult {
    let fields: ListenRequest = request.fields()?;
    let user = request.user().await?;
    let client = request.client;
    let configs = configs(client)?;
    let address = &request.info.address;
    let labels = request.info.labels.with_tag(request.header(labels::TAG).unwrap_or_default());
    let mut changed = Vec::new();
    for context in fields.contexts.0 {
        let client_key = context.client_key();
        if !fields.is_listen {
            client.remove_listener(&client_key);
            continue;
        }
        let tenant = resource::namespace(java::trim(&context.tenant));
        let key = ConfigKey::new(&context.data_id, &context.group, tenant);
        configs.for_requester(request.requester(user.as_ref())).check(&key, Action::Read)?;
        let probe = Probe::from([(key, context.md5.as_str().into())]);
        // The wait begins before the MD5 is compared, so that no change falls between the two.
        let Some(waiting) = configs.polls.wait(Protocol::Grpc, &probe, address, &labels, client.asker) else {
            return Err(RequestError::in_regular_response(SERVER_ERROR, "too many listeners are waiting"));
        };
        if !configs.outdated(&probe, address, &labels).is_empty() {
            changed.push(context);
        }
        let poll_id = waiting.id();
        let listener = ListenerTask {
            client: Arc::downgrade(client),
            client_key: client_key.clone(),
            waiting,
            probe,
            address: address.clone(),
            labels: labels.clone(),
        };
        client.add_listener(client_key, poll_id, AbortOnDropHandle::new(tasks::spawn(listener.run())));
    }
    Ok(success_with(&ListenResponse { changed_configs: &changed }))
}

/// The task that notifies a client of every change of one configuration.
struct ListenerTask {
    client: Weak<Client>,
    /// The key in the client's own spelling.
    client_key: ConfigKey,
    waiting: Waiting,
    probe: Probe,
    /// The client's address and labels decide which release of the configuration it gets.
    address: String,
    labels: Labels,
}

impl ListenerTask {
    // An `async fn` would store its argument twice, and a node may have 100,000 listeners.
    #[allow(clippy::manual_async_fn, reason = "the future is smaller")]
    fn run(mut self) -> impl Future<Output = ()> {
        async move {
            loop {
                self.waiting.changed().await;
                let Some(client) = self.client.upgrade() else { return };
                // The wait is renewed before the client is notified, so that no change falls between the two.
                let is_renewed = self.waiting.renew(&self.probe, &self.address, &self.labels, client.asker);
                notify_change(&client, &self.client_key, Delivery::First);
                if !is_renewed {
                    return;
                }
            }
        }
    }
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

/// Notifies a client that a configuration has changed. The client then queries the content.
pub(super) fn notify_change(client: &Client, client_key: &ConfigKey, delivery: Delivery) {
    let [data_id, group, tenant] = &client_key.parts();
    let notification = ChangeNotification { data_id, group, tenant, module: "config" };
    client.outbox.push_as(
        delivery,
        PushSubject::Config(client_key.clone()),
        "ConfigChangeNotifyRequest",
        &notification,
    );
}
