//! The templates, and the common parts of all pages: frame, style sheet and script.
//!
//! Escaping is automatic. Only the style sheet, the script and the harness' own drawings are inserted unescaped.

use anyhow::Context;
use minijinja::syntax::SyntaxConfig;
use minijinja::value::Serde;
use minijinja::{AutoEscape, Environment, UndefinedBehavior};
use serde::Serialize;

use crate::format;

const TEMPLATES: [(&str, &str); 6] = [
    ("frame.html", include_str!("../assets/frame.html")),
    ("parts.html", include_str!("../assets/parts.html")),
    ("report.html", include_str!("../assets/report.html")),
    ("overview.html", include_str!("../assets/overview.html")),
    ("versions.html", include_str!("../assets/versions.html")),
    ("method.html", include_str!("../assets/method.html")),
];
const STYLE: &str = include_str!("../assets/report.css");
const SCRIPT: &str = include_str!("../assets/report.js");

/// Data for the frame of a page.
#[derive(Debug, Serialize)]
pub(super) struct Frame {
    style: &'static str,
    script: &'static str,
    /// A sentence for search engines and link previews.
    description: String,
    /// The site of the page; `None` for a standalone report.
    site: Option<Site>,
}

/// Position of a page within a published site.
#[derive(Debug, Serialize)]
pub(super) struct Site {
    /// Path from the page to the root of the site: empty, or `../../`.
    root: &'static str,
    /// Names and paths of the site's pages.
    pages: [(&'static str, &'static str); 3],
    /// Path of this page, if it is one of `pages`.
    here: &'static str,
}

/// File name of the page with all runs.
pub(crate) const OVERVIEW: &str = "index.html";
/// File name of the page with the matrices.
pub(crate) const VERSIONS: &str = "compatibility.html";
/// File name of the page about the method.
pub(crate) const METHOD: &str = "method.html";

impl Site {
    /// A page in the root folder of the site.
    pub(super) fn page(here: &'static str) -> Self {
        Self { root: "", ..Self::run() }.at(here)
    }

    /// The report of a run, two folders below the root.
    pub(super) fn run() -> Self {
        Self {
            root: "../../",
            pages: [("Overview", OVERVIEW), ("Compatibility", VERSIONS), ("Method", METHOD)],
            here: "",
        }
    }

    fn at(self, here: &'static str) -> Self {
        Self { here, ..self }
    }
}

impl Frame {
    /// The frame of a page with this description.
    pub(super) fn new(description: String, site: Option<Site>) -> Self {
        Self { style: STYLE, script: SCRIPT, description: format::one_line(&description, 400), site }
    }
}

/// Renders the template `name`.
///
/// # Errors
/// When the template fails. Such an error is a bug in this module, whatever the results contain.
pub(super) fn render(name: &str, page: impl Serialize) -> anyhow::Result<String> {
    let mut environment = Environment::new();
    environment.set_auto_escape_callback(|_| AutoEscape::Html);
    environment.set_undefined_behavior(UndefinedBehavior::Strict);
    environment.set_syntax(SyntaxConfig::builder().trim_blocks(true).lstrip_blocks(true).build()?);
    for (name, source) in TEMPLATES {
        environment.add_template(name, source).with_context(|| format!("{name} is no template"))?;
    }
    let page = environment
        .get_template(name)
        .and_then(|template| template.render(Serde(page)))
        .with_context(|| format!("{name} does not render"))?;
    // HTML escaping keeps control characters and characters that reorder text, so they are replaced here for all
    // fields.
    Ok(format::visible(&page))
}
