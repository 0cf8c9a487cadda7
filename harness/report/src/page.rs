//! The model of a report. Every page of a run or a site is one of these, and [`super::render`] has a template for each
//! format. All text in it is plain.

use std::collections::BTreeMap;

use serde::Serialize;
use tandem_results::{Level, Outcome};

use super::difference::Marked;
use super::format;

/// The longest text of a cell, in characters.
const TEXT_CHARS_MAX: usize = 1000;

/// The most lines of a list. The rest is in `results.json`.
const LINES_MAX: usize = 200;

/// A page.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Page {
    pub(crate) title: String,
    pub(crate) subtitle: String,
    /// What weakens all figures.
    pub(crate) warnings: Vec<String>,
    /// The page for whoever decides, in each language. Empty for a run without a comparison.
    pub(crate) first_page: Vec<Translation>,
    pub(crate) sections: Vec<Section>,
    /// The differences that count until the reader chooses others.
    pub(crate) level: Level,
    /// The links to the main pages of a site; empty in a single report.
    pub(crate) site: Vec<Cell>,
    /// The link to use for each panel that has moved to another page, by the link that the blocks have.
    pub(crate) places: BTreeMap<String, String>,
    /// The pages to which the panels of this page have moved.
    pub(crate) parts: Vec<Part>,
}

/// A page with panels of a larger page.
#[derive(Debug, Serialize)]
pub(crate) struct Part {
    pub(crate) file: String,
    /// The ids of its panels.
    pub(crate) ids: Vec<String>,
}

/// The first page in one language.
#[derive(Debug, Serialize)]
pub(crate) struct Translation {
    /// The tag of the language, and its own name.
    pub(crate) tag: &'static str,
    pub(crate) name: &'static str,
    pub(crate) title: String,
    /// The word before each warning, and the warnings of the page in this language.
    pub(crate) warning_label: &'static str,
    pub(crate) warnings: Vec<String>,
    pub(crate) blocks: Vec<Block>,
}

/// A part of a page that can be linked to.
#[derive(Debug, Serialize)]
pub(crate) struct Section {
    pub(crate) id: String,
    pub(crate) title: String,
    pub(crate) blocks: Vec<Block>,
}

impl Section {
    pub(crate) fn new(id: &str, title: &str, blocks: Vec<Block>) -> Self {
        Self { id: id.to_owned(), title: line(title), blocks }
    }
}

/// An element of a section.
#[derive(Debug, Serialize)]
#[serde(tag = "kind", content = "it", rename_all = "kebab-case")]
pub(crate) enum Block {
    Heading(String),
    Text(Cell),
    /// An explanation in small print.
    Note(String),
    List(Vec<Cell>),
    Table(Table),
    Code(String),
    /// A plot as SVG for a desktop and for a phone. Only the harness' own drawings may stand here.
    Drawing {
        wide: String,
        narrow: String,
    },
    /// Details that the reader opens.
    Folded {
        summary: String,
        blocks: Vec<Block>,
    },
    /// The same counts at each level, of which the reader sees one.
    ByLevel(Vec<AtLevel>),
    Cases(CaseList),
    Timeline(Timeline),
    /// All about one case or scenario. It shows when its link is followed, unless it is open.
    Panel {
        section: Section,
        is_open: bool,
    },
}

impl Block {
    pub(crate) fn heading(text: &str) -> Self {
        Self::Heading(line(text))
    }

    pub(crate) fn text(text: &str) -> Self {
        Self::Text(Cell::new(text))
    }

    pub(crate) fn note(text: &str) -> Self {
        Self::Note(line(text))
    }

    /// The first of these lines, and the number of the others.
    pub(crate) fn lines(lines: &[String]) -> Self {
        Self::List(format::first_lines(lines, LINES_MAX, 0).iter().map(Cell::new).collect())
    }

    pub(crate) fn folded(summary: &str, blocks: Vec<Self>) -> Self {
        Self::Folded { summary: line(summary), blocks }
    }

    /// The blocks that `at` makes for each level.
    pub(crate) fn by_level(at: impl Fn(Level) -> Vec<Self>) -> Self {
        Self::ByLevel(Level::ALL.map(|level| AtLevel { level, blocks: at(level) }).into())
    }
}

/// One variant of [`Block::ByLevel`].
#[derive(Debug, Serialize)]
pub(crate) struct AtLevel {
    pub(crate) level: Level,
    pub(crate) blocks: Vec<Block>,
}

/// A text with what goes with it, in a table, a list or alone.
#[derive(Debug, Clone, Default, Serialize)]
pub(crate) struct Cell {
    pub(crate) text: String,
    /// A remark beside the text.
    pub(crate) note: String,
    pub(crate) tone: Tone,
    pub(crate) link: String,
    /// The place of a target's colour in the palette.
    pub(crate) colour: Option<usize>,
    /// The length of a bar below the text, from 0 to 100 pixels. It does not depend on the width of the column.
    pub(crate) bar: Option<f64>,
    /// The text with its differing part, for formats that can mark it.
    pub(crate) marked: Option<Marked>,
}

impl Cell {
    pub(crate) fn new(text: impl AsRef<str>) -> Self {
        Self { text: line(text.as_ref()), ..Self::default() }
    }

    pub(crate) fn note(self, note: impl AsRef<str>) -> Self {
        Self { note: line(note.as_ref()), ..self }
    }

    pub(crate) fn tone(self, tone: Tone) -> Self {
        Self { tone, ..self }
    }

    /// `link` must be made of this crate's own texts, [`anchor`]s and [`filter`]s.
    pub(crate) fn link(self, link: impl Into<String>) -> Self {
        Self { link: link.into(), ..self }
    }

    pub(crate) fn colour(self, colour: usize) -> Self {
        Self { colour: Some(colour), ..self }
    }

    pub(crate) fn count(number: u64) -> Self {
        Self::new(format::count(number))
    }

    pub(crate) fn verdict(outcome: Outcome) -> Self {
        let (word, tone) = match outcome {
            Outcome::Pass => ("pass", Tone::Good),
            Outcome::Fail => ("fail", Tone::Bad),
            Outcome::Kept => ("intentional", Tone::Chosen),
            Outcome::Skip => ("skipped", Tone::Faint),
            Outcome::Error => ("unknown", Tone::Unsure),
        };
        Self::new(word).tone(tone)
    }
}

/// The judgement that a text carries.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Tone {
    #[default]
    Plain,
    Good,
    Bad,
    Unsure,
    /// It differs, and that is no fault.
    Chosen,
    Faint,
}

/// A table. The first cell of a row names it.
#[derive(Debug, Serialize)]
pub(crate) struct Table {
    pub(crate) head: Vec<Cell>,
    /// So many columns have text. The others have figures.
    pub(crate) texts: usize,
    pub(crate) rows: Vec<Vec<Cell>>,
}

impl Table {
    /// A table with columns of text, and then columns of figures.
    pub(crate) fn new(texts: &[&str], figures: &[&str]) -> Self {
        Self { head: texts.iter().chain(figures).map(Cell::new).collect(), texts: texts.len(), rows: Vec::new() }
    }

    /// The table as a block; nothing if it has no row.
    pub(crate) fn block(self) -> Option<Block> {
        (!self.rows.is_empty()).then_some(Block::Table(self))
    }
}

/// The cases of a run, which the reader filters.
#[derive(Debug, Serialize)]
pub(crate) struct CaseList {
    pub(crate) targets: Vec<String>,
    pub(crate) features: Vec<&'static str>,
    pub(crate) effects: Vec<&'static str>,
    /// The word and the tone of each likeness.
    pub(crate) words: Vec<Cell>,
    pub(crate) rows: Vec<CaseRow>,
}

/// One case at all targets.
#[derive(Debug, Serialize)]
pub(crate) struct CaseRow {
    pub(crate) id: String,
    /// Leads to its panel; empty where no target differs at any level.
    pub(crate) link: String,
    pub(crate) request: String,
    pub(crate) feature: &'static str,
    /// For each target, its place in [`CaseList::words`] at each level.
    pub(crate) likeness: Vec<[usize; 3]>,
    /// For each target, the effect of its difference, at the levels at which it has one.
    pub(crate) effects: Vec<Option<&'static str>>,
    /// Whether a target differs at the level of the page.
    pub(crate) differs: bool,
}

/// Tracks on one axis of time. Positions are in percent of it.
#[derive(Debug, Serialize)]
pub(crate) struct Timeline {
    pub(crate) ticks: Vec<Span>,
    pub(crate) lanes: Vec<TimelineLane>,
}

/// The tracks of one node, or of the clients.
#[derive(Debug, Serialize)]
pub(crate) struct TimelineLane {
    pub(crate) name: String,
    pub(crate) tracks: Vec<Track>,
}

#[derive(Debug, Default, Serialize)]
pub(crate) struct Track {
    pub(crate) label: String,
    pub(crate) spans: Vec<Span>,
    /// Counts over time as the outline of an area, in a square of 100.
    pub(crate) outline: String,
    pub(crate) tone: Tone,
}

#[derive(Debug, Serialize)]
pub(crate) struct Span {
    pub(crate) left: f64,
    pub(crate) width: f64,
    pub(crate) text: String,
    pub(crate) tone: Tone,
}

fn line(text: &str) -> String {
    format::one_line(text, TEXT_CHARS_MAX)
}

/// An id for an element that is about a foreign name. Different names get different ids.
pub(crate) fn anchor(kind: &str, name: &str) -> String {
    format!("{kind}-{}", encoded(name, '_'))
}

/// The link that shows the cases with these values of filters.
pub(crate) fn filter(values: &[(&str, &str)]) -> String {
    let pairs: Vec<String> = values.iter().map(|(key, value)| format!("{key}={}", encoded(value, '%'))).collect();
    format!("?{}#cases", pairs.join("&"))
}

fn encoded(text: &str, escape: char) -> String {
    let byte = |byte: u8| match byte.is_ascii_alphanumeric() || b".-@".contains(&byte) {
        true => char::from(byte).to_string(),
        false => format!("{escape}{byte:02X}"),
    };
    text.bytes().map(byte).collect()
}
