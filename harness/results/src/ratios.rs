//! The ratios between the targets of a run, row by row.

use super::rows::{RowKey, Rows};
use crate::stats::{Distribution, Round, Stat, derived_seed, has_confidence, ratio};
use crate::{Ratio, Target};

/// The kind of a node of real Nacos.
const NACOS: &str = "nacos";

/// The numerator and the denominator of each comparison. Both have the same size and protocol. Every other target is
/// compared with real Nacos, and two other products are compared in the order of the command line.
pub(crate) fn pairs(targets: &[Target]) -> Vec<(&str, &str)> {
    let mut pairs = Vec::new();
    for (below_position, below) in targets.iter().enumerate() {
        for (above_position, above) in targets.iter().enumerate() {
            let is_alike = above.nodes.len() == below.nodes.len() && above.protocol == below.protocol;
            // Authentication at the denominator alone would flatter the numerator.
            let is_fair = above.authenticated || !below.authenticated;
            let goes_first = above_position < below_position || above.authenticated != below.authenticated;
            let is_compared = match (product(above), product(below)) {
                (Some(NACOS), _) => false,
                (_, Some(NACOS)) => true,
                (Some(one), Some(other)) => one != other && goes_first,
                _ => false,
            };
            if is_alike && is_fair && is_compared {
                pairs.push((above.target.as_str(), below.target.as_str()));
            }
        }
    }
    pairs
}

/// The kind of all nodes of a target; `None` for a mixed cluster.
fn product(target: &Target) -> Option<&str> {
    let kind = target.nodes.first()?.kind.as_str();
    target.nodes.iter().all(|node| node.kind == kind).then_some(kind)
}

/// All ratios that the rows allow; a row with too few rounds or values gives none, and neither does load at a target
/// that is not warm.
pub fn ratios(rows: &Rows, targets: &[Target], seed: u64) -> Vec<Ratio> {
    let mut all = Vec::new();
    for (above, below) in pairs(targets) {
        for (key, numerator) in rows.comparable().filter(|(key, _)| key.target == above) {
            let is_warm = rows.is_warm(&RowKey { target: below.to_owned(), ..key.clone() });
            let Some(denominator) = rows.at(below, key).filter(|_| is_warm) else { continue };
            all.extend(of_row(key, numerator, below, denominator, seed));
        }
    }
    all
}

/// Whether a percentile is known although calls failed. They would be the slowest, and are not among the values.
fn is_known(row: &Distribution, stat: Stat) -> bool {
    let answered: u64 = row.rounds.iter().map(Round::len).sum();
    let failed = row.errors as f64 / (answered + row.errors).max(1) as f64;
    failed < if stat == Stat::P50 { 0.5 } else { 0.01 }
}

fn of_row<'a>(
    key: &'a RowKey,
    numerator: &'a Distribution,
    below: &'a str,
    denominator: &'a Distribution,
    seed: u64,
) -> impl Iterator<Item = Ratio> + 'a {
    // The highest percentile of a rate is its best moment, which is of no interest.
    let stats: &[Stat] = if key.unit == "1/s" { &[Stat::P50] } else { &[Stat::P50, Stat::P99] };
    let is_known = move |stat: Stat| key.unit == "1/s" || [numerator, denominator].iter().all(|it| is_known(it, stat));
    stats.iter().filter(move |stat| is_known(**stat)).filter_map(move |stat| {
        let seed = derived_seed(seed, &["ratio", key.experiment, stat.name()]);
        let found = ratio(numerator, denominator, *stat, seed)?;
        Some(Ratio {
            experiment: key.experiment.to_owned(),
            variant: key.variant.clone(),
            stat: stat.name().to_owned(),
            numerator: key.target.clone(),
            denominator: below.to_owned(),
            value: found.value,
            low: found.low,
            high: found.high,
            is_range: !has_confidence(numerator, denominator),
            inconclusive: false,
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Observation;
    use crate::TargetNode;

    fn target(name: &str, kinds: &[&str]) -> Target {
        let node = |kind: &&str| TargetNode { kind: (*kind).into(), ..TargetNode::default() };
        let nodes = kinds.iter().map(node).collect();
        Target { target: name.into(), nodes, ..Target::default() }
    }

    #[test]
    fn only_clusters_of_one_size_and_protocol_are_compared_and_only_with_the_real_one() {
        let targets = [
            target("3xtandem", &["tandem"; 3]),
            target("3xnacos", &["nacos"; 3]),
            target("2xnacos+tandem", &["nacos", "nacos", "tandem"]),
            target("tandem", &["tandem"]),
            Target { protocol: "gRPC".into(), ..target("3xtandem/grpc", &["tandem"; 3]) },
        ];
        assert_eq!(pairs(&targets), [("3xtandem", "3xnacos"), ("2xnacos+tandem", "3xnacos")]);
    }

    #[test]
    fn other_products_are_compared_in_the_order_of_the_command_line() {
        for [first, second] in [["tandem", "rnacos"], ["rnacos", "tandem"], ["url", "tandem"]] {
            let mut targets = [first, second, "nacos"].map(|kind| target(kind, &[kind]));
            assert_eq!(pairs(&targets), [(first, second), (first, "nacos"), (second, "nacos")]);
            targets[1].authenticated = true;
            assert_eq!(pairs(&targets[..2]), [(second, first)]);
        }
    }

    #[test]
    fn a_percentile_among_failed_calls_is_unknown() {
        let row = |errors| Distribution { rounds: vec![Round::of([1.0; 990])], errors, ..Distribution::default() };
        assert!(is_known(&row(0), Stat::P99) && is_known(&row(9), Stat::P99) && !is_known(&row(10), Stat::P99));
        assert!(is_known(&row(900), Stat::P50) && !is_known(&row(990), Stat::P50));
    }

    #[test]
    fn load_has_a_ratio_only_when_both_sides_are_warm() {
        let targets = [target("t", &["tandem"]), target("n", &["nacos"])];
        let found = |rates: [f64; 3], is_cold: bool| {
            let mut rows = Rows::default();
            for (round, rate) in rates.into_iter().enumerate() {
                for (unit, value) in [("1/s", rate), ("ms", 5.0)] {
                    let row = Observation::new("load-register", unit, Round::of([value]));
                    rows.add("t", round, Observation { values: Round::of([1.0]), ..row.clone() });
                    rows.add("n", round, Observation { is_cold: is_cold && round == 0, ..row });
                }
            }
            let cold: Vec<_> = rows.measurements().into_iter().filter(|it| it.not_warm).map(|it| it.target).collect();
            (ratios(&rows, &targets, 1).len(), cold.concat())
        };
        assert_eq!(found([500.0, 480.0, 520.0], false), (2, String::new()));
        assert_eq!(found([500.0, 480.0, 520.0], true), (0, "nn".to_owned()));
    }

    #[test]
    fn a_ratio_needs_the_row_on_both_sides() {
        let targets = [target("t", &["tandem"]), target("n", &["nacos"])];
        let mut rows = Rows::default();
        for round in 0..3 {
            rows.add("t", round, Observation::new("sync-latency", "ms", Round::of([1.0, 2.0, 3.0])));
            rows.add("t", round, Observation::new("memory", "bytes", Round::of([1.0])));
            rows.add("n", round, Observation::new("sync-latency", "ms", Round::of([10.0, 20.0, 30.0])));
        }
        let found = ratios(&rows, &targets, 1);
        assert_eq!(found.len(), 1, "no memory row at n, too few values for p99: {found:?}");
        assert_eq!((found[0].experiment.as_str(), found[0].stat.as_str()), ("sync-latency", "p50"));
        assert!((found[0].value - 0.1).abs() < 0.001);
    }
}
