//! Receives a large archive of configurations into a file without a name, in the node's data folder.

use std::fs::File;
use std::io::{self, Write as _};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;

use multer::{Constraints, Multipart, SizeLimit};
use tandem_auth::resource::Action;
use tandem_common::limits::ARCHIVE_BYTES_MAX;
use tandem_common::tasks;
use tandem_config::archive;
use tandem_http_server::streams::Pieces;

use super::parameters::plain_tenant;
use crate::api_error::ApiError;
use crate::request::Params;
use crate::services::ConfigCall;

/// Maximum bytes of a field beside the file, and of what comes between two pieces of content.
const FIELD_BYTES_MAX: u64 = 8 * 1024;
const BETWEEN_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Allowance for the form and the entry names, on top of an archive's contents.
const ENVELOPE_BYTES: u64 = 1024 * 1024 * 1024;

/// Returns the file of the form, and adds its fields for the policy and the namespace to `params`.
pub(super) async fn receive(
    call: ConfigCall<'_>,
    mut pieces: Pieces,
    params: &mut Params,
    namespace: &str,
) -> Result<Option<File>, ApiError> {
    if let Some(namespace) = params.get(namespace) {
        call.services.permitted(call.request)?.check_some(plain_tenant(namespace), Action::Write)?;
    }
    let refused = |error| match error {
        multer::Error::StreamSizeExceeded { .. } => ApiError { status: 413, causes: vec![archive::too_large()] },
        error => ApiError::illegal(format!("the upload cannot be read: {error}")),
    };
    let unwritable = |error| ApiError::internal(format!("the upload cannot be stored: {error}"));
    // The parser keeps all input in memory while it looks for a boundary or the end of a head.
    let waiting = AtomicUsize::new(0);
    let stream = futures::stream::poll_fn(|context| match waiting.load(Ordering::Relaxed) > BETWEEN_BYTES_MAX {
        true => Poll::Ready(Some(Err(io::Error::other("it is not a multipart form")))),
        false => pieces.poll_recv(context).map_ok(|piece| {
            waiting.fetch_add(piece.len(), Ordering::Relaxed);
            piece
        }),
    });
    let bytes_max = ARCHIVE_BYTES_MAX + ENVELOPE_BYTES;
    let sizes = SizeLimit::new().whole_stream(bytes_max).per_field(FIELD_BYTES_MAX).for_field("file", bytes_max);
    let boundary = multer::parse_boundary(call.request.header("content-type")).map_err(refused)?;
    let mut form = Multipart::with_constraints(stream, boundary, Constraints::new().size_limit(sizes));
    let mut received = None;
    while let Some(mut field) = form.next_field().await.map_err(refused)? {
        match field.name().unwrap_or_default().to_owned().as_str() {
            "file" if received.is_none() => {
                let file = received.insert(tempfile::tempfile_in(call.services.spool_folder()).map_err(unwritable)?);
                while let Some(piece) = field.chunk().await.map_err(refused)? {
                    tasks::wait(|| file.write_all(&piece)).map_err(unwritable)?;
                    waiting.store(0, Ordering::Relaxed);
                }
            }
            name if ["policy", namespace].contains(&name) && params.get(name).is_none() => {
                params.set(name, field.text().await.map_err(refused)?);
            }
            _ => {}
        }
    }
    Ok(received)
}
