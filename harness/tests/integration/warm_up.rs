//! Every round of a load has its own warm-up, however the target was named.

use tandem::results::experiments::load::WARMED_UP;
use tandem_targets::launch;

use crate::{bench, options};

#[tokio::test(flavor = "multi_thread")]
async fn each_kind_of_load_is_warmed_up_in_every_round_at_every_target() {
    let server = launch(&"tandem".parse().unwrap(), &options()).await.unwrap();
    let url = server.nodes[0].base_url();
    // A warm-up of a single period cannot find a steady rate, so each one leaves a note with its round.
    let flags = "--kind beat,query --rate 0 --warm-up 250ms --duration 250ms --connections 2 --rounds 2 --full-speed";
    let command = format!("load tandem running={url} {flags}");
    let (_, _, results) = bench(&Vec::from_iter(command.split(' ')));
    let rates: Vec<_> = results.measurements.iter().filter(|row| row.unit == "1/s").collect();
    assert_eq!(rates.len(), 4);
    for row in rates {
        let unsteady = |round| format!("round {round}: the warm-up ended before the rate was steady");
        assert_eq!(row.notes, [WARMED_UP.to_owned(), unsteady(1), unsteady(2)], "{} {}", row.target, row.experiment);
        assert!(row.not_warm);
    }
}
