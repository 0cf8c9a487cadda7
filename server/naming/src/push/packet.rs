//! The datagrams of pushes and acknowledgements (compat/spec/health-and-push.md §5.3).

use std::io::Write;

use flate2::Compression;
use flate2::write::GzEncoder;
use tandem_java::jackson::{self, bean};

/// Datagrams of at least this size are compressed as a whole with gzip.
const COMPRESS_FROM: usize = 1024;
/// The largest UDP payload over IPv4.
const DATAGRAM_MAX: usize = 65_507;

/// The datagram for a list in JSON. The acknowledgement repeats `sequence`. `None` if the datagram is too large.
pub(super) fn push(data: &[u8], sequence: u64) -> Option<Vec<u8>> {
    // `data` is a string that contains JSON.
    let data = serde_json::to_string(std::str::from_utf8(data).ok()?).ok()?;
    let text = format!(r#"{{"type":"dom","data":{data},"lastRefTime":{sequence}}}"#);
    let bytes = if text.len() < COMPRESS_FROM { text.into_bytes() } else { gzip(text.as_bytes())? };
    (bytes.len() <= DATAGRAM_MAX).then_some(bytes)
}

fn gzip(bytes: &[u8]) -> Option<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::with_capacity(bytes.len() / 4), Compression::fast());
    encoder.write_all(bytes).ok()?;
    encoder.finish().ok()
}

#[derive(Default)]
struct Ack {
    last_ref_time: i64,
}

bean!(Ack = Ack::default(); "lastRefTime" => last_ref_time);

/// The sequence number in an acknowledgement. Java and Go clients send a string, Node clients a number.
pub fn acknowledged(datagram: &[u8]) -> Option<u64> {
    let ack: Ack = jackson::read_bytes(datagram).ok()?;
    u64::try_from(ack.last_ref_time).ok().filter(|sequence| *sequence > 0)
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use super::*;

    #[test]
    fn from_1024_bytes_on_the_datagram_is_gzip() {
        let empty = push(b"", 1).unwrap().len();
        let plain = push("x".repeat(1023 - empty).as_bytes(), 1).unwrap();
        assert_eq!((plain.len(), plain[0]), (1023, b'{'));
        let packed = push("x".repeat(1024 - empty).as_bytes(), 1).unwrap();
        assert_eq!(packed[..2], [0x1f, 0x8b]);
        let mut text = String::new();
        flate2::read::GzDecoder::new(&packed[..]).read_to_string(&mut text).unwrap();
        assert_eq!(text.len(), 1024);
    }

    #[test]
    fn shape() {
        let bytes = push(br#"{"hosts":[]}"#, 2103804206713).unwrap();
        let text = String::from_utf8(bytes).unwrap();
        assert_eq!(text, r#"{"type":"dom","data":"{\"hosts\":[]}","lastRefTime":2103804206713}"#);
    }

    #[test]
    fn acknowledgements_with_strings_and_numbers() {
        assert_eq!(
            acknowledged(br#"{"type":"push-ack","lastRefTime":"2103804206713","data":""}"#),
            Some(2103804206713)
        );
        assert_eq!(acknowledged(br#"{"type":"push-ack","lastRefTime":9007199254740991}"#), Some(9007199254740991));
        for other in [&b"{}"[..], b"", b"{\"lastRefTime\":[]}", b"\xff"] {
            assert_eq!(acknowledged(other), None);
        }
    }
}
