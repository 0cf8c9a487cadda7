//! Keeps what follows from a text alone, such as the claims of a token.

use std::collections::HashMap;
use std::fmt;

use parking_lot::RwLock;

/// Bytes that an entry takes besides its text and its value.
const ENTRY_BYTES: usize = 128;

/// Values by their texts. When they take too much memory, all are dropped: reads then need no order of use, and no write.
pub struct ByText<V> {
    kept: RwLock<Kept<V>>,
    bytes_max: usize,
}

struct Kept<V> {
    values: HashMap<Box<str>, V>,
    bytes: usize,
}

impl<V> fmt::Debug for ByText<V> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("ByText").finish_non_exhaustive()
    }
}

impl<V: Clone> ByText<V> {
    /// Keeps at most so many bytes, and no value with more than a sixteenth of them.
    pub fn new(bytes_max: usize) -> Self {
        ByText { kept: RwLock::new(Kept { values: HashMap::new(), bytes: 0 }), bytes_max }
    }

    /// The value of a text, if it is kept.
    pub fn get(&self, text: &str) -> Option<V> {
        self.kept.read().values.get(text).cloned()
    }

    /// Keeps a value of so many bytes, and returns it.
    pub fn keep(&self, text: &str, value: V, bytes: usize) -> V {
        let bytes = bytes + text.len() + ENTRY_BYTES;
        if bytes <= self.bytes_max / 16 {
            let mut kept = self.kept.write();
            if kept.bytes + bytes > self.bytes_max {
                *kept = Kept { values: HashMap::new(), bytes: 0 };
            }
            kept.bytes += bytes;
            kept.values.insert(text.into(), value.clone());
        }
        value
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_keeps_the_latest_values_within_its_bytes() {
        let values = ByText::new(16_000);
        assert_eq!((values.keep("large", 0, 1000), values.get("large")), (0, None));
        for number in 0..100 {
            values.keep(&number.to_string(), number, 800);
        }
        assert_eq!([values.get("0"), values.get("99")], [None, Some(99)]);
        assert!((0..100).filter_map(|number: u32| values.get(&number.to_string())).count() <= 20);
    }
}
