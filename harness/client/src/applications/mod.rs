//! A fleet of applications over gRPC: each has a connection for naming, with an instance and subscriptions, and one for
//! configurations, with a listener. All of them call one shared service, and read one shared configuration.
//!
//! - [`plan`]: the shape of the fleet, and when each change is due
//! - `application`: what one of them knows; `client`: one connection
//! - [`tally`]: what they have seen

mod application;
mod client;
pub mod plan;
pub mod tally;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::task::AbortOnDropHandle;

use self::application::Application;
use self::client::{CALL_LIMIT, Role};
use self::plan::{FleetPlan, LEAD, Phase};
use self::tally::{Cases, Step, Tally};
use crate::{Access, Exchange, NacosClient};

/// Connections that one process opens at a time.
const CONNECTING_MAX: usize = 50;
/// Time between two looks at whether all applications have a change.
const LOOK: Duration = Duration::from_millis(100);
/// Time without a push that then ends the phase. Real Nacos pushes 500 ms after a subscription, and may have a backlog.
pub const AFTERMATH: Duration = Duration::from_millis(1500);

/// The applications of one process. Their connections end with this value.
#[derive(Debug)]
pub struct Applications {
    fleet: Arc<Fleet>,
    /// This process has the instances whose port leaves the first number when divided by the second.
    share: (u16, u16),
    applications: Vec<Arc<Application>>,
    /// By port, and whether it is the connection for configurations.
    clients: HashMap<(u16, bool), AbortOnDropHandle<()>>,
}

/// What all connections of a process share.
#[derive(Debug)]
struct Fleet {
    plan: FleetPlan,
    servers: Arc<[Arc<NacosClient>]>,
    connecting: Arc<Semaphore>,
    present: Mutex<Present>,
}

#[derive(Debug)]
struct Present {
    phase: Phase,
    began: Instant,
    last_push: Instant,
    tally: Tally,
}

impl Present {
    fn begin(phase: Phase) -> Self {
        Self { phase, began: Instant::now(), last_push: Instant::now(), tally: Tally::default() }
    }

    fn step(&mut self, plan: &FleetPlan) -> &mut Step {
        self.tally.steps.entry(self.began.elapsed().div_duration_f64(plan.step(self.phase)) as u32).or_default()
    }
}

impl Fleet {
    fn reconnected(&self, reason: String) {
        self.present.lock().tally.reconnects.add(reason);
    }

    fn pushed(&self, bytes: usize) {
        let mut present = self.present.lock();
        present.last_push = Instant::now();
        let step = present.step(&self.plan);
        step.pushes += 1;
        step.bytes += bytes as u64;
    }

    /// Counts the arrival of changes of a service, or else of the configuration, that were due at these times.
    fn arrived(&self, service: Option<u16>, changes: impl Iterator<Item = (Phase, Duration)>) {
        let mut present = self.present.lock();
        let (phase, now) = (present.phase, present.began.elapsed());
        let step = if service == Some(self.plan.quiet()) { &mut present.tally.quiet } else { present.step(&self.plan) };
        changes.filter(|(of, _)| *of == phase).for_each(|(_, due)| step.arrived(now.saturating_sub(due)));
    }
}

impl Applications {
    /// Prepares share `number` of a fleet that has so many. The plan must be [within its limits](FleetPlan::is_within_limits).
    #[must_use]
    pub fn new(plan: FleetPlan, addresses: Vec<String>, access: Arc<Access>, (number, shares): (u16, u16)) -> Self {
        let own = plan.application_ports().filter(|port| port % shares == number);
        let applications = own.map(|port| Arc::new(Application::new(&plan, port))).collect();
        let fleet = Arc::new(Fleet {
            plan,
            servers: addresses.iter().map(|address| Arc::new(NacosClient::with(address, access.clone()))).collect(),
            connecting: Arc::new(Semaphore::new(CONNECTING_MAX)),
            present: Mutex::new(Present::begin(Phase::Start)),
        });
        Self { fleet, share: (number, shares), applications, clients: HashMap::new() }
    }

    /// Makes the changes of a phase, and waits until all applications have them. The shared configuration must exist. In
    /// [`Phase::Loss`], the caller kills the last node after [`LEAD`].
    ///
    /// # Errors
    /// When the shared configuration cannot be changed.
    pub fn run(&mut self, phase: Phase) -> Exchange<'_, Tally> {
        Box::pin(async move {
            let (fleet, present) = (self.fleet.clone(), Present::begin(phase));
            let began = present.began;
            *fleet.present.lock() = present;
            self.change(phase, began).await?;
            let last_change = began + fleet.plan.length(phase);
            sleep_until(last_change).await;
            let lists = fleet.plan.lists(phase);
            let lacks = || self.applications.iter().filter_map(|it| it.lack(phase, &lists));
            let is_pushed = || fleet.present.lock().last_push.elapsed() < AFTERMATH;
            while last_change.elapsed() < fleet.plan.patience && (is_pushed() || lacks().next().is_some()) {
                sleep(LOOK).await;
            }
            let mut behind = Cases::default();
            lacks().for_each(|lack| behind.add(lack));
            Ok(Tally { behind, ..std::mem::take(&mut fleet.present.lock().tally) })
        })
    }

    async fn change(&mut self, phase: Phase, began: Instant) -> Result<(), crate::ClientError> {
        let (fleet, (number, shares)) = (self.fleet.clone(), self.share);
        let plan = &fleet.plan;
        let is_own = |port: &u16| port % shares == number;
        let due = |port| began + plan.registration(port).1;
        match phase {
            Phase::Start => {
                for port in plan.former_ports().filter(is_own) {
                    self.connect((port, false), due(port), Role::Provider(port, due(port)));
                }
                for application in self.applications.clone() {
                    let port = application.port;
                    self.connect((port, true), due(port), Role::Config(application.clone()));
                    self.connect((port, false), due(port), Role::Naming(application));
                }
            }
            Phase::Rest => {}
            Phase::Deployment => {
                for port in plan.deployed_ports().chain(plan.quiet_ports()).filter(is_own) {
                    self.connect((port, false), due(port) - LEAD, Role::Provider(port, due(port)));
                }
                for port in plan.former_ports().filter(is_own) {
                    sleep_until(due(port + plan.instances)).await;
                    self.clients.remove(&(port, false));
                }
            }
            Phase::Configuration => {
                if let Some(server) = fleet.servers.first().filter(|_| number == 0) {
                    let (mut connection, _stream) = server.connect().await?;
                    let publish = server.api().publish(&plan.data_id(), &FleetPlan::content(phase))?;
                    sleep_until(began + LEAD).await;
                    connection.send(&publish, CALL_LIMIT).await?;
                }
            }
            Phase::Loss => {
                if let Some(port) = Some(plan.last_port()).filter(is_own) {
                    self.connect((port, false), began, Role::Provider(port, due(port)));
                }
            }
        }
        Ok(())
    }

    fn connect(&mut self, key: (u16, bool), at: Instant, role: Role) {
        let fleet = self.fleet.clone();
        let task = tokio::spawn(async move {
            sleep_until(at).await;
            client::run(fleet, role).await;
        });
        self.clients.insert(key, AbortOnDropHandle::new(task));
    }
}
