//! Renders the pages of a site, and moves the panels of a large one to pages of their own.

use std::collections::BTreeMap;

use crate::page::{Block, Cell, Page, Part, Section};
use crate::render::Renderer;

/// The most that the panels on one page take, and the largest page that keeps its own. Both leave room below 2 MB.
const PANEL_BYTES_MAX: usize = 1_000_000;
const WHOLE_BYTES_MAX: usize = 1_900_000;

/// The files of a site while they are made.
pub(super) struct Site {
    renderer: Renderer,
    /// The text of each file, by its path below the root.
    pub(super) files: BTreeMap<String, String>,
    /// The present link to each panel that has moved, by its former link. Both begin at the root.
    moved: BTreeMap<String, String>,
}

impl Site {
    pub(super) fn new() -> anyhow::Result<Self> {
        Ok(Self { renderer: Renderer::new()?, files: BTreeMap::new(), moved: BTreeMap::new() })
    }

    /// Adds pages as `NAME.html` to a folder, which is empty or ends with a slash. They may link to the panels of each other, and to
    /// those of the pages that were added before in that folder or below it.
    pub(super) fn add(&mut self, folder: &str, mut pages: Vec<(String, Page)>) -> anyhow::Result<()> {
        let root = "../".repeat(folder.matches('/').count());
        let main_pages =
            [("Overview", "index"), ("Compatibility", "compatibility"), ("Faults", "faults"), ("Method", "method")];
        let mut parts = Vec::new();
        for (name, page) in &mut pages {
            page.site = main_pages.map(|(title, name)| Cell::new(title).link(format!("{root}{name}.html"))).into();
            let html = self.renderer.html(page)?;
            if html.len() > WHOLE_BYTES_MAX {
                parts.extend(self.split(folder, name, page)?);
            } else {
                self.files.insert(format!("{folder}{name}.html"), html);
            }
        }
        // Now the place of every panel is known. Where none has moved, the pages are finished already.
        for (name, mut page) in pages.into_iter().chain(parts) {
            page.places = self.places(folder, &name);
            let path = format!("{folder}{name}.html");
            if !page.places.is_empty() || !self.files.contains_key(&path) {
                self.files.insert(path, self.renderer.html(&page)?);
            }
        }
        Ok(())
    }

    /// Moves the panels of a page to further pages, and returns those with their names.
    fn split(&mut self, folder: &str, name: &str, page: &mut Page) -> anyhow::Result<Vec<(String, Page)>> {
        let mut parts = Vec::new();
        for (number, panels) in (1..).zip(self.take_panels(page)?) {
            let file = format!("{name}.{number}.html");
            for Section { id, .. } in &panels {
                self.moved.insert(format!("{folder}{name}.html#{id}"), format!("{folder}{file}#{id}"));
            }
            page.parts.push(Part { file, ids: panels.iter().map(|panel| panel.id.clone()).collect() });
            let back = Cell::new(&page.title).link(format!("{name}.html"));
            let part = Page {
                title: page.title.clone(),
                subtitle: format!("Details, part {number}"),
                sections: panels,
                site: page.site.iter().cloned().chain([back]).collect(),
                ..Page::default()
            };
            parts.push((format!("{name}.{number}"), part));
        }
        Ok(parts)
    }

    /// The value of [`Page::places`] for a page.
    fn places(&self, folder: &str, name: &str) -> BTreeMap<String, String> {
        let own_file = format!("{name}.html");
        let mut places = BTreeMap::new();
        for (former, present) in &self.moved {
            if let Some((former, present)) = former.strip_prefix(folder).zip(present.strip_prefix(folder)) {
                places.insert(former.strip_prefix(&own_file).unwrap_or(former).to_owned(), present.to_owned());
            }
        }
        places
    }

    /// Removes the panels of a page, and returns them in groups that fit on one.
    fn take_panels(&self, page: &mut Page) -> anyhow::Result<Vec<Vec<Section>>> {
        let (mut groups, mut group, mut bytes) = (Vec::new(), Vec::new(), 0);
        for blocks in page.sections.iter_mut().map(|section| &mut section.blocks) {
            for panel in blocks.extract_if(.., |block| matches!(block, Block::Panel { .. })) {
                let size = self.renderer.html_of(std::slice::from_ref(&panel))?.len();
                if bytes + size > PANEL_BYTES_MAX && !group.is_empty() {
                    groups.push(std::mem::take(&mut group));
                    bytes = 0;
                }
                if let Block::Panel { section, .. } = panel {
                    group.push(section);
                    bytes += size;
                }
            }
        }
        groups.push(group);
        Ok(groups)
    }
}
