//! The loops that send load. They are in this crate to be compiled with optimisation, and are internal to the harness.

mod open_loop;
mod saturation;

pub use open_loop::{Schedule, Sent, send_on_schedule};
pub use saturation::{Saturation, saturate};

/// Context of a task that panicked.
const TASK_FAILED: &str = "a connection of the load generator ended unexpectedly";
