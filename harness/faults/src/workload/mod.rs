//! Simulated clients, and observers of the servers. All of them write to one history
//! ([`tandem_results::history`]) with monotonic times.
//!
//! - `Population`: services and instances, and their wire format
//! - `Load`: clients of ephemeral instances, over HTTP or gRPC (`connected`); `Subscribers`: receivers of pushes; `Registers`: persistent data
//! - `Settings`: an operator's settings of the load's services and instances; `Locks`: clients that contend for locks
//! - `Configs`: publishes of configurations; `edits`: their updates and removals, with listeners
//! - `Observer`: repeated reads of a node's services; `Probe`: latency of single changes

mod configs;
mod connected;
mod edits;
mod load;
mod locks;
mod observer;
mod population;
mod probe;
mod registers;
mod ring;
mod settings;
mod subscribers;

pub(crate) use configs::Configs;
pub(crate) use load::{Load, SecondHost, Stay};
pub(crate) use locks::Locks;
use observer::Shown;

pub(crate) use observer::Observer;
pub(crate) use population::Population;
pub(crate) use probe::Probe;
pub(crate) use registers::{RegisterPlan, Registers};
pub(crate) use ring::Server;
pub(crate) use settings::Settings;
pub(crate) use subscribers::Subscribers;

use std::sync::Arc;

/// Whether the latest looks at every node show exactly the live instances. The result only ends the waiting; the judge
/// decides on the verdict.
pub(crate) fn all_show(load: &Load, observers: &[Arc<Observer>]) -> bool {
    let services = load.population.services().max(1);
    let mut wanted = vec![Vec::new(); services as usize];
    for index in load.live.lock().iter() {
        if let Some(it) = wanted.get_mut((index % services) as usize) {
            it.push(index / services);
        }
    }
    observers.iter().all(|it| {
        let latest = it.latest.lock();
        let is_right = |(shown, wanted): (&Option<Shown>, &Vec<u32>)| {
            shown.as_ref().is_some_and(|it| it.iter().copied().eq(wanted.iter().map(|it| (*it, true))))
        };
        latest.len() == wanted.len() && latest.iter().zip(&wanted).all(is_right)
    })
}
