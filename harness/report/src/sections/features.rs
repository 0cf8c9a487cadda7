//! The table of features. A cell's word and colour follow from its counts alone, so they mean the same for every product.

use tandem_results::{Conformance, Level};

use super::language::{Language, say};
use crate::compatibility::{self, Server, Sum};
use crate::feature::Feature;
use crate::format;
use crate::page::{Block, Cell, Table, Tone, filter};

/// From this share of differing requests on, in percent, a feature no longer differs only slightly.
const SLIGHT_PERCENT: u64 = 5;

/// How far a server has a feature.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Support {
    Same,
    DiffersSlightly,
    Differs,
    Absent,
    PartlyTested,
    NotTested,
}

impl Support {
    fn of(sum: &Sum) -> Self {
        // A server that refuses everything is the same wherever the reference refuses.
        if sum.working.all == 0 {
            Self::NotTested
        } else if sum.failing == sum.working.all {
            Self::Absent
        } else if sum.differing() * 100 >= sum.tried() * SLIGHT_PERCENT {
            Self::Differs
        } else if sum.skipped > sum.tried() {
            Self::PartlyTested
        } else if sum.differing() > 0 {
            Self::DiffersSlightly
        } else {
            Self::Same
        }
    }

    fn cell(self, language: Language) -> Cell {
        let (english, chinese, tone) = match self {
            Self::Same => ("same", "相同", Tone::Good),
            Self::DiffersSlightly => ("differs slightly", "略有差异", Tone::Unsure),
            Self::Differs => ("differs", "有差异", Tone::Bad),
            Self::Absent => ("absent", "缺失", Tone::Bad),
            Self::PartlyTested => ("partly tested", "部分测试", Tone::Faint),
            Self::NotTested => ("not tested", "未测试", Tone::Faint),
        };
        Cell::new(language.pick(english, chinese)).tone(tone)
    }
}

/// The explanation of the words and colours, which stands below the tables of a page.
pub(crate) fn legend(language: Language) -> Block {
    Block::note(&say!(
        language,
        "Same (green): no response differs. Differs slightly (amber): fewer than {SLIGHT_PERCENT} % of the responses \
         differ. Differs (red): at least {SLIGHT_PERCENT} % differ. Absent (red): every request that succeeds on \
         Nacos fails. Partly tested (grey): most requests were not tested. Not tested (grey): no request that \
         succeeds on Nacos was tested.",
        "相同（绿色）：所有响应都相同。略有差异（黄色）：不同的响应不到 {SLIGHT_PERCENT} %。有差异（红色）：不同的响应达到或超过 {SLIGHT_PERCENT} %。缺失（红色）：在 Nacos 上能成功的请求全部失败。部分测试（灰色）：大部分请求未测试。未测试（灰色）：没有测试任何在 Nacos 上能成功的请求。",
    ))
}

/// Whether each server has each feature as the reference has it, and a row with the sums. `page` has the cases.
pub(crate) fn table(conformance: &Conformance, page: &str, language: Language) -> Table {
    let servers = compatibility::servers(conformance);
    let mut table = Table::new(&[language.pick("Feature", "功能")], &[]);
    table.head.extend(servers.iter().map(|server| Cell::new(server.target)));
    table.texts = table.head.len();
    for feature in Feature::ALL {
        let cells = servers.iter().map(|server| feature_cell(server, feature, page, language));
        table.rows.push(std::iter::once(Cell::new(language.feature(feature))).chain(cells).collect());
    }
    let sums = servers.iter().map(|server| Cell::new(counts(&server.sum(Level::Meaning, |_| true), language)));
    table.rows.push(std::iter::once(Cell::new(language.pick("All requests", "全部请求"))).chain(sums).collect());
    table
}

/// The counts of the requests of a feature at a server.
pub(super) fn sum_of(server: &Server<'_>, feature: Feature) -> Sum {
    server.sum(Level::Meaning, |case| Feature::of(case) == feature)
}

fn feature_cell(server: &Server<'_>, feature: Feature, page: &str, language: Language) -> Cell {
    let sum = sum_of(server, feature);
    let support = Support::of(&sum);
    let mut note = counts(&sum, language);
    if sum.tried() == 0 && sum.skipped > 0 {
        let (count, requests) = (format::count(sum.skipped), format::plural(sum.skipped, "request", "requests"));
        note = say!(language, "{requests}", "{count} 个请求");
    }
    if support == Support::Absent {
        let working = format::count(sum.working.all);
        note = say!(
            language,
            "all {working} requests that succeed on Nacos fail; {note}",
            "在 Nacos 上能成功的 {working} 个请求全部失败；{note}"
        );
    }
    let cell = support.cell(language).note(note);
    let subject = match (sum.differing(), sum.skipped) {
        (1.., _) => "fails",
        (0, 1..) => "untested",
        (0, 0) => return cell,
    };
    let link = filter(&[("level", Level::Meaning.name()), ("feature", feature.name()), (subject, server.target)]);
    cell.link(format!("{page}{link}"))
}

/// `3 of 200 differ (1.5 %), 12 not tested`.
fn counts(sum: &Sum, language: Language) -> String {
    let [tried, differing, skipped] = [sum.tried(), sum.differing(), sum.skipped].map(format::count);
    let percent = format::percent(sum.differing(), sum.tried());
    let mut parts = Vec::new();
    if sum.tried() > 0 {
        parts.push(say!(
            language,
            "{differing} of {tried} differ ({percent})",
            "{tried} 个中有 {differing} 个不同（{percent}）"
        ));
    }
    if sum.skipped > 0 {
        parts.push(say!(language, "{skipped} not tested", "{skipped} 个未测试"));
    }
    language.list(&parts)
}
