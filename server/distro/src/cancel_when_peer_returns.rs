//! Cancels a call that began while its peer did not answer, as soon as the peer answers again. The old call would take
//! seconds to arrive or fail, because the system repeats lost packets at growing intervals. A new one arrives at once.

use std::future::Future;
use std::pin::pin;
use std::sync::Arc;

use tandem_cluster::members::Members;
use tandem_cluster::ring::Ring;
use tokio::sync::watch;

/// Returns the result of `call`, or `None` when this peer became `UP` meanwhile. Marks the changes of the members up to then
/// as seen.
pub(super) async fn unless_peer_returns<T>(
    call: impl Future<Output = T>,
    peer: &str,
    members: &Members,
    changes: &mut watch::Receiver<Arc<Ring>>,
) -> Option<T> {
    let mut call = pin!(call);
    changes.mark_unchanged();
    let mut was_up = members.is_up(peer);
    loop {
        tokio::select! {
            biased;
            done = &mut call => return Some(done),
            changed = changes.changed() => {
                if changed.is_err() {
                    return Some(call.await);
                }
                let is_up = members.is_up(peer);
                if is_up && !was_up {
                    return None;
                }
                was_up = is_up;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tandem_cluster::conf_syntax::Entry;
    use tandem_cluster::member::Outcome;
    use tandem_settings::Settings;
    use tokio::task::yield_now;
    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn only_the_return_of_the_peer_cancels_a_call() {
        let members = Members::new(&Settings { standalone: false, ..Settings::loopback("/nowhere", 9201) });
        members.replace(&[9201, 9202, 9203].map(|port| Entry { host: "127.0.0.1".to_owned(), port }));
        let (peer, other) = ("127.0.0.1:9202", "127.0.0.1:9203");
        let mut changes = members.subscribe();
        let silence = std::future::pending::<()>;
        let judge = async |steps: Vec<(&str, Outcome)>| {
            for (address, outcome) in steps {
                // `join!` begins with another future each time, so the call may be polled only every second time.
                yield_now().await;
                yield_now().await;
                members.judge(address, outcome);
            }
        };

        // One report was not answered, which does not take the peer off the ring.
        let call = unless_peer_returns(silence(), peer, &members, &mut changes);
        let silent = judge(vec![(other, Outcome::Refused), (peer, Outcome::Failed), (peer, Outcome::Accepted)]);
        assert_eq!(tokio::join!(call, silent).0, None);

        members.judge(peer, Outcome::Refused);
        let call = unless_peer_returns(silence(), peer, &members, &mut changes);
        assert_eq!(tokio::join!(call, judge(vec![(other, Outcome::Accepted), (peer, Outcome::Accepted)])).0, None);

        // An answer that arrived counts, even if the peer has gone down since.
        members.judge(peer, Outcome::Refused);
        assert_eq!(unless_peer_returns(async { 1 }, peer, &members, &mut changes).await, Some(1));
        let limit = Duration::from_millis(50);
        let call = timeout(limit, unless_peer_returns(silence(), peer, &members, &mut changes));
        let others = judge(vec![(other, Outcome::Refused), (other, Outcome::Accepted)]);
        assert!(tokio::join!(call, others).0.is_err(), "another one is none of its business");
    }
}
