//! Every target over the all-real one, and Tandem over r-nacos, row by row.

use super::rows::{RowKey, Rows};
use crate::stats::{Distribution, Round, Stat, derived_seed, has_confidence, ratio};
use crate::{Ratio, Target};

/// Pairs of targets to compare, of the same size and protocol: each target with another node over a reference whose nodes
/// are all real, and Tandem over r-nacos.
pub(crate) fn pairs(targets: &[Target]) -> Vec<(&str, &str)> {
    let is_all = |it: &Target, kind: &str| !it.nodes.is_empty() && it.nodes.iter().all(|node| node.kind == kind);
    let mut pairs = Vec::new();
    for below in targets {
        // Logins at the reference alone would flatter the target.
        let is_fair = |it: &Target| it.authenticated || !below.authenticated;
        let is_alike =
            |it: &Target| it.nodes.len() == below.nodes.len() && it.protocol == below.protocol && is_fair(it);
        let is_compared =
            |it| is_all(below, "nacos") && !is_all(it, "nacos") || is_all(below, "rnacos") && is_all(it, "tandem");
        for above in targets.iter().filter(|it| is_alike(it) && is_compared(it)) {
            pairs.push((above.target.as_str(), below.target.as_str()));
        }
    }
    pairs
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
    fn tandem_is_also_compared_with_rnacos() {
        let targets = ["tandem", "rnacos", "nacos"].map(|kind| target(kind, &[kind]));
        assert_eq!(pairs(&targets), [("tandem", "rnacos"), ("tandem", "nacos"), ("rnacos", "nacos")]);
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
        assert_eq!(found([204.0, 304.0, 577.0], false), (0, "nn".to_owned()));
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
