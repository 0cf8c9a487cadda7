//! The requests at the port for members: reports, clients, notices and the balance of connections.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use serde_json::{Value, json};
use tandem_common::compat::Version;
use tandem_common::tasks;
use tandem_settings::Settings;
use tokio_util::task::AbortOnDropHandle;

use crate::distro::{self, Distro};
use crate::link::{self, Links};
use crate::port::Rejection;
use crate::reports::{self, Reporter};
use crate::{Parts, balance, notices};

/// This node in the protocol of Nacos 2.x, without its Raft groups.
pub struct MemberProtocol {
    pub(crate) parts: Parts,
    pub(crate) links: Arc<Links>,
    pub(crate) distro: Distro,
    pub(crate) balancer: OnceLock<Box<dyn balance::Balancer>>,
    pub(crate) reporter: Reporter,
}

impl std::fmt::Debug for MemberProtocol {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("MemberProtocol").field("version", &self.links.version).finish_non_exhaustive()
    }
}

impl MemberProtocol {
    /// A member of a cluster of this version. Calls begin with [`Self::run`].
    pub fn new(version: Version, settings: &Settings, parts: Parts) -> Arc<Self> {
        let links = Arc::new(Links::new(version, settings.identity.clone()));
        let distro = Distro::new(parts.clone(), Arc::clone(&links), settings.naming.expire_instance);
        Arc::new(MemberProtocol { parts, links, distro, balancer: OnceLock::new(), reporter: Reporter::new(settings) })
    }

    /// Reports to the members and replicates clients, until dropped.
    pub async fn run(self: Arc<Self>) {
        tokio::join!(self.call_members(), self.distro.run());
    }

    /// Fetches the clients of the other members.
    pub async fn load(&self) {
        self.distro.load().await;
    }

    /// Waits for the clients of this node to register at other members, and withdraws them. Call it when none is connected any more.
    pub async fn hand_over_clients(&self) {
        self.distro.hand_over().await;
    }

    /// Takes the first message of a connection. An official member connects early in its start, seconds before it can be called.
    pub(crate) fn note_setup(&self, json: &[u8]) {
        let members = &self.parts.members;
        if link::is_of_official_member(json) && members.peers().iter().any(|peer| !members.is_up(&peer.address)) {
            self.reporter.member_starts.notify_one();
        }
    }

    /// Keeps a task for each other member.
    async fn call_members(self: &Arc<Self>) {
        let (members, mut running) = (&self.parts.members, BTreeMap::new());
        let mut changes = members.subscribe();
        loop {
            for (address, task) in running.extract_if(.., |address: &String, _| !members.is_member(address)) {
                drop(task);
                self.distro.forget(&address);
                self.links.forget(&address);
            }
            for peer in members.peers() {
                let this = Arc::clone(self);
                running.entry(peer.address.clone()).or_insert_with(|| {
                    AbortOnDropHandle::new(tasks::spawn(async move {
                        let reporting = this.reporter.send(&this.parts.members, &this.links, &peer.address);
                        tokio::join!(this.distro.serve(&peer.address), reporting)
                    }))
                });
            }
            // The sender lives as long as the members.
            let _ = changes.changed().await;
        }
    }

    /// Handles the request of a member that has been admitted.
    pub(crate) fn answer(&self, kind: &str, json: &[u8]) -> Result<Value, Rejection> {
        match kind {
            reports::REQUEST => reports::receive(&self.parts.members, json),
            distro::REQUEST => self.distro.receive(json),
            notices::REQUEST => notices::receive(&self.parts.configs, json),
            balance::LOAD_REQUEST | balance::RELOAD_REQUEST => self.receive_balance(kind, json),
            _ => Err(Rejection(501, "this request of members is not supported".to_owned())),
        }
    }

    /// The JSON of the response to a request that has come without a connection, as in a simulation.
    pub fn respond(&self, kind: &str, json: &[u8]) -> String {
        with_codes(self.answer(kind, json)).to_string()
    }
}

/// A response with the codes that each one has.
pub(crate) fn with_codes(answer: Result<Value, Rejection>) -> Value {
    let (mut json, result_code, error_code) = match answer {
        Ok(json) => (json, 200, 0),
        Err(Rejection(code, message)) => (json!({"message": message}), 500, code),
    };
    json["resultCode"] = result_code.into();
    json["errorCode"] = error_code.into();
    json
}
