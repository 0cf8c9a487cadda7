//! The clients of a Nacos 2.x or 3.x cluster that has finished ([`tandem_nacos2::finish`]).

use std::sync::Arc;

use tandem_nacos2::finish::CarriedClients;

use super::Node;

impl Node {
    /// Lists the instances that the cluster had before it finished. Call it before the ports open. Blocks.
    pub fn carry_clients(&self) {
        let carried = CarriedClients::load(&self.settings.home, &self.registry, self.distro.shared_clients());
        // Only the first member has carried any. The others may ask for them long before it has started.
        if !self.registry.is_empty() {
            self.distro.note_all_lists();
        }
        let status = Arc::clone(&self.status);
        self.tasks.spawn("clients of the former cluster", async move {
            status.wait_up().await;
            carried.expire().await;
        });
    }
}
