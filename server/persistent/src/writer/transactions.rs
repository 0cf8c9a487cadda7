//! Transactions of the embedded database. Every member executes them in the order of the log.

use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use prost::Message as _;
use tandem_database::transaction::{Outcome, Transaction};
use tandem_database::{DatabaseError, Journal};
use tandem_raft::format::ENTRY_BYTES_MAX;

use super::write_attempt::{NOT_LEADER, NotApplied};
use super::{Forwarded, REFUSED, RETRY, WRITE_TIMEOUT, Writer, apart_if_large};
use crate::entries::{self, SMALL_BYTES_MAX};
use crate::messages::WriteRequest;

const UNKNOWN: &str = "it is not known whether the change was committed";
/// What a transaction may take longer for each MiB.
const TIME_PER_MIB: Duration = Duration::from_secs(1);

impl Journal for Writer {
    fn write(&self, transaction: Transaction) -> BoxFuture<'_, Outcome> {
        Box::pin(async move {
            if !self.consensus.all_may_be_tandem() {
                return Err(DatabaseError::failed(
                    "Nacos members cannot replicate Tandem's embedded database: configure a MySQL server on all \
                     members (spring.datasource.platform=mysql and db.url.0)",
                ));
            }
            let request = apart_if_large(transaction.text_bytes(), || entries::transaction(&transaction));
            let (bytes, bytes_max) = (request.encoded_len(), ENTRY_BYTES_MAX);
            if bytes > bytes_max {
                let why = format!(
                    "a change of {bytes} bytes is too large for the embedded database, which accepts at most \
                     {bytes_max}"
                );
                return Err(DatabaseError::Failed(why));
            }
            let late = |_| match self.consensus.is_shared() {
                true => DatabaseError::failed("the cluster has no leader, or no quorum"),
                false => DatabaseError::failed(format!("{UNKNOWN}: the disk is full, fails or is too slow")),
            };
            let mebibytes = u32::try_from(bytes >> 20).unwrap_or(u32::MAX);
            tokio::time::timeout(WRITE_TIMEOUT + TIME_PER_MIB * mebibytes, self.until_committed(&request))
                .await
                .map_err(late)?
        })
    }
}

impl Writer {
    /// Refuses a request that not all members could apply.
    pub(super) fn check_format(&self, request: &WriteRequest) -> Result<(), NotApplied> {
        let (format, bytes) = (entries::format_of(request), request.encoded_len());
        let obstacle = match format {
            1 if bytes > SMALL_BYTES_MAX => {
                Some(format!("it has {bytes} bytes, but members accept at most {SMALL_BYTES_MAX}"))
            }
            1 => None,
            _ => self.consensus.obstacle(format),
        };
        obstacle.map_or(Ok(()), |why| Err(NotApplied::Refused(format!("{REFUSED}: {why}"))))
    }

    /// Repeats attempts as long as the transaction is certainly not in the log.
    async fn until_committed(&self, request: &WriteRequest) -> Outcome {
        loop {
            match self.attempt_transaction(request).await {
                Ok(outcome) => {
                    let unreadable =
                        |error| DatabaseError::failed(format!("the leader sent an unexpected response: {error}"));
                    return serde_json::from_slice::<Outcome>(&outcome).map_err(unreadable)?;
                }
                Err(NotApplied::NotLogged(why)) => {
                    tracing::debug!(why, "a transaction is retried");
                    tokio::time::sleep(RETRY).await;
                }
                Err(NotApplied::Refused(why)) if why.starts_with(REFUSED) => return Err(DatabaseError::Failed(why)),
                Err(NotApplied::Unknown(why) | NotApplied::Refused(why)) => {
                    return Err(DatabaseError::failed(format!("{UNKNOWN}: {why}")));
                }
            }
        }
    }

    /// Returns the outcome in JSON, once it is visible on this node.
    async fn attempt_transaction(&self, request: &WriteRequest) -> Result<Bytes, NotApplied> {
        let status = self.consensus.status();
        if self.is_leader(&status) {
            return self.propose(request).await.map(|(_, outcome)| outcome);
        }
        let Some(leader) = status.leader else { return Err(NotApplied::NotLogged("there is no leader".to_owned())) };
        self.check_format(request)?;
        let answer = match self.consensus.forward(&leader, request.clone()).await {
            Forwarded::Answered(answer) => answer,
            Forwarded::NotSent(why) => return Err(NotApplied::NotLogged(why)),
            Forwarded::Unknown(why) => return Err(NotApplied::Unknown(why)),
        };
        match answer.success {
            true => {
                let no_index = |_| NotApplied::Unknown(format!("the leader {leader} reported no log index"));
                self.consensus.applied(answer.err_msg.parse().map_err(no_index)?).await;
                Ok(answer.data.into())
            }
            false if answer.err_msg.starts_with(NOT_LEADER) => Err(NotApplied::NotLogged(answer.err_msg)),
            false if answer.err_msg.starts_with(REFUSED) => Err(NotApplied::Refused(answer.err_msg)),
            false => Err(NotApplied::Unknown(answer.err_msg)),
        }
    }
}
