//! Shares the processors fairly between the addresses of clients.
//!
//! Tokio is fair between tasks, but one host can open thousands of connections with hundreds of calls each. All other clients
//! would wait behind those tasks. So this module measures the CPU time of each address. While an address is *busy*, its tasks
//! need a permit to run, and wait for it in the address's own queue instead of tokio's.
//!
//! A *step* is one poll of a future.

use std::cell::Cell;
use std::collections::HashMap;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;

/// An address is busy after this much work within a [`WINDOW`]. Until then it needs no permits, which cost wake-ups.
const BUSY_AFTER: Duration = Duration::from_millis(15);
const WINDOW: Duration = Duration::from_millis(200);
/// After this much work for a busy address, the other tasks of the thread run first.
const TIME_SLICE: Duration = Duration::from_millis(1);

thread_local! {
    /// When the scheduled step began that this thread is running, if there is one.
    static STEP_BEGAN: Cell<Option<Instant>> = const { Cell::new(None) };
}

/// The schedulers of all addresses that have a connection.
#[derive(Debug, Default)]
pub(crate) struct FairScheduler(Mutex<HashMap<IpAddr, Arc<AddressScheduler>>>);

impl FairScheduler {
    /// Returns the scheduler that all connections from this address share.
    pub(crate) fn of(&self, address: IpAddr) -> Arc<AddressScheduler> {
        let mut all = self.0.lock();
        // Unused entries are removed whenever the map would grow. Reserving as much again keeps that rare.
        if all.len() == all.capacity() {
            all.retain(|_, scheduler| Arc::strong_count(scheduler) > 1);
            let kept = all.len();
            all.reserve(kept);
        }
        Arc::clone(all.entry(address).or_insert_with(AddressScheduler::new))
    }
}

/// Schedules the work of one address. While the address is busy, it may use half of the worker threads at a time.
#[derive(Debug)]
pub(crate) struct AddressScheduler {
    threads: Semaphore,
    usage: Mutex<CpuUsage>,
}

/// The CPU time that the work of an address has taken.
#[derive(Debug)]
struct CpuUsage {
    window_began: Instant,
    in_window: Duration,
    /// The time since the address last let other tasks run first.
    in_slice: Duration,
}

impl CpuUsage {
    fn add_step(&mut self, began: Instant, took: Duration) {
        if began >= self.window_began + WINDOW {
            self.window_began = began;
            self.in_window = Duration::ZERO;
        }
        self.in_window += took;
        self.in_slice += took;
    }
}

impl AddressScheduler {
    fn new() -> Arc<Self> {
        let threads = Handle::current().metrics().num_workers().div_ceil(2);
        let usage = CpuUsage { window_began: Instant::now(), in_window: Duration::ZERO, in_slice: Duration::ZERO };
        Arc::new(AddressScheduler { threads: Semaphore::new(threads), usage: Mutex::new(usage) })
    }

    /// Runs work, and schedules only its first step. Later steps run freely, because the work may then hold locks that other
    /// clients need.
    pub(crate) async fn schedule_first_step<T>(&self, mut work: Pin<&mut (impl Future<Output = T> + ?Sized)>) -> T {
        match self.run_step(work.as_mut()).await {
            Poll::Ready(done) => done,
            Poll::Pending => work.await,
        }
    }

    /// Runs work, and schedules every step. The work must hold no lock while it waits.
    pub(crate) async fn schedule_every_step<T>(&self, mut work: Pin<&mut impl Future<Output = T>>) -> T {
        loop {
            match self.run_step(work.as_mut()).await {
                Poll::Ready(done) => return done,
                Poll::Pending => futures::pending!(),
            }
        }
    }

    async fn run_step<T>(&self, work: Pin<&mut (impl Future<Output = T> + ?Sized)>) -> Poll<T> {
        // Work that a scheduled step starts is part of that step, until the time slice is used up.
        if STEP_BEGAN.get().is_some_and(|began| began.elapsed() < TIME_SLICE) {
            return futures::poll!(work);
        }
        let _permit = self.permit_if_busy().await;
        let began = Instant::now();
        let outer = STEP_BEGAN.replace(Some(began));
        let polled = futures::poll!(work);
        STEP_BEGAN.set(outer);
        let took = began.elapsed();
        self.usage.lock().add_step(began, took);
        polled
    }

    /// Waits for a permit, if the address is busy.
    async fn permit_if_busy(&self) -> Option<SemaphorePermit<'_>> {
        if self.usage.lock().in_window < BUSY_AFTER {
            return None;
        }
        let permit = self.threads.acquire().await.ok();
        if self.usage.lock().in_slice >= TIME_SLICE {
            // The permit is kept meanwhile, so that the other tasks of this address move from tokio's queue to the semaphore's.
            tokio::task::yield_now().await;
            self.usage.lock().in_slice = Duration::ZERO;
        }
        permit
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use super::*;

    fn address(number: u32) -> IpAddr {
        IpAddr::from(number.to_be_bytes())
    }

    #[tokio::test]
    async fn a_client_overtakes_the_queue_of_a_busy_address() {
        let all = FairScheduler::default();
        let order = Arc::new(Mutex::new(Vec::new()));
        let call = |host| {
            let scheduler = all.of(address(host));
            let order = Arc::clone(&order);
            let work = async move {
                std::thread::sleep(TIME_SLICE);
                order.lock().push(host);
            };
            tokio::spawn(async move { scheduler.schedule_first_step(pin!(work)).await })
        };
        futures::future::try_join_all([1; 100].into_iter().chain([2]).map(call)).await.unwrap();
        assert!(order.lock()[..25].contains(&2), "{order:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn nested_work_needs_its_own_permit_only_after_the_time_slice() {
        let scheduler = AddressScheduler::new();
        scheduler.usage.lock().in_window = BUSY_AFTER;
        let work = async {
            let inner = || futures::FutureExt::now_or_never(scheduler.schedule_first_step(pin!(async {})));
            let at_once = inner();
            STEP_BEGAN.set(Some(Instant::now() - TIME_SLICE));
            [at_once, inner()]
        };
        assert_eq!(scheduler.schedule_first_step(pin!(work)).await, [Some(()), None]);
        assert_eq!(STEP_BEGAN.get(), None);
    }

    #[tokio::test]
    async fn addresses_without_connections_are_forgotten() {
        let all = FairScheduler::default();
        let connected = all.of(address(0));
        (1..10_000).for_each(|number| drop(all.of(address(number))));
        assert!(all.0.lock().len() < 100);
        assert!(Arc::ptr_eq(&connected, &all.of(address(0))));
    }
}
