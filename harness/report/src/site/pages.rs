//! The pages of a site besides the reports of its runs. They are made of the same parts.
//!
//! Figures of different runs are never compared.

use indexmap::IndexMap;
use tandem_results::{Conformance, Level, Results, Target};

use super::badge::{Badge, slug};
use super::boards::{self, Board, Column};
use super::matrix::Matrix;
use crate::page::{Block, Cell, Page, Section, Table};
use crate::sections::language::Language;
use crate::sections::{about, cases, counts, features};
use crate::{figures, format, headlines};

const ADD_A_RUN: &str = "tandem conform my-server=http://127.0.0.1:8848 --out run\ntandem report run --publish site";

/// Each page with its name, without `.html`. `runs` begin with the newest.
pub(crate) fn all(runs: &[Results], boards: &[Board<'_>], badges: &[Badge]) -> Vec<(String, Page)> {
    let products = products(runs);
    let mut pages = vec![
        ("index".to_owned(), overview(runs, boards, &products, badges)),
        ("compatibility".to_owned(), compatibility(boards)),
        ("faults".to_owned(), Matrix::of(runs).page()),
        ("method".to_owned(), method(runs)),
    ];
    pages.extend(boards.iter().map(|board| (board_name(board), board_page(board))));
    let columns = boards::columns(runs);
    pages.extend(products.iter().map(|(name, runs)| (product_name(name), product_page(name, runs, &columns))));
    pages
}

pub(super) fn page(title: &str, subtitle: &str, mut sections: Vec<Section>) -> Page {
    sections.retain(|section| !section.blocks.is_empty());
    Page { title: format::one_line(title, 200), subtitle: subtitle.to_owned(), sections, ..Page::default() }
}

fn board_name(board: &Board<'_>) -> String {
    format!("nacos-{}", slug(&board.version))
}

fn product_name(product: &str) -> String {
    format!("product-{}", slug(product))
}

pub(super) fn report_of(run: &Results) -> String {
    format!("runs/{}/index.html", run.run.id)
}

/// `Tandem 0.3.0`; `None` for a mixed cluster. A server of an unknown kind has the name that its run gives it.
fn product(target: &Target) -> Option<String> {
    let first = target.nodes.first()?;
    let is_uniform = target.nodes.iter().all(|node| node.kind == first.kind && node.version == first.version);
    let name = match first.kind.as_str() {
        "tandem" => "Tandem",
        "nacos" => "Nacos",
        "rnacos" => "r-nacos",
        _ => &target.target,
    };
    is_uniform.then(|| format!("{name} {}", first.version.trim_start_matches('v')))
}

fn product_of(column: &Column<'_>) -> Option<String> {
    product(column.run.targets.iter().find(|target| target.target == column.server.target)?)
}

/// The runs of each product and version.
fn products(runs: &[Results]) -> IndexMap<String, Vec<&Results>> {
    let mut products: IndexMap<String, Vec<&Results>> = IndexMap::new();
    for run in runs {
        for name in run.targets.iter().filter_map(product) {
            let of_product = products.entry(name).or_default();
            if of_product.last().is_none_or(|last| last.run.id != run.run.id) {
                of_product.push(run);
            }
        }
    }
    products.sort_keys();
    products
}

fn overview(
    runs: &[Results],
    boards: &[Board<'_>],
    products: &IndexMap<String, Vec<&Results>>,
    badges: &[Badge],
) -> Page {
    let comparison = runs.iter().find(|run| run.conformance.is_some() && !run.ratios.is_empty());
    let decision = comparison.map(|run| {
        let text = format!("{}: what gets better, what gets worse, and what stops working", headlines::title(run));
        Block::Text(Cell::new(text).note(format::moment(&run.run.started_at)).link(report_of(run)))
    });
    let products = products.keys().map(|name| Cell::new(name).link(format!("{}.html", product_name(name))));
    let badge = |badge: &Badge| {
        let drawing = Block::Drawing { wide: badge.svg(), narrow: String::new() };
        [drawing, Block::Code(format!("![{}: {}](badges/{}.svg)", badge.label, badge.value, badge.name))]
    };
    let adding = vec![
        Block::text(
            "To add your own server, test it with a harness that was built from a commit without local changes, and \
             review the pages:",
        ),
        Block::Code(ADD_A_RUN.to_owned()),
        Block::text(
            "Then send site/runs/ID/results.json to the maintainer of this site, who publishes it with the same \
             command.",
        ),
    ];
    let legend = (!boards.is_empty()).then(|| features::legend(Language::English));
    let sections = vec![
        Section::new("decide", "Should it replace Nacos?", Vec::from_iter(decision)),
        Section::new("features", "Features", boards.iter().flat_map(features_of).chain(legend).collect()),
        Section::new("products", "Products", vec![Block::List(products.collect())]),
        Section::new("runs", "Runs", run_table(runs)),
        Section::new("badges", "Badges", badges.iter().flat_map(badge).collect()),
        Section::new("add", "Add a run", adding),
    ];
    page(
        "How compatible with Nacos?",
        "This site compares servers that implement the Nacos protocols with Nacos itself. Tandem is one of these \
         servers, and its authors also wrote the test harness.",
        sections,
    )
}

fn features_of(board: &Board<'_>) -> [Block; 2] {
    let mut table = features::table(&board.conformance, &format!("{}.html", board_name(board)), Language::English);
    for (head, column) in table.head.iter_mut().skip(1).zip(&board.columns) {
        if let Some(product) = product_of(column) {
            *head = Cell::new(&product).link(format!("{}.html", product_name(&product)));
        }
    }
    [Block::heading(&format!("Compared with Nacos {}", board.version)), Block::Table(table)]
}

fn run_table<'a>(runs: impl IntoIterator<Item = &'a Results>) -> Vec<Block> {
    let mut table = Table::new(&["Run", "Kind", "Targets", "Commit"], &[]);
    for results in runs {
        let run = &results.run;
        table.rows.push(vec![
            Cell::new(format::moment(&run.started_at)).link(report_of(results)),
            Cell::new(&run.profile),
            Cell::new(figures::target_names(results).join(", ")),
            Cell::new(run.git_commit.chars().take(10).collect::<String>()),
        ]);
    }
    Vec::from_iter(table.block())
}

fn compatibility(boards: &[Board<'_>]) -> Page {
    let section = |board: &Board<'_>| {
        let cases = format!("{}.html", board_name(board));
        let sums = board
            .columns
            .iter()
            .flat_map(|column| counts::of_server(&column.server, column.conformance, Level::Meaning, &cases));
        Section::new(&board_name(board), &format!("Nacos {}", board.version), sums.collect())
    };
    page(
        "Compatibility",
        "A response counts as the same if a client would notice no difference.",
        boards.iter().map(section).collect(),
    )
}

fn board_page(board: &Board<'_>) -> Page {
    let mut runs: Vec<&Results> = board.columns.iter().map(|column| column.run).collect();
    runs.dedup_by_key(|run| &run.run.id);
    let sections = vec![
        counts::section(&board.conformance, ""),
        cases::section(&board.conformance),
        Section::new("runs", "Runs", run_table(runs)),
    ];
    page(
        &format!("Compared with Nacos {}", board.version),
        "The columns may come from different runs, but each verdict comes from a single run.",
        sections,
    )
}

fn product_page(name: &str, runs: &[&Results], columns: &[Column<'_>]) -> Page {
    let mut by_version: IndexMap<&str, &Column<'_>> = IndexMap::new();
    for column in columns.iter().filter(|column| product_of(column).as_deref() == Some(name)) {
        by_version.entry(column.version).or_insert(column);
    }
    by_version.sort_by(|one, _, other, _| other.cmp(one));
    let mut sections = Vec::new();
    for (version, column) in by_version {
        let (report, server) = (report_of(column.run), &column.server);
        let cases = server.cases.iter().copied().cloned().collect();
        let alone =
            Conformance { cases, informative: column.conformance.informative.clone(), ..Conformance::default() };
        let mut blocks = Vec::from_iter(features::table(&alone, &report, Language::English).block());
        blocks.push(features::legend(Language::English));
        blocks.extend(counts::of_server(server, column.conformance, Level::Meaning, &report));
        blocks.extend(counts::causes(server, Level::Meaning, &report, counts::CAUSES_MAX));
        sections.push(Section::new(
            &format!("nacos-{}", slug(version)),
            &format!("Compared with Nacos {version}"),
            blocks,
        ));
    }
    sections.push(Section::new("runs", "Runs", run_table(runs.iter().copied())));
    page(name, "Features, differences from Nacos, and published runs.", sections)
}

fn method(runs: &[Results]) -> Page {
    let groups: Vec<_> = runs.iter().flat_map(figures::groups).collect();
    let of_cases = "A case is one request, or a sequence of gRPC messages, that starts from a known state. The harness sends it \
         to the tested server and to a running Nacos server. If it uses recorded Nacos responses instead, the report \
         says so. Values that vary between runs, such as timestamps and a server's own address, are ignored. A case \
         that was not sent never counts as the same.";
    let mut commands = Vec::new();
    for run in runs.iter().map(|results| &results.run) {
        commands.push(Block::note(&format!(
            "{} at commit {}, on {}:",
            run.id,
            run.git_commit,
            format::host(&run.host)
        )));
        commands.push(Block::Code(format::cut(&run.command, 1000)));
    }
    let sections = vec![
        Section::new("cases", "What counts as compatible", vec![Block::text(of_cases), Block::text(counts::LEVELS)]),
        Section::new("figures", "How it was measured", about::methods(&groups)),
        Section::new("repeat", "How to reproduce it", commands),
    ];
    page("Method", "How the results were measured, on which hardware, and how to reproduce them.", sections)
}
