//! The texts that an operator puts into the folder `conf` for the official console.

use std::io;
use std::path::Path;
use std::time::Duration;

use tandem_common::limits::truncated;
use tandem_common::tasks;
use tandem_common::telemetry::logs::Seldom;
use tandem_http_server::response::Response;
use tandem_text::Text;

use crate::failure::{Code, Outcome, SERVER_ERROR};
use crate::render::{Dialect, Render, Wrapped, enveloped};
use crate::services::NodeCall;

/// Maximum size of such a text, bytes.
const NOTICE_BYTES_MAX: usize = 64 * 1024;

pub(crate) enum Notice<'a> {
    /// `None` if there is no file.
    Text(Option<String>),
    UnknownLanguage(&'a str),
}

impl Render for Notice<'_> {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        match self {
            Notice::Text(text) => Wrapped(text).render(dialect),
            Notice::UnknownLanguage(_) if dialect.api.is_v1() => Wrapped(()).render(dialect),
            Notice::UnknownLanguage(language) => {
                enveloped(Code(SERVER_ERROR.0, &format!("Unsupported language: {language}")), ())
            }
        }
    }
}

pub(crate) async fn announcement(call: NodeCall<'_>) -> Outcome<Notice<'_>> {
    let file = match call.text("language") {
        "" | "zh-CN" => "announcement_zh-CN.conf",
        "en-US" => "announcement_en-US.conf",
        other => return Ok(Notice::UnknownLanguage(other)),
    };
    Ok(Notice::Text(read(&call.services.settings.home, file)))
}

pub(crate) async fn guide(call: NodeCall<'_>) -> Outcome<Notice<'_>> {
    Ok(Notice::Text(read(&call.services.settings.home, "console-guide.conf")))
}

fn read(home: &Path, file: &str) -> Option<String> {
    static COMPLAINT: Seldom = Seldom::every(Duration::from_secs(60));
    let path = home.join("conf").join(file);
    match tasks::wait(|| io::Result::Ok(Text::read(&path)?.into_string()?)) {
        Ok(text) => Some(truncated(&text, NOTICE_BYTES_MAX).to_owned()),
        Err(error) => {
            if error.kind() != io::ErrorKind::NotFound && COMPLAINT.is_due() {
                tracing::warn!("{} cannot be read: {error}", path.display());
            }
            None
        }
    }
}
