//! The CPU time of other processes during a run.

/// Name in the record.
pub const NAME: &str = "foreign-cpu";

/// Above this percentage in any turn, a run has a warning and is not published.
pub const PERCENT_MAX: f64 = 10.0;
