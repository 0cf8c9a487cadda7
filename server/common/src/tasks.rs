//! Background work of a node: started in one place, and stopped together.

use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::{JoinHandle, block_in_place};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{debug, error, warn};

/// Runs a task of this node in the background.
pub fn spawn<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(on_this_node(work))
}

/// Runs work that computes for long, such as reading a list of 50,000 instances. Other tasks of this thread continue on
/// other threads meanwhile.
pub async fn apart<T>(work: impl Future<Output = T>) -> T {
    let runtime = Handle::current();
    match runtime.runtime_flavor() {
        RuntimeFlavor::MultiThread => block_in_place(|| runtime.block_on(work)),
        _ => work.await,
    }
}

/// Waits for something that other threads give back, such as a lock. Other tasks of this thread continue on other
/// threads meanwhile.
pub fn wait<T>(blocking: impl FnOnce() -> T) -> T {
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => block_in_place(blocking),
        _ => blocking(),
    }
}

/// Work on more bytes than this is too long for a thread that also serves heartbeats.
pub const LARGE_BYTES: usize = 256 * 1024;

/// Does work on this many bytes. Other tasks, such as heartbeats, go on meanwhile.
pub fn apart_if_large<T>(bytes: usize, work: impl FnOnce() -> T) -> T {
    if bytes > LARGE_BYTES { wait(work) } else { work() }
}

/// Handles items on all processors at once, and returns when all are done. A runtime with one thread, such as that of a
/// simulation, handles them in order.
pub fn on_all_processors<T: Send>(items: Vec<T>, handle: impl Fn(T) + Sync) {
    let runtime = Handle::try_current().ok().filter(|it| it.runtime_flavor() == RuntimeFlavor::MultiThread);
    let Some(runtime) = runtime else { return items.into_iter().for_each(handle) };
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let items = Mutex::new(items.into_iter());
    let work = || {
        let _entered = runtime.enter();
        std::iter::from_fn(|| items.lock().next()).for_each(&handle);
    };
    wait(|| {
        std::thread::scope(|scope| {
            for _ in 0..threads {
                scope.spawn(work);
            }
        });
    });
}

/// Assigns work to the node of the current task. A process is one node, except in simulations, which have several nodes
/// and stop, pause and kill them separately.
#[cfg(not(feature = "simulation"))]
pub fn on_this_node<F: Future>(work: F) -> F {
    work
}

#[cfg(feature = "simulation")]
pub use crate::simulation::on_this_node;

/// The background tasks of one node. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Tasks {
    tracker: TaskTracker,
    stop: CancellationToken,
    failure: Arc<OnceLock<String>>,
    failed: CancellationToken,
}

impl Tasks {
    /// Runs `work` until it ends or the node stops. When the node stops, the work is dropped at an await. Work that
    /// must finish waits for [`Tasks::stopping`] itself.
    pub fn spawn(&self, name: &'static str, work: impl Future<Output = ()> + Send + 'static) {
        self.spawn_boxed(name, Box::pin(work));
    }

    /// Takes any work as one type: what the runtime needs for a task is compiled once, not for every task.
    fn spawn_boxed(&self, name: &'static str, work: BoxFuture<'static, ()>) {
        let stop = self.stop.clone();
        self.tracker.spawn(on_this_node(async move {
            tokio::select! {
                biased;
                () = stop.cancelled() => {}
                ended = AssertUnwindSafe(work).catch_unwind() => match ended {
                    Ok(()) => debug!(task = name, "task ended"),
                    Err(_) => error!(task = name, "a task panicked"),
                },
            }
        }));
    }

    /// As [`Tasks::spawn`], for work that the node cannot serve without: the node fails when it ends.
    pub fn keep(&self, name: &'static str, work: impl Future<Output = ()> + Send + 'static) {
        self.keep_boxed(name, self.until_stop(Box::pin(work)));
    }

    fn until_stop(&self, work: BoxFuture<'static, ()>) -> BoxFuture<'static, ()> {
        let stop = self.stop.clone();
        Box::pin(async move {
            tokio::select! {
                biased;
                () = stop.cancelled() => {}
                () = work => {}
            }
        })
    }

    /// As [`Tasks::keep`], for work that looks at [`Tasks::stopping`] itself and needs time to finish.
    pub fn keep_until_done(&self, name: &'static str, work: impl Future<Output = ()> + Send + 'static) {
        self.keep_boxed(name, Box::pin(work));
    }

    fn keep_boxed(&self, name: &'static str, work: BoxFuture<'static, ()>) {
        let tasks = self.clone();
        self.tracker.spawn(on_this_node(async move {
            let ended = AssertUnwindSafe(work).catch_unwind().await;
            if !tasks.stop.is_cancelled() {
                let how = if ended.is_ok() { "ended" } else { "panicked" };
                tasks.fail(format!("the background task \"{name}\" {how}"));
            }
        }));
    }

    /// Reports a fatal error: the node is not ready any more, and [`Tasks::failed`] completes. Only the first reason
    /// counts.
    pub fn fail(&self, why: String) {
        if self.failure.set(why).is_ok() {
            error!("this node stops: {}", self.failure.get().map_or("", String::as_str));
            self.failed.cancel();
        }
    }

    /// Whether a fatal error occurred.
    pub fn has_failed(&self) -> bool {
        self.failed.is_cancelled()
    }

    /// Completes at a fatal error.
    pub fn failed(&self) -> impl Future<Output = ()> + Send + 'static {
        self.failed.clone().cancelled_owned()
    }

    /// Completes when the node stops.
    pub fn stopping(&self) -> impl Future<Output = ()> + Send + 'static {
        self.stop.clone().cancelled_owned()
    }

    /// Stops all tasks, and waits at most `bound` until they have ended.
    pub async fn stop(&self, bound: Duration) {
        self.stop.cancel();
        self.tracker.close();
        if tokio::time::timeout(bound, self.tracker.wait()).await.is_err() {
            warn!(tasks = self.tracker.len(), "tasks still running after {} ms are dropped", bound.as_millis());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn stop_drops_endless_work_and_waits_for_the_rest() {
        let tasks = Tasks::default();
        let (done, mut finished) = tokio::sync::oneshot::channel();
        tasks.spawn("endless", std::future::pending());
        let stopping = tasks.stopping();
        tasks.keep_until_done("finishing", async move {
            stopping.await;
            tokio::task::yield_now().await;
            let _ = done.send(());
        });
        tasks.stop(Duration::from_secs(5)).await;
        assert_eq!(finished.try_recv(), Ok(()));
        assert!(!tasks.has_failed(), "all ended as asked");
    }

    #[tokio::test]
    async fn a_node_fails_with_work_it_cannot_serve_without() {
        let panics = async { panic!("on purpose") };
        for (name, work) in [("ends", async {}.boxed()), ("panics", panics.boxed())] {
            let tasks = Tasks::default();
            tasks.spawn("may end", async {});
            tasks.keep(name, work);
            tasks.failed().await;
            assert!(tasks.failure.get().unwrap().contains(name));
        }
    }

    #[test]
    fn every_item_is_handled_once_whatever_the_runtime() {
        for mut builder in [tokio::runtime::Builder::new_current_thread(), tokio::runtime::Builder::new_multi_thread()]
        {
            let handled = Mutex::new(Vec::new());
            builder.build().unwrap().block_on(async {
                on_all_processors((0..1000).collect(), |item| {
                    Handle::current();
                    handled.lock().push(item);
                });
            });
            let mut handled = handled.into_inner();
            handled.sort_unstable();
            assert_eq!(handled, (0..1000).collect::<Vec<_>>());
        }
    }
}
