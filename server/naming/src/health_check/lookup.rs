//! Finds the addresses of an instance that has a host name.
//!
//! A lookup takes a blocking thread, and goes on after its check has timed out. Without a bound, thousands of names and a slow
//! resolver would take the threads that the database needs.

use std::io;
use std::net::{SocketAddr, ToSocketAddrs as _};

use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;

/// Lookups at a time: a quarter of the runtime's blocking threads.
const LOOKUPS_MAX: usize = 128;

static LOOKUPS: Semaphore = Semaphore::const_new(LOOKUPS_MAX);

/// The addresses of a host, which may be an address itself.
pub(super) async fn addresses(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    if let Ok(address) = host.parse() {
        return Ok(vec![SocketAddr::new(address, port)]);
    }
    let host = host.to_owned();
    in_turn(&LOOKUPS, move || Ok((host, port).to_socket_addrs()?.collect())).await
}

/// Keeps the turn until `work` has ended, also if the future is dropped.
async fn in_turn<T: Send + 'static>(
    turns: &'static Semaphore,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let turn = turns.acquire().await.map_err(io::Error::other)?;
    spawn_blocking(move || {
        let _turn = turn;
        work()
    })
    .await?
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn a_lookup_that_has_timed_out_keeps_its_turn_and_a_waiting_one_leaves_nothing() {
        static TURNS: Semaphore = Semaphore::const_new(1);
        let (release, released) = std::sync::mpsc::channel::<()>();
        assert!(in_turn(&TURNS, move || Ok(released.recv())).now_or_never().is_none());
        let (ran, has_run) = std::sync::mpsc::channel();
        assert!(in_turn(&TURNS, move || Ok(ran.send(()))).now_or_never().is_none());
        assert!(has_run.recv().is_err());
        drop(release);
        assert_eq!(in_turn(&TURNS, || Ok(1)).await.unwrap(), 1);
        assert!(addresses("localhost", 1).await.unwrap().iter().any(|it| it.ip().is_loopback()));
    }
}
