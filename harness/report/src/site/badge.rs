//! Badges: an SVG with a label and a value, and the same data as JSON for services that draw badges themselves.

use serde::Serialize;
use tandem_results::Results;

use super::boards::Board;
use crate::figures::Group;
use crate::{compatibility, figures, format};

/// Judgement of a badge's value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Level {
    /// No problems.
    Good,
    /// Some problems.
    Fair,
    /// Many problems.
    Poor,
    /// A value without a judgement.
    Plain,
}

/// A badge.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Badge {
    /// File name without its extension.
    pub(super) name: String,
    /// Text of the left half.
    pub(super) label: String,
    /// Text of the right half.
    pub(super) value: String,
    /// Judgement, which decides the colour.
    pub(super) level: Level,
}

/// The JSON format of badge services (`schemaVersion` 1).
#[derive(Serialize)]
struct Endpoint<'a> {
    #[serde(rename = "schemaVersion")]
    schema_version: u8,
    label: &'a str,
    message: &'a str,
    color: &'a str,
}

/// A badge for each server beside each version, and one for the first ratio of the newest run that has one.
pub(crate) fn badges(runs: &[Results], boards: &[Board<'_>]) -> Vec<Badge> {
    let mut badges: Vec<Badge> = Vec::new();
    for board in boards {
        for server in compatibility::servers(&board.conformance).iter().filter(|server| !server.is_informative) {
            let measure = tandem_results::Level::Meaning;
            let (share, of) = match server.of_clients(measure) {
                clients if clients.all > 0 => (clients, "client requests"),
                _ => (server.sum(measure, |_| true).working, "requests"),
            };
            badges.push(Badge {
                name: format!("{}-nacos-{}-api", name_of(server.target), slug(&board.version)),
                label: format!("Nacos {} API", board.version),
                value: format!("{} of {} {of}", format::count(share.same), format::count(share.all)),
                level: level(share.same, share.all),
            });
        }
    }
    badges.extend(runs.iter().find_map(of_ratio));
    let mut seen = std::collections::BTreeSet::new();
    badges.retain(|it| seen.insert(it.name.clone()));
    badges
}

/// The first ratio of a run, if it is a clear one.
fn of_ratio(results: &Results) -> Option<Badge> {
    let reference = figures::reference(results)?;
    let target = &results.targets.iter().find(|target| target.target != reference)?.target;
    let groups = figures::groups(results);
    let with_ratio = |group| Some((group, Group::standing(group, results, group.stat(), target, &reference)?));
    let (group, standing) = groups.iter().find_map(with_ratio)?;
    let (factor, _, word) = standing.parts(group);
    let label = format!("{} {}", group.name().to_lowercase(), group.stat());
    Some(Badge {
        name: format!("{}-{}", name_of(target), slug(&label)),
        label,
        value: format!("{factor}× {}", word?),
        level: Level::Plain,
    })
}

fn level(pass: u64, tried: u64) -> Level {
    match pass.saturating_mul(100).checked_div(tried) {
        None => Level::Plain,
        Some(95..) => Level::Good,
        Some(80..) => Level::Fair,
        Some(_) => Level::Poor,
    }
}

/// Name of a target in a file name. A running server is just `server`, because its address is private and differs
/// between machines. An image keeps its own name, without registry and tag.
fn name_of(target: &str) -> String {
    match target.split_once(':') {
        Some(("url" | "http" | "https", _)) => "server".to_owned(),
        Some((kind, image)) if kind.ends_with("docker") => {
            let last = image.rsplit('/').next().unwrap_or(image);
            slug(last.split([':', '@']).next().unwrap_or(last))
        }
        _ => slug(target),
    }
}

/// Converts text to a portable file name of lower-case letters, digits, dots and hyphens.
pub(super) fn slug(text: &str) -> String {
    let kept = text.chars().map(|c| if c.is_ascii_alphanumeric() || c == '.' { c.to_ascii_lowercase() } else { '-' });
    let joined: String = kept.take(80).collect();
    joined.split('-').filter(|it| !it.is_empty()).collect::<Vec<_>>().join("-")
}

impl Badge {
    /// The badge as SVG. The width of the text is fixed, so that it fits with every font.
    pub(super) fn svg(&self) -> String {
        let (left, right) = (width(&self.label) + 12, width(&self.value) + 12);
        let (total, middle_left, middle_right) = (left + right, left as f64 / 2.0, left as f64 + right as f64 / 2.0);
        let [label, value] = [&self.label, &self.value].map(|it| format::markup(&format::one_line(it, 120)));
        let (left_text, right_text) = (left - 12, right - 12);
        let colour = self.level.colour();
        format!(
            r##"<svg xmlns="http://www.w3.org/2000/svg" width="{total}" height="20" viewBox="0 0 {total} 20" role="img" aria-label="{label}: {value}"><title>{label}: {value}</title><clipPath id="c"><rect width="{total}" height="20" rx="4"/></clipPath><g clip-path="url(#c)"><rect width="{left}" height="20" fill="#3a414d"/><rect x="{left}" width="{right}" height="20" fill="{colour}"/></g><g fill="#fff" text-anchor="middle" font-family="system-ui,Verdana,DejaVu Sans,sans-serif" font-size="11"><text x="{middle_left}" y="14" textLength="{left_text}">{label}</text><text x="{middle_right}" y="14" textLength="{right_text}" font-weight="600">{value}</text></g></svg>"##
        )
    }

    /// The badge as JSON.
    pub(super) fn json(&self) -> serde_json::Result<String> {
        let colour = self.level.colour().trim_start_matches('#');
        let endpoint = Endpoint { schema_version: 1, label: &self.label, message: &self.value, color: colour };
        Ok(serde_json::to_string(&endpoint)? + "\n")
    }
}

impl Level {
    fn colour(self) -> &'static str {
        match self {
            Level::Good => "#12713f",
            Level::Fair => "#8a5a00",
            Level::Poor => "#b3261e",
            Level::Plain => "#0b62b5",
        }
    }
}

/// Approximate width of a text at 11 px, in pixels.
fn width(text: &str) -> usize {
    let tenths: usize = text
        .chars()
        .map(|c| match c {
            'i' | 'j' | 'l' | '.' | ',' | ':' | '\'' | '|' | '!' => 34,
            'f' | 't' | 'r' | ' ' | '-' | '(' | ')' => 45,
            'm' | 'w' | 'M' | 'W' | '%' | '@' => 100,
            c if c.is_ascii_uppercase() => 76,
            c if c.is_ascii() => 67,
            _ => 90,
        })
        .sum();
    tenths.div_ceil(10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_badge_is_inert_and_named_like_a_file() {
        let badge = Badge {
            name: slug("url:http://h:1/<x>&\"y"),
            label: "a<b>\"&".into(),
            value: "96.5 %".into(),
            level: level(965, 1000),
        };
        assert_eq!(badge.name, "url-http-h-1-x-y");
        assert_eq!(name_of("url:http://10.0.0.1:8848,http://10.0.0.2:8848"), "server");
        assert_eq!(name_of("3xdocker:registry.example:5000/team/my-nacos:1.2"), "my-nacos");
        assert_eq!(name_of("2xnacos+tandem"), "2xnacos-tandem");
        let svg = badge.svg();
        assert!(svg.contains("a&lt;b&gt;&quot;&amp;: 96.5 %") && !svg.contains("<b>"), "{svg}");
        assert!(svg.contains("#12713f"));
        assert_eq!(
            badge.json().unwrap(),
            "{\"schemaVersion\":1,\"label\":\"a<b>\\\"&\",\"message\":\"96.5 %\",\"color\":\"12713f\"}\n"
        );
    }

    #[test]
    fn nothing_tried_is_not_judged() {
        assert_eq!(level(0, 0), Level::Plain);
        assert_eq!(level(799, 1000), Level::Poor);
        assert_eq!(level(800, 1000), Level::Fair);
    }
}
