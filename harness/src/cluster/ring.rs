//! Computes the owner of a service, and from Nacos 2.0 on that of an HTTP client (`compat/spec/distro.md` §4).

/// Java's `String.hashCode` over UTF-16 units.
pub(crate) fn java_hash(text: &str) -> i32 {
    text.encode_utf16().fold(0i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)))
}

/// The responsible address for a service `GROUP@@NAME` among the addresses of members that are UP or SUSPICIOUS, in
/// any order.
pub fn responsible<'a>(grouped_name: &str, members: &[&'a str]) -> Option<&'a str> {
    let mut sorted = members.to_vec();
    sorted.sort_unstable();
    let hash = (java_hash(grouped_name) % i32::MAX).unsigned_abs() as usize;
    sorted.get(hash.checked_rem(sorted.len())?).copied()
}
