//! Chooses the sizes to try: doubles until one fails, then halves the gap.

/// Smallest size that a search tries after failures.
const SIZE_MIN: usize = 50;

/// Largest size. Addresses of instances repeat after some four million.
const SIZE_MAX: usize = 2_000_000;

/// The result is this exact, as a share of the largest size that held.
const PRECISION: f64 = 0.1;

/// A search for the largest size that holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Search {
    first: usize,
    /// The largest size that held, and the smallest one that failed.
    pub(super) held: Option<usize>,
    pub(super) failed: Option<usize>,
    is_single: bool,
}

impl Search {
    /// Begins at a size that should hold.
    pub(super) fn from(first: usize) -> Self {
        Self { first: first.clamp(1, SIZE_MAX), held: None, failed: None, is_single: false }
    }

    /// Tries one size only.
    pub(super) fn only(size: usize) -> Self {
        Self { is_single: true, ..Self::from(size) }
    }

    /// The next size to try; `None` when the search has ended.
    pub(super) fn next(&self) -> Option<usize> {
        let (held, failed) = match (self.held, self.failed) {
            (None, None) => return Some(self.first),
            _ if self.is_single => return None,
            (Some(held), None) => return held.checked_mul(2).filter(|it| *it <= SIZE_MAX),
            (held, Some(failed)) => (held.unwrap_or(0), failed),
        };
        let middle = held + (failed - held) / 2;
        let is_exact = (failed - held) as f64 <= held as f64 * PRECISION;
        (!is_exact && middle >= SIZE_MIN).then_some(middle)
    }

    /// Takes the result of a size.
    pub(super) fn tried(&mut self, size: usize, has_held: bool) {
        if has_held {
            self.held = self.held.max(Some(size));
        } else {
            self.failed = Some(self.failed.map_or(size, |it| it.min(size)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The sizes that are tried when everything up to `capacity` holds.
    fn tried(mut search: Search, capacity: usize) -> (Vec<usize>, Search) {
        let mut sizes = Vec::new();
        while let Some(size) = search.next() {
            sizes.push(size);
            search.tried(size, size <= capacity);
            assert!(sizes.len() < 50, "{sizes:?}");
        }
        (sizes, search)
    }

    #[test]
    fn the_search_doubles_and_then_halves_the_gap() {
        let (sizes, search) = tried(Search::from(1000), 5300);
        assert_eq!(sizes, [1000, 2000, 4000, 8000, 6000, 5000, 5500]);
        assert_eq!((search.held, search.failed), (Some(5000), Some(5500)));
    }

    #[test]
    fn the_result_is_exact_to_a_tenth_for_every_capacity() {
        for capacity in [63, 64, 100, 999, 1000, 1001, 1999, 65_432, 765_432] {
            let found = tried(Search::from(1000), capacity).1.held.unwrap();
            assert!(found <= capacity && capacity as f64 <= found as f64 * 1.1 + 1.0, "{capacity}: {found}");
        }
    }

    #[test]
    fn it_ends_at_the_limits() {
        assert_eq!(tried(Search::from(1000), 0).1.held, None);
        let search = tried(Search::from(1000), usize::MAX).1;
        assert_eq!((search.held, search.failed), (Some(1_024_000), None));
    }

    #[test]
    fn a_single_size_is_tried_once() {
        for capacity in [0, 9000] {
            assert_eq!(tried(Search::only(5000), capacity).0, [5000]);
        }
    }
}
