//! The guards of `h2` against floods, set so that no burst of correct messages trips them. Each would end the whole connection.

/// Bytes that `h2` may spend on small frames that are not read yet, at 256 for each. A full window of 64 KiB with
/// acknowledgements takes up to 256 KiB, if a client sends prefix and message in two frames.
const SMALL_FRAMES_BYTES: usize = 384 * 1024;
/// Calls that were cancelled before they were accepted. All calls of a client time out while a node pauses.
const CANCELLED_CALLS_MAX: usize = 1024;

/// The settings that the ports for clients and for members share.
pub fn server() -> h2::server::Builder {
    let mut builder = h2::server::Builder::new();
    builder.data_frame_budget(SMALL_FRAMES_BYTES).max_pending_accept_reset_streams(CANCELLED_CALLS_MAX);
    // This count never falls, so it would end every connection that lives long enough.
    builder.max_local_error_reset_streams(None);
    builder
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    #[tokio::test]
    async fn a_window_full_of_acknowledgements_and_a_burst_of_cancelled_calls_end_no_connection() {
        let (near, far) = tokio::io::duplex(1 << 20);
        let (mut calls, driver) = h2::client::handshake(near).await.unwrap();
        tokio::spawn(driver);
        let mut call = || calls.send_request(http::Request::post("http://node/").body(()).unwrap(), false).unwrap();
        let (_response, mut stream) = call();
        for bytes in [5, 100].repeat(600) {
            stream.send_data(Bytes::from(vec![0; bytes]), false).unwrap();
        }
        for _ in 0..90 {
            let (_, mut cancelled) = call();
            tokio::task::yield_now().await;
            cancelled.send_reset(h2::Reason::CANCEL);
        }
        // The node has paused until now.
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        let mut connection = super::server().handshake::<_, Bytes>(far).await.unwrap();
        let (request, _respond) = connection.accept().await.unwrap().unwrap();
        let (mut body, mut bytes) = (request.into_body(), 0);
        tokio::spawn(async move { while connection.accept().await.is_some() {} });
        while bytes < 600 * 105 {
            bytes += body.data().await.unwrap().unwrap().len();
        }
    }
}
