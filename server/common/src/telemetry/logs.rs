//! Writes the log to standard output, as text or JSON lines.

use std::borrow::Cow;
use std::io::{self, IsTerminal};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::filter::targets::Targets;
use tracing_subscriber::fmt::format::{DefaultFields, Writer};
use tracing_subscriber::fmt::{self, FormatFields};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{Layer, Registry, reload};

/// The settings of the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogSettings {
    /// Whether the log is written as JSON lines.
    pub json: bool,
    /// One level for all modules, or levels per module, in the syntax of `tracing_subscriber` targets.
    pub level: String,
}

/// Changes the levels of the log, once it has started.
static LEVELS: OnceLock<reload::Handle<Targets, Registry>> = OnceLock::new();

/// Limits how often a message is logged that any caller can cause, so that requests cannot fill the disk.
#[derive(Debug)]
pub struct Seldom {
    period: Duration,
    last: Mutex<Option<Instant>>,
}

impl Seldom {
    /// Allows one message in this time.
    pub const fn every(period: Duration) -> Self {
        Seldom { period, last: Mutex::new(None) }
    }

    /// Whether a message may be logged now. If so, the message counts.
    pub fn is_due(&self) -> bool {
        let mut last = self.last.lock();
        let is_due = last.is_none_or(|last| last.elapsed() >= self.period);
        if is_due {
            *last = Some(Instant::now());
        }
        is_due
    }
}

/// A text with its control characters as JSON escapes them, so that it cannot steer a terminal or forge a line.
pub fn printable(text: &str) -> Cow<'_, str> {
    if !text.contains(char::is_control) {
        return text.into();
    }
    text.chars().map(|c| if c.is_control() { format!("\\u{:04x}", u32::from(c)) } else { c.into() }).collect()
}

/// Writes the fields of a text line [`printable`].
struct PrintableFields;

impl<'writer> FormatFields<'writer> for PrintableFields {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'writer>, fields: R) -> std::fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        writer.write_str(&printable(&text))
    }
}

/// Writes JSON lines [`printable`]. JSON itself leaves the control characters from U+007F on as they are.
struct PrintableLines;

impl io::Write for PrintableLines {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        writeln!(io::stdout(), "{}", printable(String::from_utf8_lossy(line).trim_end())).map(|()| line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stdout().flush()
    }
}

/// Starts the log of this process. Further calls have no effect.
pub fn start(settings: &LogSettings) {
    // The level was validated when the settings were read. The default is for callers that create their own settings.
    let levels: Targets = settings.level.parse().unwrap_or_else(|_| Targets::new().with_default(tracing::Level::INFO));
    let layer = match settings.json {
        true => fmt::layer().json().flatten_event(true).with_writer(|| PrintableLines).boxed(),
        // The default is colour, unless `NO_COLOR` is set.
        false if io::stdout().is_terminal() => fmt::layer().fmt_fields(PrintableFields).boxed(),
        false => fmt::layer().with_ansi(false).fmt_fields(PrintableFields).boxed(),
    };
    let (levels, handle) = reload::Layer::new(levels);
    if tracing_subscriber::registry().with(layer.with_filter(levels)).try_init().is_ok() {
        LEVELS.get_or_init(|| handle);
        std::panic::set_hook(Box::new(|panic| tracing::error!("panic: {panic}")));
    }
}

/// Gives these targets another level, until the process ends.
pub fn set_level(targets: &[&str], level: LevelFilter) {
    let change = |levels: &mut Targets| levels.extend(targets.iter().map(|target| (*target, level)));
    // That fails only after the log has ended.
    LEVELS.get().map(|levels| levels.modify(change));
}
