//! Renders the pages of a site, and moves the panels of a large one to pages of their own.

use std::collections::BTreeMap;

use crate::page::{Block, Cell, Page, Section};
use crate::render::Renderer;

/// The most that the panels on one page take, and the largest page that keeps its own. Both leave room below 2 MB.
const PANEL_BYTES_MAX: usize = 1_000_000;
const WHOLE_BYTES_MAX: usize = 1_900_000;

/// The files of a site while they are made.
pub(super) struct Site {
    renderer: Renderer,
    /// The text of each file, by its path below the root.
    pub(super) files: BTreeMap<String, String>,
}

impl Site {
    pub(super) fn new() -> anyhow::Result<Self> {
        Ok(Self { renderer: Renderer::new()?, files: BTreeMap::new() })
    }

    /// Adds `NAME.html` in a folder, which is empty or ends with a slash.
    pub(super) fn add(&mut self, folder: &str, name: &str, mut page: Page) -> anyhow::Result<()> {
        let root = "../".repeat(folder.matches('/').count());
        let main_pages =
            [("Overview", "index"), ("Compatibility", "compatibility"), ("Faults", "faults"), ("Method", "method")];
        page.site = main_pages.map(|(title, name)| Cell::new(title).link(format!("{root}{name}.html"))).into();
        let mut html = self.renderer.html(&page)?;
        if html.len() > WHOLE_BYTES_MAX {
            for (number, panels) in (1..).zip(self.take_panels(&mut page)?) {
                let file = format!("{name}.{number}.html");
                page.places.extend(panels.iter().map(|panel| (format!("#{}", panel.id), file.clone())));
                let back = Cell::new(&page.title).link(format!("{name}.html"));
                let site = page.site.iter().cloned().chain([back]).collect();
                let part = Page {
                    title: page.title.clone(),
                    subtitle: format!("Details, part {number}"),
                    sections: panels,
                    site,
                    ..Page::default()
                };
                self.files.insert(format!("{folder}{file}"), self.renderer.html(&part)?);
            }
            html = self.renderer.html(&page)?;
        }
        self.files.insert(format!("{folder}{name}.html"), html);
        Ok(())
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
