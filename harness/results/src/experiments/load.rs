//! Requests at a fixed rate, and at full speed.

use super::About;

/// What the experiments of this kind share.
pub const ABOUT: About = About {
    stat: "p99",
    smaller: "faster",
    larger: "slower",
    method: "Every target gets the same requests, over connections that are spread evenly over its nodes.",
    ..About::TIME
};

/// The method of rows that were measured at a fixed rate.
pub const OPEN_LOOP_METHOD: &str = "Figures with a rate in their name are measured in an open loop. The send time of \
    every request is fixed before the run, and latency counts from that time even if the request was sent later. A \
    server that stalls is therefore charged for every request that was due during the stall. The load generator's own \
    lag is measured separately, and is shown below the table of figures.";

/// The method of rows that were measured at full speed.
pub const SATURATION_METHOD: &str = "Throughput and CPU time are measured at saturation: every connection sends its \
    next request as soon as it has received the previous response. The throughput is sampled four times a second. The \
    total CPU time of all nodes is divided by the number of responses.";

/// The note of a row that had its own warm-up in every round. Reports find such rows by it.
pub const WARMED_UP: &str = "every round had its own warm-up";

/// Registrations under load.
pub const REGISTER: About = About {
    name: "load-register",
    title: "Registrations under load",
    does: "answers registrations under load in",
    ..ABOUT
};

/// Heartbeats under load.
pub const BEAT: About =
    About { name: "load-beat", title: "Heartbeats under load", does: "answers heartbeats under load in", ..ABOUT };

/// Queries under load.
pub const QUERY: About =
    About { name: "load-query", title: "Queries under load", does: "answers queries under load in", ..ABOUT };

/// Publishes of configurations under load.
pub const PUBLISH: About = About {
    name: "load-publish",
    title: "Configuration publishes under load",
    does: "answers publishes under load in",
    ..ABOUT
};

/// Reads of configurations under load.
pub const READ: About =
    About { name: "load-read", title: "Configuration reads under load", does: "answers reads under load in", ..ABOUT };

/// End of the note about a worker that died. Reports find the note by it.
pub const LOST: &str = "requests count as failed";

/// Beginning of the note that says whether a server's publishes are durable. Reports find the note by it.
pub const DURABLE: &str = "a publish is on a majority's disks before it is acknowledged";

/// Label of rows with the processor time per 1,000 calls: of the servers, or of the generator.
pub const PROCESSOR_TIME_OF: &str = "processor_time_per_1000_calls_of";

/// Value of [`PROCESSOR_TIME_OF`] for all nodes of the target together.
pub const SERVERS: &str = "servers";

/// Label of rows that do not measure the target.
pub const MEASURE: &str = "measure";

/// Value of [`MEASURE`]: how much later than due the generator sent a call although a connection was free, ms.
pub const GENERATOR_LAG: &str = "generator lag";
