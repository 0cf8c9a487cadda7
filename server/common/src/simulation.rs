//! Several nodes in one process, for simulations: each task sees the time, the randomness and the network of its node.
//! Releases are built without it.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use futures::future::{BoxFuture, Either};
use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

use crate::flaw::Flaw;
use crate::peers::transport::{AnswerBody, Call, PeerError};

/// The wall time at the beginning of every world, ms since the epoch.
const EPOCH_MS: i64 = 1_700_000_000_000;

thread_local! {
    static CURRENT: RefCell<Option<Arc<Process>>> = const { RefCell::new(None) };
    /// When the world of this thread began.
    static BEGAN: Cell<Option<Instant>> = const { Cell::new(None) };
}

/// What connects the nodes of a simulation.
pub trait Network: Send + Sync {
    /// Sends a call from a node.
    fn call(&self, from: usize, call: Call, connect_timeout: Duration) -> BoxFuture<'_, Answer>;
    /// Connects without sending anything.
    fn reach<'a>(&'a self, from: usize, address: &'a str, limit: Duration) -> BoxFuture<'a, Result<(), PeerError>>;
    /// The random factor for pauses.
    fn jitter(&self) -> f64;
    /// Notes that a task of this node panicked.
    fn panicked(&self, node: usize);
}

/// The answer to a call.
pub type Answer = Result<http::Response<AnswerBody>, PeerError>;

/// The process of a node, from its start to its end.
pub struct Process {
    node: usize,
    network: Arc<dyn Network>,
    scheduler: Arc<Scheduler>,
    flaw: Option<Flaw>,
    /// Offset of the wall clock of the node, ms.
    clock_ahead_ms: i64,
    /// Cancelled when the node is killed.
    pub died: CancellationToken,
    /// Set while the node is paused: the tasks to wake when it continues.
    paused: Mutex<Option<Vec<Waker>>>,
}

impl std::fmt::Debug for Process {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Process").field("node", &self.node).finish_non_exhaustive()
    }
}

impl Process {
    /// Starts the process of a node, maybe with a planted bug and a wrong clock.
    pub fn new(
        node: usize,
        network: Arc<dyn Network>,
        scheduler: Arc<Scheduler>,
        flaw: Option<Flaw>,
        clock_ahead_ms: i64,
    ) -> Arc<Self> {
        let (died, paused) = (CancellationToken::new(), Mutex::new(None));
        Arc::new(Process { node, network, scheduler, flaw, clock_ahead_ms, died, paused })
    }

    /// Stops all tasks of the node until [`Self::resume`].
    pub fn pause(&self) {
        self.paused.lock().get_or_insert_default();
    }

    /// Lets the tasks of the node continue.
    pub fn resume(&self) {
        for waker in self.paused.lock().take().into_iter().flatten() {
            waker.wake();
        }
    }

    /// Whether the node is paused.
    pub fn is_paused(&self) -> bool {
        self.paused.lock().is_some()
    }

    /// Runs a function as a task of this process.
    pub fn within<T>(self: &Arc<Self>, work: impl FnOnce() -> T) -> T {
        let before = CURRENT.replace(Some(Arc::clone(self)));
        let result = work();
        CURRENT.set(before);
        result
    }

    /// Assigns work to this process.
    pub fn run<F: Future>(self: Arc<Self>, work: F) -> NodeTask<F> {
        let death = Box::pin(self.died.clone().cancelled_owned());
        let number = self.scheduler.enroll();
        NodeTask { process: self, death, number, work: Some(Box::pin(work)) }
    }

    /// Sends a call to another node.
    pub async fn call(&self, call: Call, connect_timeout: Duration) -> Answer {
        self.network.call(self.node, call, connect_timeout).await
    }

    /// Connects to another node without sending anything.
    pub async fn reach(&self, address: &str, limit: Duration) -> Result<(), PeerError> {
        self.network.reach(self.node, address, limit).await
    }

    /// The random factor for pauses.
    pub fn jitter(&self) -> f64 {
        self.network.jitter()
    }
}

/// The process of the current task.
pub fn current() -> Option<Arc<Process>> {
    CURRENT.with_borrow(Clone::clone)
}

/// Whether a test planted this bug in the current process.
pub fn is_broken(flaw: Flaw) -> bool {
    CURRENT.with_borrow(|current| current.as_ref().is_some_and(|process| process.flaw == Some(flaw)))
}

/// The wall time in a world. `None` outside of simulations.
pub fn now_ms() -> Option<i64> {
    let began = BEGAN.get()?;
    let ahead = CURRENT.with_borrow(|current| current.as_ref().map_or(0, |process| process.clock_ahead_ms));
    Some(EPOCH_MS + began.elapsed().as_millis() as i64 + ahead)
}

/// Marks this thread as part of a world, until dropped.
#[derive(Debug)]
pub struct Clock;

impl Clock {
    /// The world begins now.
    pub fn start() -> Self {
        BEGAN.set(Some(Instant::now()));
        Clock
    }
}

impl Drop for Clock {
    fn drop(&mut self) {
        BEGAN.set(None);
    }
}

/// Time since the world began, ms.
pub fn elapsed_ms() -> u64 {
    BEGAN.get().map_or(0, |began| began.elapsed().as_millis() as u64)
}

/// Draws the next task among those that can continue. That tries many orders and makes each follow from the seed,
/// because the order in which tokio wakes waiting tasks varies.
#[derive(Debug)]
pub struct Scheduler(Mutex<Waiting>);

#[derive(Debug)]
struct Waiting {
    rng: SmallRng,
    tasks: u64,
    ready: BTreeMap<u64, Waker>,
    /// The task that runs now.
    running: Option<u64>,
    /// How many tasks asked to run, and how many had asked when the dispatcher last looked.
    asked: u64,
    seen: u64,
    dispatcher: Option<Waker>,
}

impl Scheduler {
    /// A scheduler that draws by this seed.
    pub fn new(seed: u64) -> Self {
        let (rng, ready) = (SmallRng::seed_from_u64(!seed), BTreeMap::new());
        Scheduler(Mutex::new(Waiting { rng, tasks: 0, ready, running: None, asked: 0, seen: 0, dispatcher: None }))
    }

    fn enroll(&self) -> u64 {
        let mut waiting = self.0.lock();
        waiting.tasks += 1;
        waiting.tasks
    }

    /// Whether this task may run now. Otherwise it waits until the scheduler chooses it.
    fn take(&self, task: u64, waker: &Waker) -> bool {
        let mut waiting = self.0.lock();
        if waiting.running == Some(task) {
            return true;
        }
        if waiting.ready.insert(task, waker.clone()).is_none() {
            waiting.asked += 1;
        }
        waiting.wake_dispatcher();
        false
    }

    /// The task has run, or is gone.
    fn done(&self, task: u64) {
        let mut waiting = self.0.lock();
        waiting.ready.remove(&task);
        if waiting.running == Some(task) {
            waiting.running = None;
        }
        waiting.wake_dispatcher();
    }

    /// Chooses tasks for ever.
    pub async fn dispatch(&self) {
        std::future::poll_fn(|context| {
            let mut waiting = self.0.lock();
            if waiting.asked != waiting.seen {
                // More tasks may be about to ask. After one round of the queue without a new one, all have asked.
                waiting.seen = waiting.asked;
                context.waker().wake_by_ref();
                return Poll::Pending;
            }
            waiting.dispatcher = Some(context.waker().clone());
            if waiting.running.is_none() && !waiting.ready.is_empty() {
                let count = waiting.ready.len();
                let chosen = waiting.rng.random_range(0..count);
                let task = waiting.ready.keys().nth(chosen).copied();
                if let Some((task, waker)) = task.and_then(|task| waiting.ready.remove_entry(&task)) {
                    waiting.running = Some(task);
                    waker.wake();
                }
            }
            Poll::<()>::Pending
        })
        .await;
    }
}

impl Waiting {
    fn wake_dispatcher(&mut self) {
        if let Some(dispatcher) = self.dispatcher.take() {
            dispatcher.wake();
        }
    }
}

/// Work of a simulated node.
#[derive(Debug)]
pub struct NodeTask<F: Future> {
    process: Arc<Process>,
    death: Pin<Box<WaitForCancellationFutureOwned>>,
    /// The number of the task in the scheduler.
    number: u64,
    /// Until the process dies.
    work: Option<Pin<Box<F>>>,
}

impl<F: Future> Drop for NodeTask<F> {
    fn drop(&mut self) {
        self.process.scheduler.done(self.number);
    }
}

/// Assigns work to the node of the current task, if there is one.
pub fn on_this_node<F: Future>(work: F) -> Either<F, NodeTask<F>> {
    match current() {
        Some(process) => Either::Right(process.run(work)),
        None => Either::Left(work),
    }
}

impl<F: Future> Future for NodeTask<F> {
    type Output = F::Output;

    /// Never ready after its process has died. The work is dropped then.
    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let this = self.get_mut();
        let (process, number) = (&this.process, this.number);
        if this.work.is_some() && this.death.as_mut().poll(context).is_ready() {
            process.within(|| this.work = None);
        }
        let Some(work) = &mut this.work else {
            process.scheduler.done(number);
            return Poll::Pending;
        };
        if let Some(waiting) = process.paused.lock().as_mut() {
            waiting.push(context.waker().clone());
            process.scheduler.done(number);
            return Poll::Pending;
        }
        if !process.scheduler.take(number, context.waker()) {
            return Poll::Pending;
        }
        let polled = catch_unwind(AssertUnwindSafe(|| process.within(|| work.as_mut().poll(context))));
        process.scheduler.done(number);
        polled.unwrap_or_else(|panic| {
            process.network.panicked(process.node);
            resume_unwind(panic)
        })
    }
}
