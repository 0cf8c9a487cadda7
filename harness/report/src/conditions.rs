//! The conditions of a run, and what in them weakens its figures.

use indexmap::IndexSet;
use tandem_results::experiments::load::{DURABLE, LOST};
use tandem_results::experiments::{About, burst, converge, foreign_cpu, latency, listeners, notify};
use tandem_results::host::BUSY_SHARE_MAX;
use tandem_results::{Conformance, Measurement, Results};

use super::format;
use super::headlines::HEADLINES;
use super::sections::language::{Language, say};

/// The experiments that have no warm-up.
const WITHOUT_WARM_UP: [About; 9] = [
    latency::SYNC,
    latency::PUSH,
    latency::PUSH_GRPC,
    latency::DEREGISTER,
    latency::READ_AFTER_WRITE,
    notify::ABOUT,
    converge::ABOUT,
    listeners::TOLD,
    burst::ABOUT,
];

fn foreign_rows(results: &Results) -> impl Iterator<Item = &Measurement> {
    results.measurements.iter().filter(|it| it.experiment == foreign_cpu::NAME)
}

/// The signs that something else used the machine during a run.
pub(super) fn disturbances(results: &Results, language: Language) -> Vec<String> {
    /// Limit for stolen processor time. Above this share, latencies depend on other virtual machines.
    const STEAL_SHARE_MAX: f64 = 0.05;
    /// Limit for the load per processor before the run. Above this value, the machine was busy.
    const LOAD_PER_CORE_MAX: f64 = 0.5;
    let run = &results.run;
    let mut warnings = Vec::new();
    if !run.load.generator_kept_up {
        let lag = match run.load.generator_lag_p99_ms.map(|lag| format::value(lag, "ms")) {
            Some(lag) => say!(language, "{lag} late at p99", "p99 滞后 {lag}"),
            None => say!(language, "by an unknown amount", "滞后时间未知"),
        };
        warnings.push(say!(
            language,
            "The load generator fell behind its schedule ({lag}). The load figures say more about this machine than \
             about the targets.",
            "负载生成器未能按计划发出请求（{lag}）。负载数据更多反映的是本机，而不是被测目标。",
        ));
    }
    for Measurement { experiment, target, notes, .. } in &results.measurements {
        for note in notes.iter().filter(|it| it.ends_with(LOST)) {
            let warning = say!(
                language,
                "{experiment} on {target}, {note}.",
                "{target} 的 {experiment} 中有请求被计为失败（{note}）。"
            );
            warnings.push(format::one_line(&warning, usize::MAX));
        }
    }
    for row in foreign_rows(results).filter(|it| it.max > foreign_cpu::PERCENT_MAX) {
        let (share, target) = (format::value(row.max, "%"), format::one_line(&row.target, 200));
        warnings.push(say!(
            language,
            "Other processes took {share} of the CPU time in a measurement round of {target}.",
            "在 {target} 的一轮测量中，其他进程占用了 {share} 的 CPU 时间。",
        ));
    }
    if run.load.cpu_steal_share > STEAL_SHARE_MAX {
        let share = format::percent((run.load.cpu_steal_share * 1000.0) as u64, 1000);
        warnings.push(say!(
            language,
            "Other virtual machines took {share} of the CPU time.",
            "其他虚拟机占用了 {share} 的 CPU 时间。",
        ));
    }
    let (count, cores) = (run.host.cores, format::plural(run.host.cores as u64, "core", "cores"));
    let busy = match run.load.cpu_busy_share_before {
        Some(share) if share > BUSY_SHARE_MAX => {
            let share = format::percent((share * 1000.0) as u64, 1000);
            Some(say!(language, "{share} of {cores} in use", "{count} 个核的使用率为 {share}"))
        }
        None if run.load.load_average_before / (count.max(1) as f64) > LOAD_PER_CORE_MAX => {
            let load = format::number(run.load.load_average_before);
            Some(say!(language, "load average {load} on {cores}", "{count} 个核的平均负载为 {load}"))
        }
        _ => None,
    };
    if let Some(busy) = busy {
        warnings.push(say!(
            language,
            "The machine was busy before the run began: {busy}.",
            "运行开始前机器已处于繁忙状态：{busy}。"
        ));
    }
    warnings
}

/// Warnings that limit the value of all figures, for the first lines of a report.
pub(super) fn warnings(results: &Results, language: Language) -> Vec<String> {
    let (run, mut warnings) = (&results.run, disturbances(results, language));
    let has_jvm = results.targets.iter().any(|it| it.nodes.iter().all(|node| node.kind == "nacos"));
    let cold: IndexSet<&str> = results.measurements.iter().filter(|it| it.not_warm).map(|it| &*it.target).collect();
    if run.profile == "quick" && has_jvm && results.measurements.iter().any(|it| it.unit == "1/s") {
        warnings.push(say!(
            language,
            "The quick profile measures JVMs that have not warmed up. Use --profile full to compare throughput.",
            "quick 方案测量的是未预热的 JVM。请用 --profile full 比较吞吐量。",
        ));
    } else if !cold.is_empty() && results.targets.len() > 1 {
        let targets = format::one_line(&language.list(&Vec::from_iter(cold)), usize::MAX);
        warnings.push(say!(
            language,
            "Figures marked \"not warm\" did not reach a steady throughput during the warm-up, so they have no ratio. \
             This affects {targets}.",
            "标有“not warm”的数据在预热期间没有达到稳定的吞吐量，因此不计算比值。涉及：{targets}。",
        ));
    }
    warnings.extend(cold_jvms(results, language));
    if let Some(Conformance { reference, .. }) = &results.conformance
        && reference.starts_with("recordings")
    {
        warnings.push(say!(
            language,
            "Responses were compared with recorded responses ({reference}), and not with a running Nacos server.",
            "响应是与录制结果（{reference}）比较的，而不是与运行中的 Nacos 比较。",
        ));
    }
    if results.conformance.as_ref().is_some_and(|conformance| conformance.summary != conformance.counted()) {
        warnings.push(say!(
            language,
            "The summary in results.json does not match the cases in that file. This report counts the cases.",
            "results.json 中的汇总与文件中的用例不一致，本报告按用例计数。",
        ));
    }
    warnings
}

/// Names the figures that were measured without a warm-up at JVMs that the harness had just started.
fn cold_jvms(results: &Results, language: Language) -> Option<String> {
    let has_jvm = |name: &str| {
        let targets = results.targets.iter().filter(|target| target.target == name);
        targets.flat_map(|target| &target.nodes).any(|node| node.kind == "nacos")
    };
    let is_affected =
        |about: &&About| results.measurements.iter().any(|row| row.experiment == about.name && has_jvm(&row.target));
    let label = |about: &About| {
        let headline = HEADLINES.iter().find(|(_, experiment, _)| *experiment == about.name);
        language.figure(headline.map_or(about.title, |(label, ..)| label))
    };
    let labels: Vec<&str> = WITHOUT_WARM_UP.iter().filter(is_affected).map(label).collect();
    if labels.is_empty() {
        return None;
    }
    let figures = language.list(&labels);
    Some(say!(
        language,
        "These figures were measured without a warm-up, so the Nacos JVMs were cold: {figures}. A warm JVM can be \
         faster.",
        "以下数据没有经过预热，测量时 Nacos 的 JVM 处于冷状态：{figures}。预热后的 JVM 可能更快。",
    ))
}

/// The protocol of the clients as a sentence; `None` for results that do not name it or have no clients.
pub(super) fn protocol(results: &Results) -> Option<String> {
    let has_clients = !results.measurements.is_empty() || !results.faults.is_empty();
    let first = results.targets.first().filter(|it| has_clients && !it.protocol.is_empty())?;
    let logins: Vec<&str> = results.targets.iter().filter(|it| it.authenticated).map(|it| &*it.target).collect();
    let login = match logins.len() {
        0 => "without authentication".to_owned(),
        all if all == results.targets.len() => "with authentication".to_owned(),
        _ => format!("with authentication on {}", logins.join(", ")),
    };
    let others = results.targets.iter().filter(|it| it.protocol != first.protocol);
    let others: Vec<String> = others.map(|it| format!("{} on {}", it.protocol, it.target)).collect();
    let others = if others.is_empty() { String::new() } else { format!(" ({})", others.join(", ")) };
    let speak = format::one_line(&format!("Clients speak {}{others}, {login}.", first.protocol), 400);
    Some(speak + &durability(results).unwrap_or_default())
}

/// Which targets make a publish durable before they acknowledge it; `None` for a run without such load.
fn durability(results: &Results) -> Option<String> {
    let answers = results
        .measurements
        .iter()
        .filter_map(|row| Some(format!("{}{}", row.target, row.notes.iter().find_map(|it| it.strip_prefix(DURABLE))?)));
    let answers = Some(answers.collect::<Vec<_>>()).filter(|it| !it.is_empty())?;
    Some(format!(" Whether {DURABLE} – {}.", format::one_line(&answers.join("; "), 800)))
}

/// The state of the load generator and the machine on one line, with or without warnings.
pub(super) fn machine(results: &Results) -> String {
    let load = &results.run.load;
    let generator = match (load.generator_kept_up, load.generator_lag_p99_ms) {
        (true, None) => "This run had no fixed-rate load.".to_owned(),
        (true, Some(lag)) => format!("The load generator kept up (worst lag {} at p99).", format::value(lag, "ms")),
        (false, None) => "The load generator fell behind.".to_owned(),
        (false, Some(lag)) => format!("The load generator fell behind ({} late at p99).", format::value(lag, "ms")),
    };
    let share = |it: f64| format::percent((it.clamp(0.0, 1.0) * 1000.0) as u64, 1000);
    let protocol = protocol(results).map(|it| it + " ").unwrap_or_default();
    let foreign = foreign_rows(results).map(|it| it.max).max_by(f64::total_cmp);
    let foreign = foreign
        .map(|it| format!(" Other processes took at most {it:.1} % of the CPU time in a measurement round."))
        .unwrap_or_default();
    format!(
        "{protocol}{generator} The machine was {} busy, with {} steal time. The load average was {} before the run \
         and {} after it.{foreign}",
        share(load.cpu_busy_share),
        share(load.cpu_steal_share),
        format::number(load.load_average_before),
        format::number(load.load_average_after)
    )
}
