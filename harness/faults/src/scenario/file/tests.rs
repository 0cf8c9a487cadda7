use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::*;

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../compat/cases/faults")
}

const HEAD: &str = "title = \"t\"\nwhy = \"w\"\n";
const HOLD: &str = "[hold]\nchecks = [\"agreement\"]\n";

fn told(steps: &str, rest: &str) -> String {
    let error = Scenario::parse("x", &format!("{HEAD}{steps}\n{rest}")).expect_err("must be refused");
    let text = format!("{error:#}");
    assert!(!text.contains('\n'), "one sentence: {text}");
    text
}

#[test]
fn the_project_s_scenarios_are_read_and_are_many() {
    let all = Scenario::all(&folder()).expect("the scenarios");
    assert!(all.len() >= 20, "{}", all.len());
    let names: BTreeSet<_> = all.iter().map(|it| &it.name).collect();
    assert_eq!(names.len(), all.len());
    // An action that no scenario uses would be untested.
    let used: BTreeSet<_> = all.iter().flat_map(|it| it.steps.iter().map(|step| step.action)).collect();
    assert!(used.len() >= 17, "{used:?}");
    let checked: BTreeSet<_> = all.iter().flat_map(|it| it.hold.checks.iter().map(String::as_str)).collect();
    // Reads at followers may be stale. So linearizable reads are measured, but no scenario demands them.
    assert_eq!(checked, super::hold::checks().filter(|it| *it != "linearizable-reads").collect());
}

#[test]
fn a_slip_is_told_in_one_sentence_with_the_right_word() {
    let kill = "[[step]]\ndo = \"kill\"\nnodes = [0]\n";
    for (steps, rest, expected) in [
        ("[[step]]\ndo = \"kil\"\nnodes = [0]\n", HOLD, "did you mean \"kill\"?"),
        ("[[step]]\ndo = \"kill\"\nndoes = [0]\n", HOLD, "did you mean \"nodes\"?"),
        ("[[step]]\ndo = \"kill\"\nnodes = [\"leadr\"]\n", HOLD, "did you mean \"leader\"?"),
        ("[[step]]\ndo = \"kill\"\n", HOLD, "step 1 (kill): `nodes` is missing"),
        ("[[step]]\ndo = \"kill\"\nnodes = [0]\npercent = 3\n", HOLD, "step 1 (kill): kill does not accept `percent`"),
        ("[[step]]\ndo = \"delay\"\nnodes = [0]\n", HOLD, "step 1 (delay): delay needs `delay`"),
        ("[[step]]\ndo = \"kill\"\nnodes = [0]\nfor = -1\n", HOLD, "-1 is not between 0 and 24h"),
        ("[[step]]\ndo = \"kill\"\nnodes = [0]\nfor = \"5 x\"\n", HOLD, "is not a duration; write for example 30s"),
        ("[[step]]\ndo = \"kill\"\nnodes = [\"owner-of:9\"]\n", HOLD, "there is no service 9; [load] has 6"),
        (
            kill,
            "[hold]\nchecks = [\"agreemnt\"]\n",
            "[hold]: there is no check \"agreemnt\"; did you mean \"agreement\"?",
        ),
        (&format!("{kill}[[step]]\ndo = \"wait-ready\""), HOLD, "step 2 waits for a node that nothing starts"),
        ("[[step]]\ndo = \"pause-database\"\nnodes = [0]\n", HOLD, "pause-database does not accept `nodes`"),
        ("[[step]]\ndo = \"restore-database\"\n", HOLD, "needs configuration changes to undo"),
        ("[[step]]\ndo = \"cut-host\"\ntimes = 2\n", HOLD, "can be cut off only once"),
        (kill, "[hold]\nchecks = []\n", "`checks` is empty"),
        (kill, "[hold]\nchecks = [\"no-lost-write\"]\n", "needs persistent data"),
        (kill, "[hold]\nchecks = [\"no-zombie\"]\n", "the check \"no-zombie\" needs clients that die"),
        (kill, "[hold]\nchecks = [\"sync-latency\"]\n", "the check \"sync-latency\" needs a probe"),
        (kill, "[hold]\nchecks = [\"no-lost-config\"]\n", "needs configurations"),
        (kill, &format!("{HOLD}[strict]\nchecks = [\"no-zombi\"]\n"), "did you mean \"no-zombie\"?"),
        (kill, "[lode]\nservices = 1\n[hold]\nchecks = [\"agreement\"]\n", "did you mean \"load\"?"),
    ] {
        let text = told(steps, rest);
        assert!(text.contains(expected), "{text}");
    }
    assert!(told("", "").contains("step"), "a file without steps");
}

#[test]
fn a_percentage_in_quotes_is_refused_with_the_number_to_write() {
    let step = |percent: &str| format!("[[step]]\ndo = \"loss\"\nnodes = [0]\npercent = {percent}\n");
    for (written, advice) in [("\"1%\"", "write percent = 1"), ("\"2.5 %\"", "write percent = 2.5")] {
        let message = told(&step(written), HOLD);
        assert!(message.starts_with("line 6: ") && message.ends_with(advice), "{message}");
    }
    for (written, percent) in [("1", 1.0), ("2.5", 2.5)] {
        let scenario = Scenario::parse("x", &format!("{HEAD}{}{HOLD}", step(written))).unwrap();
        assert_eq!(scenario.steps[0].percent, Some(percent));
    }
}

#[test]
fn a_node_number_must_exist_in_the_target() {
    for keys in [
        "step = [{ do = 'kill', nodes = [3] }]",
        "step = [{ do = 'partition', nodes = [0], from = [3] }]",
        "step = [{ do = 'heal' }]\nload = { probe = [0, 3] }",
    ] {
        let scenario = Scenario::parse("x", &format!("{HEAD}{keys}\n{HOLD}")).unwrap();
        let message = format!("{:#}", scenario.check_node_numbers(3).unwrap_err());
        assert!(message.contains("there is no node 3") && message.contains("up to 2"), "{message}");
        scenario.check_node_numbers(4).unwrap();
        // The scenario needs three nodes, so a smaller target is skipped and not refused.
        scenario.check_node_numbers(1).unwrap();
    }
    for scenario in Scenario::all(&folder()).unwrap() {
        scenario.check_node_numbers(scenario.needs.nodes).unwrap();
    }
}

#[test]
fn a_time_has_a_unit_or_is_in_seconds() {
    let steps = "step = [{ do = 'clock', nodes = [0], by = '-1h', for = '1m30s', after = 0.5 }]\n";
    let hold =
        "hold = { checks = ['agreement'], agree-within = '2s', gone-within = { tandem = '1m', nacos = 2, mixed = 3 } }";
    let scenario = Scenario::parse("x", &format!("{HEAD}{steps}{hold}")).unwrap();
    let step = &scenario.steps[0];
    assert_eq!((step.by, step.lasts), (Some(-3600.0), Some(Seconds::new(90))));
    assert_eq!(step.after.unwrap().get(), Duration::from_millis(500));
    let limits = scenario.limits(Shape::Tandem);
    assert_eq!((limits.agree_within.as_secs(), limits.gone_within.as_secs()), (2, 60));
}

#[test]
fn every_scenario_of_the_project_gives_every_product_the_same_limits() {
    for scenario in Scenario::all(&folder()).unwrap() {
        let limits = scenario.limits(Shape::Tandem);
        assert_eq!([limits; 2], [Shape::Nacos, Shape::Mixed].map(|shape| scenario.limits(shape)), "{}", scenario.name);
        let has_fault = scenario.steps.iter().any(|step| step.action != Action::Heal);
        let outlasts_nacos_timer = limits.agree_within.min(limits.gone_within) > Duration::from_secs(180);
        assert!(outlasts_nacos_timer || !has_fault, "{}", scenario.name);
    }
}

#[test]
fn a_strict_run_has_more_checks_and_never_a_longer_limit() {
    let steps = "step = [{ do = 'heal' }]\n";
    let requirements = "hold = { checks = ['agreement'], gone-within = 20 }\n\
                        strict = { checks = ['no-resurrection'], gone-within = { tandem = 10, nacos = 30, mixed = 30 } }";
    let usual = Scenario::parse("x", &format!("{HEAD}{steps}{requirements}")).unwrap();
    let strict = usual.clone().strictly();
    assert_eq!(usual.hold.checks, ["agreement"]);
    assert_eq!(strict.hold.checks, ["agreement", "no-resurrection"]);
    let seconds = |scenario: &Scenario, shape| {
        let limits = scenario.limits(shape);
        [Some(limits.agree_within), Some(limits.gone_within), limits.visible_within].map(|it| Some(it?.as_secs()))
    };
    assert_eq!(seconds(&usual, Shape::Tandem), [Some(240), Some(20), None]);
    assert_eq!(seconds(&strict, Shape::Tandem), [Some(3), Some(10), Some(1)]);
    assert_eq!(seconds(&strict, Shape::Nacos), [Some(45), Some(20), None]);
}

#[test]
fn an_upgrade_needs_a_node_of_a_former_commit() {
    let scenario = Scenario::read(&folder().join("rolling-upgrade.toml"), &[]).expect("the scenario");
    assert_eq!(scenario.unsuitable(Shape::Tandem, 3, true), None);
    assert!(scenario.unsuitable(Shape::Tandem, 3, false).is_some_and(|it| it.contains("nothing to upgrade")));
}

#[test]
fn an_unknown_scenario_brings_the_nearest() {
    let all = [Scenario::parse("rolling-restart", &format!("{HEAD}[[step]]\ndo = \"heal\"\n{HOLD}")).expect("one")];
    let error = Scenario::named(&all, &["rolling-restat"]).expect_err("must be refused").to_string();
    assert_eq!(error, "there is no scenario \"rolling-restat\"; did you mean \"rolling-restart\"?");
}

#[test]
fn the_examples_of_the_documentation_are_scenarios() {
    for page in ["../../docs/faults.md", "../../docs/scenario-files.md"] {
        let text = std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(page)).expect(page);
        let example = text.split("```toml\n").nth(1).and_then(|it| it.split("```").next()).expect("an example");
        Scenario::parse("example", example).unwrap_or_else(|error| panic!("{page}: {error:#}"));
    }
}
