//! The parts of an application with an official SDK. Scenarios and benchmarks use the same ones, and differ in what they record.
//!
//! - [`Application`]: keeps an instance and subscriptions over gRPC, and tells a [`Witness`] what happens
//! - [`Listener`]: waits for the changes of a configuration
//! - [`PushSocket`]: receives the lists that are pushed to HTTP clients

mod application;
mod listener;
mod push_socket;

use std::time::Duration;

use serde::Deserialize;

pub use self::application::{Application, Attempt, Request, Served, Witness};
pub use self::listener::{Listener, Notice};
pub use self::push_socket::{PushSocket, Pushed};
use crate::nacos::ListedHost;

/// The interval of the health checks of a gRPC connection.
const HEALTH_PERIOD: Duration = Duration::from_secs(5);

/// The request by which a node asks a client to move.
const RESET: &str = "ConnectResetRequest";

/// The list in a push over gRPC, or in the response to a subscription.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PushedList {
    /// The instances.
    pub hosts: Vec<ListedHost>,
    /// The time with which the node has stamped it.
    #[serde(default)]
    pub last_ref_time: u64,
}

impl PushedList {
    /// The list in the JSON of a message, if it has one.
    #[must_use]
    pub fn in_message(json: &[u8]) -> Option<Self> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct WithList {
            service_info: PushedList,
        }
        serde_json::from_slice::<WithList>(json).ok().map(|message| message.service_info)
    }
}
