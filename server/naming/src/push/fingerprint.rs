//! Tells whether a list is news to a subscriber.
//!
//! That is known for each subscriber and not for the service, because a response may have shown a state that no round has.

use std::time::Instant;

use twox_hash::XxHash3_64;

/// The only field of a list that differs although nothing has changed.
const TIME: &[u8] = b"\"lastRefTime\":";

/// The content of a list, and when it was read.
#[derive(Debug, Clone, Copy)]
pub struct Fingerprint {
    hash: u64,
    read: Instant,
}

impl Fingerprint {
    /// Reads a list as JSON, and returns it with its fingerprint.
    pub fn of(read: impl FnOnce() -> Vec<u8>) -> (Vec<u8>, Self) {
        let (read, list) = (Instant::now(), read());
        // Metadata may have that key too, but its values are texts.
        let is_time = |text: &[u8]| text.starts_with(TIME) && text.last().is_some_and(u8::is_ascii_digit);
        let (before, time) = list.split_at(list.windows(TIME.len() + 1).rposition(is_time).unwrap_or(list.len()));
        let after = time.iter().position(|byte| *byte == b',').and_then(|end| time.get(end..));
        let hash = XxHash3_64::oneshot_with_seed(XxHash3_64::oneshot(before), after.unwrap_or_default());
        (list, Fingerprint { hash, read })
    }
}

/// The list that a subscriber has.
#[derive(Debug, Clone, Copy, Default)]
pub struct LastList {
    hash: Option<u64>,
    read: Option<Instant>,
}

impl LastList {
    /// Any list up to now.
    pub fn unknown() -> Self {
        LastList { hash: None, read: Some(Instant::now()) }
    }

    /// Whether the subscriber has this list already.
    pub fn is(&self, list: Fingerprint) -> bool {
        self.hash == Some(list.hash)
    }

    /// Notes that the subscriber is sent this list. Only some SDKs ignore one that is older than theirs.
    pub fn replace(&mut self, list: Fingerprint) {
        self.hash = (self.read <= Some(list.read)).then_some(list.hash);
        self.read = self.read.max(Some(list.read));
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn fingerprint(text: &str) -> Fingerprint {
        Fingerprint::of(|| text.into()).1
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
    fn after_an_overtaken_list_every_list_is_news() {
        let (late, mut last) = (fingerprint("late"), LastList::default());
        let early = Fingerprint { read: late.read - Duration::from_millis(1), ..fingerprint("early") };
        [late, early].into_iter().for_each(|list| last.replace(list));
        assert!(!last.is(early) && !last.is(late));
    }
}
