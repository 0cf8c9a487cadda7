//! Operator commands for the group: `POST /v1/core/ops/raft`.

use tandem_raft::transport::cli_client;

use super::GroupMember;

impl GroupMember {
    /// Executes a command.
    ///
    /// # Errors
    /// The message of the member that refused it.
    pub async fn maintain(&self, command: &str, value: &str) -> Result<(), String> {
        cli_client::maintain(&self.client, &self.group, command, value).await
    }
}
