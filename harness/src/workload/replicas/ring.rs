//! Finds services with a given owner (`compat/spec/distro.md` §4).

pub use crate::cluster::ring::responsible;

/// The name of a service in the default group for which `owner` is responsible: `PREFIX-NUMBER`. Any name fits an owner
/// that is no member.
pub(crate) fn service_of(owner: &str, prefix: &str, members: &[&str]) -> String {
    let numbers = if members.contains(&owner) { 0..u32::MAX } else { 0..0 };
    let mut names = numbers.map(|number| format!("{prefix}-{number}"));
    let owned = names.find(|it| responsible(&format!("DEFAULT_GROUP@@{it}"), members) == Some(owner));
    owned.unwrap_or_else(|| format!("{prefix}-0"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_vectors_of_the_specification_hold() {
        for (name, of_three, of_two) in [
            ("DEFAULT_GROUP@@h1-a", "b", "a"),
            ("DEFAULT_GROUP@@h1-b", "a", "b"),
            ("DEFAULT_GROUP@@h1-c", "c", "a"),
            ("DEFAULT_GROUP@@order-service", "b", "b"),
            ("polygenelubricants", "b", "b"),
            ("", "a", "a"),
            ("DEFAULT_GROUP@@😀", "c", "a"),
        ] {
            assert_eq!(responsible(name, &["c", "a", "b"]), Some(of_three), "{name}");
            assert_eq!(responsible(name, &["b", "a"]), Some(of_two), "{name}");
        }
        assert_eq!(responsible("x", &[]), None);
    }
}
