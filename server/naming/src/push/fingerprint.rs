//! Tells whether a list is news to a subscriber.
//!
//! That is known for each subscriber and not for the service, because a response may have shown a state that no round has.

use twox_hash::XxHash3_64;

/// The only field of a list that differs although nothing has changed.
const TIME: &[u8] = b"\"lastRefTime\":";

/// The content of a list, and its stamp.
#[derive(Debug, Clone, Copy)]
pub struct Fingerprint {
    hash: u64,
    stamp_ms: i64,
}

impl Fingerprint {
    /// The fingerprint of a list in JSON.
    pub fn of(list: &[u8]) -> Self {
        // Metadata may have that key too, but its values are texts.
        let is_time = |text: &[u8]| text.starts_with(TIME) && text.last().is_some_and(u8::is_ascii_digit);
        let (before, time) = list.split_at(list.windows(TIME.len() + 1).rposition(is_time).unwrap_or(list.len()));
        let (time, after) = time.split_at(time.iter().position(|byte| *byte == b',').unwrap_or(time.len()));
        let stamp_ms = time.strip_prefix(TIME).and_then(|digits| str::from_utf8(digits).ok()?.parse().ok());
        let hash = XxHash3_64::oneshot_with_seed(XxHash3_64::oneshot(before), after);
        Fingerprint { hash, stamp_ms: stamp_ms.unwrap_or(i64::MAX) }
    }
}

/// The list that a subscriber has.
#[derive(Debug, Clone, Copy, Default)]
pub struct LastList {
    hash: Option<u64>,
    /// The latest stamp that it was sent.
    stamp_ms: i64,
}

impl LastList {
    /// Notes that the subscriber may have any list up to this stamp.
    pub fn forget(&mut self, stamp_ms: i64) {
        *self = LastList { hash: None, stamp_ms: stamp_ms.max(self.stamp_ms) };
    }

    /// Whether the subscriber has this list already.
    pub fn is(&self, list: Fingerprint) -> bool {
        self.hash == Some(list.hash)
    }

    /// Notes that the subscriber is sent this list. Returns false if it is no later than an earlier one, so that some SDKs
    /// drop it.
    pub fn replace(&mut self, list: Fingerprint) -> bool {
        let is_later = list.stamp_ms > self.stamp_ms;
        *self = LastList { hash: is_later.then_some(list.hash), stamp_ms: list.stamp_ms.max(self.stamp_ms) };
        is_later
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fingerprint(text: &str) -> Fingerprint {
        Fingerprint::of(text.as_bytes())
    }

    #[test]
    fn only_the_time_of_a_list_does_not_count() {
        let list =
            |port, time, value| format!(r#"{{"port":{port},"lastRefTime":{time},"m":{{"lastRefTime":"{value}"}}}}"#);
        let mut last = LastList::default();
        last.replace(fingerprint(&list(80, 1, 1)));
        let others = [list(80, 22, 1), list(81, 1, 1), list(80, 1, 2), "{}".to_owned()];
        assert_eq!(others.map(|other| last.is(fingerprint(&other))), [true, false, false, false]);
    }

    #[test]
    fn after_a_list_that_is_not_later_every_list_is_news() {
        let list = |port, time| fingerprint(&format!(r#"{{"port":{port},"lastRefTime":{time},"valid":true}}"#));
        for time in [6, 7] {
            let (first, second, mut last) = (list(80, 7), list(81, time), LastList::default());
            assert_eq!([first, second].map(|list| last.replace(list)), [true, false]);
            assert!(!last.is(first) && !last.is(second));
            assert!(last.replace(list(81, 8)) && last.is(second));
        }
    }
}
