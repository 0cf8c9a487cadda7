//! Turns the model of a page into HTML or Markdown, and test results into JUnit's XML, each by its template.
//!
//! HTML is escaped automatically. Only the style sheet, the script and the harness' own drawings go in as they are.

use anyhow::Context;
use minijinja::syntax::SyntaxConfig;
use minijinja::value::Serde;
use minijinja::{AutoEscape, Environment, UndefinedBehavior};
use serde::Serialize;

use super::format;
use super::page::{Block, Page};

const TEMPLATES: [(&str, &str); 5] = [
    ("page.html", include_str!("assets/page.html")),
    ("blocks.html", include_str!("assets/blocks.html")),
    ("page.md", include_str!("assets/page.md")),
    ("blocks.md", include_str!("assets/blocks.md")),
    ("junit.xml", include_str!("assets/junit.xml")),
];
const STYLE: &str = include_str!("assets/page.css");
const SCRIPT: &str = concat!(include_str!("assets/page.js"), include_str!("assets/anchors.js"));

/// The templates, ready for use. An error of one is a bug in this crate, whatever the results contain.
pub(crate) struct Renderer(Environment<'static>);

#[derive(Serialize)]
struct Whole<'a> {
    page: &'a Page,
}

#[derive(Serialize)]
struct Part<'a> {
    page: &'a Page,
    blocks: &'a [Block],
}

impl Renderer {
    pub(crate) fn new() -> anyhow::Result<Self> {
        let mut environment = Environment::new();
        environment
            .set_auto_escape_callback(|name| if name.ends_with(".html") { AutoEscape::Html } else { AutoEscape::None });
        environment.set_undefined_behavior(UndefinedBehavior::Strict);
        environment.set_syntax(SyntaxConfig::builder().trim_blocks(true).lstrip_blocks(true).build()?);
        environment.add_filter("md", |text: String| markdown_text(&text));
        environment.add_filter("xml", |text: String| format::markup(&text));
        environment.add_global("style", STYLE);
        environment.add_global("script", SCRIPT);
        for (name, source) in TEMPLATES {
            environment.add_template(name, source).with_context(|| format!("{name} is not a valid template"))?;
        }
        Ok(Self(environment))
    }

    /// A file that opens from disk, without a network.
    pub(crate) fn html(&self, page: &Page) -> anyhow::Result<String> {
        self.render("page.html", Whole { page })
    }

    /// Blocks as they would stand on a page of HTML.
    pub(crate) fn html_of(&self, blocks: &[Block]) -> anyhow::Result<String> {
        self.render("blocks.html", Part { page: &Page::default(), blocks })
    }

    /// The page without drawings, and without what the reader would have to open.
    pub(crate) fn markdown(&self, page: &Page) -> anyhow::Result<String> {
        self.render("page.md", Whole { page })
    }

    /// Blocks as they would stand on a page of Markdown.
    pub(crate) fn markdown_of(&self, blocks: &[Block]) -> anyhow::Result<String> {
        self.render("blocks.md", Part { page: &Page::default(), blocks })
    }

    pub(crate) fn render(&self, template: &str, data: impl Serialize) -> anyhow::Result<String> {
        let text = self.0.get_template(template).and_then(|template| template.render(Serde(data)));
        // Escaping keeps control characters, and those that reorder text.
        Ok(format::visible(&text.with_context(|| format!("cannot render {template}"))?))
    }
}

/// Foreign text on one line, without markup and without the end of a table cell.
fn markdown_text(text: &str) -> String {
    let escaped = |c: char| match c {
        '&' => "&amp;".to_owned(),
        '<' => "&lt;".to_owned(),
        '>' => "&gt;".to_owned(),
        '|' | '`' | '*' | '_' | '[' | ']' | '\\' | '~' => format!("\\{c}"),
        _ => c.to_string(),
    };
    format::one_line(text, usize::MAX).chars().map(escaped).collect()
}
