//! Progress messages for the user.

use std::fmt::Write;
use std::sync::Arc;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressState, ProgressStyle};
use parking_lot::Mutex;

use crate::client::text::visible;

/// Receiver of progress messages.
pub trait Progress: Send + Sync {
    /// Shows an event that stays on the screen.
    fn line(&self, text: &str);

    /// Shows the current activity, in place of the previous one.
    fn status(&self, text: &str);

    /// Shows an estimate of the time until the run ends.
    fn time_left(&self, _left: Duration) {}

    /// Removes the status, before results are printed.
    fn clear(&self) {}
}

/// Discards all messages.
#[derive(Debug, Default, Clone, Copy)]
pub struct Silent;

impl Progress for Silent {
    fn line(&self, _text: &str) {}
    fn status(&self, _text: &str) {}
}

/// Progress messages on standard error: a spinner on a terminal, otherwise plain lines.
pub(crate) fn stderr_progress() -> Arc<dyn Progress> {
    use std::io::IsTerminal;
    if std::io::stderr().is_terminal() { Arc::new(Spinner::new()) } else { Arc::new(PlainLines::default()) }
}

/// A status line at the bottom of a terminal.
#[derive(Debug)]
pub(crate) struct Spinner {
    bar: ProgressBar,
}

impl Spinner {
    fn new() -> Self {
        let bar = ProgressBar::new_spinner();
        if let Ok(style) = ProgressStyle::with_template("{spinner} {msg} ({elapsed})") {
            bar.set_style(style);
        }
        bar.enable_steady_tick(Duration::from_millis(120));
        Self { bar }
    }
}

impl Progress for Spinner {
    fn line(&self, text: &str) {
        self.bar.println(visible(text));
    }

    fn status(&self, text: &str) {
        self.bar.reset_elapsed();
        self.bar.set_message(visible(text));
    }

    fn clear(&self) {
        self.bar.finish_and_clear();
    }

    fn time_left(&self, left: Duration) {
        let end = Instant::now() + left;
        let minutes = move |_: &ProgressState, out: &mut dyn Write| {
            let _ = write!(out, "{}", end.saturating_duration_since(Instant::now()).as_secs().div_ceil(60).max(1));
        };
        if let Ok(style) = ProgressStyle::with_template("{spinner} about {minutes} min left: {msg} ({elapsed})") {
            self.bar.set_style(style.with_key("minutes", minutes));
        }
    }
}

impl Drop for Spinner {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

/// Plain lines for logs and pipes. A repeated status is printed once, and at most one status every two seconds.
#[derive(Debug, Default)]
pub(crate) struct PlainLines {
    last: Mutex<Option<(Instant, String)>>,
}

/// Minimum time between two status lines on an output that cannot be redrawn.
const STATUS_INTERVAL: Duration = Duration::from_secs(2);

impl Progress for PlainLines {
    fn line(&self, text: &str) {
        eprintln!("{}", visible(text));
    }

    fn status(&self, text: &str) {
        let mut last = self.last.lock();
        let due = last.as_ref().is_none_or(|(at, said)| at.elapsed() >= STATUS_INTERVAL && said != text);
        if due {
            eprintln!("{}", visible(text));
            *last = Some((Instant::now(), text.to_owned()));
        }
    }
}
