//! Sends a call to a list of servers like the official client: it starts at a random server and tries each once, until
//! a server acknowledges the call (`compat/spec/health-and-push.md` §6.1).

use std::sync::Arc;

use rand::RngExt as _;
use rand::rngs::StdRng;
use tandem_client::connection::Reply;
use tandem_client::{Call, ClientError, NacosClient};
use tandem_results::history::{Recorder, Try};

/// A server of a list: its position in the cluster, and its client.
pub(crate) type Server = (usize, Arc<NacosClient>);

/// The result of a call.
pub(crate) struct Round {
    pub(crate) tries: Vec<Try>,
    /// The acknowledgement of the last server tried, if there was one.
    pub(crate) reply: Option<Reply>,
    /// Whether a server may have applied the call without an acknowledgement.
    pub(crate) indefinite: bool,
}

/// Sends a call to `servers` in turn.
pub(crate) async fn round(servers: &[Server], random: &mut StdRng, recorder: &Recorder, call: &Call) -> Round {
    let mut outcome = Round { tries: Vec::new(), reply: None, indefinite: false };
    let first = random.random_range(0..servers.len().max(1));
    for (node, client) in servers.iter().cycle().skip(first).take(servers.len()) {
        let began = recorder.now();
        let answer = client.send(call).await;
        let took = recorder.now() - began;
        let status = match &answer {
            Ok(reply) => Some(reply.status),
            Err(ClientError::Refused { status, .. }) => Some(*status),
            Err(_) => None,
        };
        let unreached = matches!(answer, Err(ClientError::Connect { .. }));
        outcome.tries.push(Try { node: *node, took, status, unreached });
        match answer {
            Ok(reply) => {
                outcome.reply = Some(reply);
                break;
            }
            Err(error) => outcome.indefinite |= error.is_indefinite(),
        }
    }
    outcome
}
