//! Publishes and removes configurations.

use tandem_auth::resource::Action;
use tandem_common::compat::Behaviour;
use tandem_config::file_type;
use tandem_config::publish::Publication;
use tandem_config::store::search::Detail;
use tandem_config::store::write::{Formal, Source, Special};
use tandem_http_server::response::Response;
use tandem_java as java;

use super::parameters::{logged_in_source, plain_tenant};
use crate::api_error::ApiError;
use crate::failure::{Outcome, PARAMETER_MISSING, SERVER_ERROR};
use crate::render::{Data, Dialect, Render, Wrapped, rest_result};
use crate::services::ConfigCall;

pub(crate) async fn publish(call: ConfigCall<'_>) -> Outcome<Data<bool>> {
    // All clients would get a content that was meant for some of them.
    let is_given = |name: &&str| call.params().get(name).is_some_and(|value| !java::is_blank(value));
    if let Some(name) = ["grayName", "grayRuleExp"].into_iter().find(is_given) {
        return Err(ApiError::illegal(format!("{name} is not supported here: use /v3/admin/cs/config/gray")).into());
    }
    let publication = publication(call)?;
    call.permitted()?.publish(&publication, &call.source()?).await?;
    Ok(Data(true))
}

/// The publication in the parameters. `/v1` leaves the check of its names to the configuration service.
pub(super) fn publication(call: ConfigCall<'_>) -> Outcome<Publication> {
    let params = call.params();
    let as_sent = |name| params.get_joined(name).map(str::to_owned);
    let trimmed = |name| call.given(name).map(str::to_owned);
    let data_id = call.text_field("dataId")?;
    let group = call.text_field(call.group_parameter())?;
    call.text_field("content")?;
    let is_v1 = call.api.is_v1();
    let [data_id, group, tenant] = if is_v1 {
        [data_id.to_owned(), group.to_owned(), as_sent("tenant").unwrap_or_default()]
    } else {
        call.config()?.parts()
    };
    Ok(Publication {
        data_id,
        group,
        tenant,
        tag: if is_v1 { as_sent("tag") } else { trimmed("tag") }.unwrap_or_default(),
        beta_ips: call.request.header("betaips").to_owned(),
        replaces: call.request.present_md5(),
        formal: Formal {
            content: params.get_joined("content").unwrap_or_default().into(),
            app_name: as_sent("appName"),
            config_tags: as_sent(if is_v1 { "config_tags" } else { "configTags" }),
            desc: as_sent("desc"),
            usage: as_sent("use"),
            effect: as_sent("effect"),
            file_type: params.get("type").map(file_type::published),
            schema: as_sent("schema"),
            data_key: if is_v1 {
                as_sent("encryptedDataKey").filter(|key| !java::is_blank(key))
            } else {
                trimmed("encryptedDataKey")
            },
        },
    })
}

/// Changes description and tags. The content is published again, unless somebody else has changed it meanwhile.
pub(crate) async fn describe(call: ConfigCall<'_>) -> Outcome<Data<bool>> {
    let key = call.config()?;
    let permitted = call.permitted()?;
    permitted.check(&key, Action::Write)?;
    let [data_id, group, tenant] = key.parts();
    let unknown = || SERVER_ERROR.with_status(404, format!("config is not found for dataId={data_id}, group={group}"));
    let known = call.services.configs()?.store.detail(&key).await?.ok_or_else(unknown)?;
    let [desc, config_tags] = ["desc", "configTags"].map(|name| call.params().get_joined(name).map(str::to_owned));
    if desc.is_none() && config_tags.is_none() {
        return Err(PARAMETER_MISSING.because("Required parameter 'desc' or 'configTags' is not present"));
    }

    let Detail { content, md5, create_user, encrypted_data_key, .. } = known;
    let data_key = Some(encrypted_data_key).filter(|key| !key.is_empty());
    let formal = Formal { content: content.into(), config_tags, desc, data_key, ..Formal::default() };
    let replaces = call.request.present_md5().or(md5);
    let publication = Publication { data_id, group, tenant, replaces, formal, ..Publication::default() };
    let source = call.source()?;
    permitted.publish(&publication, &Source { user: source.user.or(create_user), ..source }).await?;
    Ok(Data(true))
}

/// Removes a configuration, or with `tag` only that release of it.
pub(crate) async fn remove(call: ConfigCall<'_>) -> Outcome<Data<bool>> {
    let key = call.config()?;
    let tag = call.tag()?;
    if java::is_blank(tag) {
        let source = if call.api.is_v1() { logged_in_source(call.request) } else { call.source()? };
        call.permitted()?.remove(&key, &source).await?;
    } else {
        call.permitted()?.remove_special(&key, &Special::Tag(java::trim(tag).to_owned())).await?;
    }
    Ok(Data(true))
}

/// Removes the configurations with these ids, as far as they are in the namespace of the request.
pub(crate) async fn remove_by_ids(call: ConfigCall<'_>) -> Outcome<Wrapped<bool>> {
    let params = call.params();
    let named_namespace = if call.api.is_v1() {
        params.get("tenant")
    } else {
        call.argument("ids", "List")?;
        params.get_joined("namespaceId")
    };
    let ids = params
        .spring_numbers("ids")?
        .ok_or_else(|| ApiError::internal("Required List parameter 'ids' is not present"))?;
    let default_namespace = call.has(Behaviour::IdsOfOneNamespace).then_some("");
    let namespace = named_namespace.map(plain_tenant).or(default_namespace);
    call.permitted()?.remove_ids(&ids, namespace, &logged_in_source(call.request)).await?;
    Ok(Wrapped(true))
}

/// The beta release of a configuration has ended.
pub(crate) struct BetaStopped;

impl Render for BetaStopped {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        if dialect.api.is_v1() { rest_result(200, "stop beta ok", true) } else { Data(true).render(dialect) }
    }
}

pub(crate) async fn stop_beta(call: ConfigCall<'_>) -> Outcome<BetaStopped> {
    let key = call.config()?;
    call.permitted()?.remove_special(&key, &Special::Beta(String::new())).await?;
    Ok(BetaStopped)
}
