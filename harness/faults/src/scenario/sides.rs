//! Which nodes a fault harms. The checks excuse only those.

/// The nodes of a fault.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Sides {
    pub(super) harmed: Vec<usize>,
    /// One end of its links, if those nodes are most of the cluster and keep their links to each other.
    pub(super) majority: Vec<usize>,
}

impl Sides {
    /// The sides of a fault of the links between two groups, in a cluster of this size.
    pub(super) fn of_links(one: Vec<usize>, other: Vec<usize>, size: usize) -> Self {
        let are_apart = one.iter().all(|node| !other.contains(node));
        let (mut harmed, larger) = if one.len() < other.len() { (one, other) } else { (other, one) };
        if are_apart && 2 * larger.len() > size {
            return Self { harmed, majority: larger };
        }
        harmed.extend(larger);
        harmed.sort_unstable();
        harmed.dedup();
        Self { harmed, majority: Vec::new() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_majority_that_stays_together_is_not_harmed() {
        let sides = |one: &[usize], other: &[usize], size| {
            let Sides { harmed, majority } = Sides::of_links(one.into(), other.into(), size);
            (harmed, majority)
        };
        assert_eq!(sides(&[2], &[0, 1], 3), (vec![2], vec![0, 1]));
        assert_eq!(sides(&[0, 1, 2], &[3, 4], 5), (vec![3, 4], vec![0, 1, 2]));
        assert_eq!(sides(&[0], &[1], 3), (vec![0, 1], vec![]), "either may be the leader");
        assert_eq!(sides(&[0, 1], &[2, 3], 4), (vec![0, 1, 2, 3], vec![]));
        assert_eq!(sides(&[0, 1, 2], &[0, 1, 2], 3), (vec![0, 1, 2], vec![]));
    }
}
