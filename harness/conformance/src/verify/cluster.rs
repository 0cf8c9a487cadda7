//! Reads a node's view of members and leaders, and its users, roles and permissions.

use anyhow::Result;
use serde_json::Value;
use tandem_client::grpc::{GrpcClient, Message};
use tandem_client::text::md5;
use tandem_targets::inventory::text;

use super::item::{Kind, NO_LEADER, Reading};
use super::reader::Reader;

const PAGE_SIZE: usize = 500;
/// The group of locks. Nacos 2.x has none, so beside such members that of a Tandem node has no leader.
const LOCKS: &str = "lock_acquire_service_v2";

impl Reader {
    pub(super) async fn members(&self) -> Result<Reading> {
        let mut reading = Reading::default();
        for member in self.member_list().await? {
            reading.add(Kind::Member, member.address, member.state);
        }
        Ok(reading)
    }

    pub(super) async fn leaders(&self) -> Result<Reading> {
        let (own, mut reading) = (self.own_report().await?, Reading::default());
        for (group, state) in own["extendInfo"]["raftMetaData"]["metaDataMap"].as_object().into_iter().flatten() {
            let leader = state["leader"].as_str().filter(|it| !it.is_empty());
            if leader.is_some() || group != LOCKS || self.is_from(3, 0) {
                reading.add(Kind::Leader, format_args!("of {group}"), leader.unwrap_or(NO_LEADER));
            }
        }
        // From 2.0 on, every official node has Raft groups, and tells of one only after it has known a leader.
        if reading.values.is_empty() && !self.is_tandem && self.is_from(2, 0) {
            reading.add(Kind::Leader, "of any group", NO_LEADER);
        }
        Ok(reading)
    }

    /// The switches that decide what subscribers get.
    pub(super) async fn switches(&self) -> Result<Reading> {
        self.shows_administration()?;
        let switches = self.get(self.path("/v1/ns/operator/switches", "/v3/admin/ns/ops/switches"), &[]).await?;
        let mut reading = Reading::default();
        for name in ["healthCheckEnabled", "pushEnabled"] {
            reading.add(Kind::Switch, name, text(&switches, &[name]));
        }
        Ok(reading)
    }

    /// A node that responds as Nacos 1.x need not have this port.
    pub(super) async fn grpc_port(&self) -> Result<Reading> {
        let mut reading = Reading::default();
        if !self.node.version.starts_with("1.") {
            let check = async {
                let client = GrpcClient::open_by(&self.node.address, &self.node.access).await?;
                Ok(client.ask(&Message::new("ServerCheckRequest", "{}")).await?)
            };
            // A closed port is a finding. A node that hangs as a whole says nothing about its port.
            let takes_clients = match self.unless_lost(check).await {
                Ok(answer) => !answer.is_refusal(),
                Err(error) if self.lost().is_some() => return Err(error),
                Err(_) => false,
            };
            reading.add(
                Kind::GrpcPort,
                "for gRPC clients",
                if takes_clients { "accepts clients" } else { "does not accept clients" },
            );
        }
        Ok(reading)
    }

    /// These fields of all entries of a list.
    async fn rows<const N: usize>(&self, path: &str, fields: [&str; N]) -> Result<Vec<[String; N]>> {
        self.shows_administration()?;
        let pick = |row: &Value| fields.map(|field| text(row, &[field]));
        self.list(path, &[("search", "accurate")], PAGE_SIZE, pick).await?.whole()
    }

    pub(super) async fn users(&self) -> Result<Reading> {
        let mut reading = Reading::default();
        for [name, hash] in
            self.rows(self.path("/v1/auth/users", "/v3/auth/user/list"), ["username", "password"]).await?
        {
            if hash.starts_with('$') {
                reading.add(
                    Kind::Password,
                    format_args!("of {name}"),
                    format!("a hash with MD5 {:.8}", md5(hash.as_bytes())),
                );
            }
            reading.add(Kind::User, name, "exists");
        }
        Ok(reading)
    }

    pub(super) async fn roles(&self) -> Result<Reading> {
        let mut reading = Reading::default();
        for [role, user] in self.rows(self.path("/v1/auth/roles", "/v3/auth/role/list"), ["role", "username"]).await? {
            reading.add(Kind::Role, format_args!("{role} of {user}"), "granted");
        }
        Ok(reading)
    }

    pub(super) async fn permissions(&self) -> Result<Reading> {
        let (path, mut reading) = (self.path("/v1/auth/permissions", "/v3/auth/permission/list"), Reading::default());
        for [role, resource, action] in self.rows(path, ["role", "resource", "action"]).await? {
            reading.add(Kind::Permission, format_args!("{action} on {resource} of {role}"), "granted");
        }
        Ok(reading)
    }
}
