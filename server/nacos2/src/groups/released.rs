//! Released methods of [`Groups`] that their host has taken over.

#![allow(missing_docs, clippy::missing_errors_doc, reason = "the methods of the host have them")]

use std::net::IpAddr;

use futures::future::join_all;
use tandem_raft::PeerId;
use tandem_raft::transport::server::Admission;

use super::{Group, Groups};

impl Groups {
    pub async fn is_current(&self) -> bool {
        let groups = [&self.persistent, &self.services, &self.overrides, &self.switches];
        join_all(groups.map(Group::read)).await.iter().all(Result::is_ok)
    }

    pub fn have_leaders(&self) -> bool {
        self.host.has_leaders()
    }

    pub fn is_leader(&self) -> bool {
        self.host.is_leader()
    }

    pub fn trouble(&self) -> Option<String> {
        self.host.trouble()
    }

    pub async fn maintain(&self, group: Option<&str>, command: &str, value: &str) -> Result<(), String> {
        self.host.maintain(group, command, value).await
    }
}

impl Admission for Groups {
    fn admits(&self, address: IpAddr) -> bool {
        self.host.admits(address)
    }

    fn knows(&self, peer: &PeerId) -> bool {
        self.host.knows(peer)
    }
}
