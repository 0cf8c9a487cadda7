//! The background work of naming.

use std::sync::Arc;
use std::time::Duration;

use tandem_cluster::phase::Phase;
use tandem_cluster::reach::Reach;
use tandem_common::clock;
use tandem_naming::expiry::Expiry;
use tandem_naming::health_check::HealthCheck;
use tandem_naming::push::Push;
use tandem_naming::read::service_checksum;

use super::Node;

/// Time between two looks at the switches and at the clock. Official nodes compute their status every 5 s.
const PERIOD: Duration = Duration::from_secs(1);
/// The file below the home in which the cleaner notes the settings that have had instances.
const CLEANER_FILE: &str = "data/used-settings.json";

impl Node {
    /// Starts the background work of naming.
    pub fn start_naming(&self) {
        let (status, switches) = (Arc::clone(&self.status), Arc::clone(&self.switches));
        self.tasks.keep("switches", async move {
            loop {
                status.overrides(switches.get().overridden_server_status.as_deref());
                clock::next_tick(PERIOD).await;
            }
        });
        let refreshing = service_checksum::keep_refreshing(Arc::clone(&self.registry), Arc::clone(&self.switches));
        self.tasks.keep("checksums", refreshing);
        let distro = Arc::clone(&self.distro);
        let responsible = Box::new(move |service: &str| distro.responsible(service));
        let checks = HealthCheck::new(Arc::clone(&self.registry), responsible, Arc::clone(&self.switches));
        let (status, checks) = (Arc::clone(&self.status), self.replication.share_checks(checks));
        self.tasks.keep("health check", async move {
            // Until then, instances may be here without the present settings of their checks.
            status.wait_consensus().await;
            checks.run().await;
        });
        let push = Push::new(
            Arc::clone(&self.registry),
            Arc::clone(&self.subscribers),
            Arc::clone(&self.pushes),
            Arc::clone(&self.switches),
            &self.settings,
        );
        self.tasks.keep("push", push.run());
        let registry = Arc::clone(&self.registry);
        self.tasks.keep("times after a jump of the clock", async move {
            let mut known = clock::jumped_at();
            loop {
                clock::next_tick(PERIOD).await;
                if std::mem::replace(&mut known, clock::jumped_at()) != known {
                    registry.forget_future(clock::now_ms());
                }
            }
        });
        let this = self.this.clone();
        self.tasks.keep("expired locks", async move {
            loop {
                clock::next_tick(PERIOD).await;
                if let Some(node) = this.upgrade() {
                    node.replication.remove_expired_locks(&node).await;
                }
            }
        });
        self.start_upkeep();
    }

    /// Starts the upkeep of sessions, the removal of instances without beats, and the cleaner.
    pub fn start_upkeep(&self) {
        self.serve_when_up();
        self.tasks.keep("sessions", Arc::clone(&self.sessions).run());
        let (naming, file) = (Arc::clone(&self.naming), self.settings.home.join(CLEANER_FILE));
        let file = self.database.get().and(Some(file));
        self.tasks.keep("cleaner", self.audit().scope("cleaner", None, "", async move { naming.clean(file).await }));
        self.start_expiry();
    }

    fn start_expiry(&self) {
        let (distro, members) = (Arc::clone(&self.distro), Arc::clone(&self.members));
        // A node that joins may be in its own ring without being in those of the others, and then gets no heartbeats.
        let responsible = move |service: &str| {
            members.phase() == Phase::Serving && !members.owns_by_address() && distro.responsible(service)
        };
        let members = Arc::clone(&self.members);
        let health_is_replicated = Box::new(move || members.all_stream());
        let members = Arc::clone(&self.members);
        let expiry = Expiry::new(
            Arc::clone(&self.registry),
            Box::new(responsible),
            health_is_replicated,
            Arc::clone(&self.switches),
            self.settings.naming.expire_instance,
        )
        .local_while(move || members.reach() == Reach::Minority);
        self.tasks.keep("expiry", expiry.run(self.members.subscribe()));
    }
}
