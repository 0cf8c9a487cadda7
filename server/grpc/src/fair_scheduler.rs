//! Shares the processors fairly between the addresses of clients.
//!
//! The runtime is fair between tasks, but one host can open thousands of connections with hundreds of calls each. Everybody
//! else would wait behind them. So the tasks of a busy address take turns, and wait in a queue of their own.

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

/// An address is busy after this much work within a [`WINDOW`]. Until then it needs no turns, which cost wake-ups.
const BUSY_AFTER: Duration = Duration::from_millis(15);
const WINDOW: Duration = Duration::from_millis(200);
/// After this much work for a busy address, the other tasks of the thread run first.
const TIME_SLICE: Duration = Duration::from_millis(1);

thread_local! {
    /// When the turn began that this thread works in.
    static TURN_BEGAN: Cell<Option<Instant>> = const { Cell::new(None) };
}

/// The turns of all addresses that have a connection.
#[derive(Debug, Default)]
pub(crate) struct FairScheduler(Mutex<HashMap<IpAddr, Arc<AddressScheduler>>>);

impl FairScheduler {
    pub(crate) fn of(&self, address: IpAddr) -> Arc<AddressScheduler> {
        let mut all = self.0.lock();
        if all.len() == all.capacity() {
            all.retain(|_, scheduler| Arc::strong_count(scheduler) > 1);
            let kept = all.len();
            all.reserve(kept);
        }
        Arc::clone(all.entry(address).or_insert_with(AddressScheduler::new))
    }
}

/// The turns of one address. While it is busy, it may use half of the worker threads at a time.
#[derive(Debug)]
pub(crate) struct AddressScheduler {
    threads: Semaphore,
    used: Mutex<CpuUsage>,
}

/// The time that the work of an address has taken.
#[derive(Debug)]
struct CpuUsage {
    window_began: Instant,
    in_window: Duration,
    in_slice: Duration,
}

impl AddressScheduler {
    fn new() -> Arc<Self> {
        let threads = Handle::current().metrics().num_workers().div_ceil(2);
        let used = CpuUsage { window_began: Instant::now(), in_window: Duration::ZERO, in_slice: Duration::ZERO };
        Arc::new(AddressScheduler { threads: Semaphore::new(threads), used: Mutex::new(used) })
    }

    /// Starts work in a turn. After its first wait it needs no turn, because it may hold locks that other clients need.
    pub(crate) async fn start<T>(&self, mut work: Pin<&mut (impl Future<Output = T> + ?Sized)>) -> T {
        match self.poll_in_turn(work.as_mut()).await {
            Poll::Ready(done) => done,
            Poll::Pending => work.await,
        }
    }

    /// Runs every step of the work in a turn. The work must hold no lock while it waits.
    pub(crate) async fn run<T>(&self, mut work: Pin<&mut impl Future<Output = T>>) -> T {
        loop {
            match self.poll_in_turn(work.as_mut()).await {
                Poll::Ready(done) => return done,
                Poll::Pending => futures::pending!(),
            }
        }
    }

    async fn poll_in_turn<T>(&self, work: Pin<&mut (impl Future<Output = T> + ?Sized)>) -> Poll<T> {
        // Work within a turn is part of it, until its time is used up.
        if TURN_BEGAN.get().is_some_and(|began| began.elapsed() < TIME_SLICE) {
            return futures::poll!(work);
        }
        let _turn = self.turn().await;
        let began = Instant::now();
        let outer = TURN_BEGAN.replace(Some(began));
        let polled = futures::poll!(work);
        TURN_BEGAN.set(outer);
        let (took, mut used) = (began.elapsed(), self.used.lock());
        if began >= used.window_began + WINDOW {
            (used.window_began, used.in_window) = (began, Duration::ZERO);
        }
        used.in_window += took;
        used.in_slice += took;
        polled
    }

    /// Waits for a turn, if the address is busy.
    async fn turn(&self) -> Option<SemaphorePermit<'_>> {
        if self.used.lock().in_window < BUSY_AFTER {
            return None;
        }
        let turn = self.threads.acquire().await.ok();
        if self.used.lock().in_slice >= TIME_SLICE {
            // The turn is kept meanwhile, so that other tasks of this address move from the run queue to its own queue.
            tokio::task::yield_now().await;
            self.used.lock().in_slice = Duration::ZERO;
        }
        turn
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
        let (all, order) = (FairScheduler::default(), Arc::new(Mutex::new(Vec::new())));
        let call = |host| {
            let (scheduler, order) = (all.of(address(host)), Arc::clone(&order));
            let work = async move {
                std::thread::sleep(TIME_SLICE);
                order.lock().push(host);
            };
            tokio::spawn(async move { scheduler.start(pin!(work)).await })
        };
        futures::future::try_join_all([1; 100].into_iter().chain([2]).map(call)).await.unwrap();
        assert!(order.lock()[..25].contains(&2), "{order:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn work_within_a_turn_needs_another_only_when_the_time_is_used_up() {
        let scheduler = AddressScheduler::new();
        scheduler.used.lock().in_window = BUSY_AFTER;
        let work = async {
            let inner = || futures::FutureExt::now_or_never(scheduler.start(pin!(async {})));
            let at_once = inner();
            TURN_BEGAN.set(Some(Instant::now() - TIME_SLICE));
            [at_once, inner()]
        };
        assert_eq!(scheduler.start(pin!(work)).await, [Some(()), None]);
        assert_eq!(TURN_BEGAN.get(), None);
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
