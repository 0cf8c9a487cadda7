//! Exports configurations as an archive (compat/spec/config-auth-console.md §2.7).

use std::io::{self, Seek as _};

use tandem_common::compat::Behaviour;
use tandem_common::tasks;
use tandem_config::archive::{Layout, Packer};
use tandem_config::store::search::Search;
use tandem_http_server::response::Response;
use tandem_http_server::streams::Download;
use tempfile::SpooledData;

use crate::api_error::ApiError;
use crate::failure::Outcome;
use crate::services::ConfigCall;

/// The message of the JVM for an export in the first layout without ids.
const NO_IDS: &str = "Cannot invoke \"java.util.List.removeAll(java.util.Collection)\" because \"ids\" is null";

pub(crate) async fn export(call: ConfigCall<'_>) -> Outcome<Response> {
    let params = call.params();
    let is_v1 = call.api.is_v1();
    let layout = if is_v1 && params.get("export") == Some("true") { Layout::V1 } else { Layout::V2 };
    let ids = match params.spring_numbers("ids")? {
        None if layout == Layout::V1 => return Err(ApiError::internal(NO_IDS).into()),
        ids => ids.unwrap_or_default(),
    };
    let names = ["dataId", call.group_parameter(), "appName"];
    let [data_id, group, app_name] =
        names.map(|name| if is_v1 { params.spring_optional(name, "") } else { call.text(name) });
    let is_blur = !is_v1 && (data_id.contains('*') || group.contains('*'));
    let search = Search { data_id, group, tenant: call.tenant(), app_name, is_blur, ..Search::default() };
    Ok(archive(call, &ids, search, layout).await?)
}

/// The archive of the configurations with these ids, or without ids of all that a search finds.
pub(crate) async fn archive(
    call: ConfigCall<'_>,
    ids: &[i64],
    search: Search<'_>,
    layout: Layout,
) -> Result<Response, ApiError> {
    let services = call.services;
    let permitted = services.permitted(call.request)?;
    let _permit = services.configs()?.lists.acquire().await;
    let bytes_in_memory = services.settings().limits.client_body_bytes;
    let mut packer = Packer::new(tempfile::spooled_tempfile_in(bytes_in_memory, services.spool_folder()), layout);
    for ids in permitted.export_parts(ids, search).await? {
        let mut found = permitted.export(&ids).await?;
        found.retain(|config| !call.has(Behaviour::ExportsOfOneNamespace) || config.key.is_in(search.tenant));
        tasks::wait(|| packer.add(&found)).map_err(unwritable)?;
    }

    let time = jiff::Timestamp::now().strftime("%Y%m%d%H%M%S");
    let mut response = Response {
        status: 200,
        content_type: Some("application/octet-stream;charset=UTF-8".into()),
        headers: vec![("Content-Disposition", format!("attachment;filename=nacos_config_export_{time}.zip"))],
        is_fixed: true,
        ..Response::default()
    };
    match packer.finish().map_err(unwritable)?.into_inner() {
        SpooledData::InMemory(archive) => response.body = archive.into_inner().into(),
        SpooledData::OnDisk(mut file) => {
            let permit = services.large_transfer()?;
            let length = file.metadata().map_err(unwritable)?.len();
            response.download = Some(Box::new(Download::of(Some(length), move |out| {
                let _permit = permit;
                file.rewind()?;
                Ok(io::copy(&mut file, out).map(drop)?)
            })));
        }
    }
    Ok(response)
}

fn unwritable(error: impl std::fmt::Display) -> ApiError {
    ApiError::internal(format!("the archive cannot be written: {error}"))
}
