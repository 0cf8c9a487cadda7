//! Tests that the section "Method" describes what a run did.

use tandem_results::Results;
use tandem_results::experiments::burst;
use tandem_results::experiments::load::WARMED_UP;

use super::figures::released;
use super::markdown;

fn section(results: &Results, title: &str) -> String {
    markdown(results).split(&format!("\n## {title}")).nth(1).unwrap().split("\n## ").next().unwrap().to_owned()
}

#[test]
fn a_run_at_saturation_describes_no_open_loop() {
    let method = section(&released("7834b002-20270109-030712-load"), "Method");
    assert!(method.contains("at saturation") && !method.contains("in an open loop"), "{method}");
}

#[test]
fn an_open_loop_has_the_lag_of_its_generator_where_the_method_says() {
    let results = released("1f58d26-20261220-015502-standard");
    let method = section(&results, "Method");
    assert!(method.contains("in an open loop") && method.contains("is shown below the table of figures"), "{method}");
    let lag = crate::format::value(results.run.load.generator_lag_p99_ms.unwrap(), "ms");
    let figures = section(&results, "Figures");
    assert!(figures.lines().any(|line| line.contains("load generator") && line.contains(&lag)), "{figures}");
}

#[test]
fn the_warm_up_is_described_as_the_rows_record_it() {
    let mut results = released("7834b002-20270109-030712-load");
    let method = section(&results, "Method");
    assert!(method.contains("only once") && !method.contains("In every round"), "{method}");
    results.measurements.iter_mut().for_each(|row| row.notes = vec![WARMED_UP.to_owned()]);
    let method = section(&results, "Method");
    assert!(method.contains("In every round") && !method.contains("only once"), "{method}");
}

#[test]
fn a_burst_has_its_size_and_both_of_its_clocks() {
    let mut results = released("fcccfc17-20270105-090846-overview");
    for row in results.measurements.iter_mut().filter(|row| row.experiment == burst::NAME) {
        row.notes.push(format!("{}70 registrations in 7 services", burst::SIZE));
    }
    let method = section(&results, "Method");
    assert_eq!(method.matches("A burst has 70 registrations in 7 services.").count(), 1, "{method}");
    assert!(method.contains("when the first registration is sent. It is the headline figure"), "{method}");
    assert!(method.contains("counts from the last acknowledgement"), "{method}");
}
