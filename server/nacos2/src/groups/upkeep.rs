//! The writes that no client asks for: results of health checks, and a reminder for official members that return.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use tandem_cluster::member::{Member, MemberState};
use tandem_naming::error::NamingError;
use tandem_naming::health_check::ByAddress;
use tandem_naming::model::{Cluster, InstanceKey, Override, ServiceId};
use tandem_naming::write::consistency::Overriding as _;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use super::Groups;
use super::overrides::Overrides;
use super::writes::ENTRIES_MAX;

/// How long a node that stops may write reminders.
const FAREWELL_MAX: Duration = Duration::from_secs(8);

impl ByAddress for Groups {
    fn is_owner(&self, key: &InstanceKey) -> bool {
        self.common.members.responsible(&format!("{}:{}", key.ip, key.port), true)
    }

    fn found(self: Arc<Self>, id: ServiceId, key: InstanceKey, healthy: bool) {
        let used = self.check_settings(&id, &key);
        self.tasks.clone().spawn("result of a health check", async move {
            // After a failure, the next check finds the same.
            let kept = self.keep_result(&id, &key, healthy, used).await;
            tracing::info!(service = %id.name, ip = %key.ip, key.port, healthy, ?kept, "a health check changed the \
                health of an instance");
        });
    }
}

/// The settings that say whether and how an instance is checked.
#[derive(PartialEq)]
struct CheckSettings {
    cluster: Option<Cluster>,
    is_enabled: bool,
    is_on_white_list: bool,
}

impl Groups {
    fn check_settings(&self, id: &ServiceId, key: &InstanceKey) -> CheckSettings {
        let cluster =
            self.registry().get(id).and_then(|service| service.read().clusters.get(key.cluster.as_str()).cloned());
        let switches = self.common.shown.switches.get();
        let is_on_white_list = switches.health_check_white_list.iter().any(|name| **name == *id.name);
        CheckSettings { cluster, is_enabled: switches.health_check_enabled, is_on_white_list }
    }

    /// Stores the result of a check, unless the settings that it `used` turn out to be old. They are in other groups than
    /// the instance, and this node may lag there. Returns whether the result is stored.
    async fn keep_result(
        &self,
        id: &ServiceId,
        key: &InstanceKey,
        healthy: bool,
        used: CheckSettings,
    ) -> Result<bool, NamingError> {
        tokio::try_join!(self.services.read(), self.switches.read())?;
        if self.check_settings(id, key) != used {
            return Ok(false);
        }
        self.keep_health(id, key, healthy).await.map(|()| true)
    }

    /// Reminds an official member that returns, if this is the first Tandem node. That happens while it starts, because it serves
    /// before its first report, and again after that report. Runs until dropped.
    pub(crate) async fn remind_returning_members(&self, member_starts: &Notify) {
        let official = || self.up(|it| it.has_reported() && !it.is_tandem()).collect::<HashSet<_>>();
        let (mut changes, mut known) = (self.common.members.subscribe(), official());
        loop {
            let starts = tokio::select! {
                () = member_starts.notified() => true,
                // The sender lives as long as the members.
                _ = changes.changed() => false,
            };
            let before = std::mem::replace(&mut known, official());
            let is_first = self.up(Member::is_tandem).next().as_deref() == Some(self.common.members.self_address());
            if is_first && (starts || !known.is_subset(&before)) {
                self.remind().await;
            }
        }
    }

    /// Leaves the reminders in the log if this is the last Tandem node. Its successor applies them after any snapshot
    /// that exists now.
    pub(crate) async fn remind_successor(&self) {
        if self.up(Member::is_tandem).count() == 1 && self.host.has_leaders() {
            let _ = timeout(FAREWELL_MAX, self.remind()).await;
        }
    }

    /// An official member that loads the overrides after the instances lists the instances without them, until the service
    /// changes (compat/spec/members-2.md §5). A reminder is such a change, at an address that no instance has.
    async fn remind(&self) {
        let nowhere = &InstanceKey { ip: "0.0.0.0".into(), port: 0, cluster: "tandem".into() };
        let remind = |id: ServiceId| async move {
            for changes in [Some(&Override::default()), None] {
                while self.overrides.write(Overrides::request(&id, nowhere, changes)).await.is_err() {
                    sleep(Duration::from_secs(1)).await;
                }
            }
        };
        let services: Vec<ServiceId> = self.registry().all_overrides().into_keys().collect();
        stream::iter(services).for_each_concurrent(ENTRIES_MAX, remind).await;
    }

    /// The addresses of the members of a kind that are up.
    fn up(&self, is: fn(&Member) -> bool) -> impl Iterator<Item = String> {
        let all = self.common.members.all().into_iter().filter(move |it| it.state == MemberState::Up && is(it));
        all.map(|member| member.address)
    }
}
