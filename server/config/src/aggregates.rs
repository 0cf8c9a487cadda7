//! Data ids that are made of several parts. Endpoints of old versions published the parts, so the whole cannot be
//! published (compat/spec/config-auth-console.md §2.1).

use tandem_java as java;

use super::cache::Cache;

/// Data id of the configuration with their patterns, one in a line.
const AGGREGATES: &str = "com.alibaba.nacos.metadata.aggrIDs";

/// Whether a data id matches a pattern.
pub(crate) fn is_aggregate(cache: &Cache, data_id: &str) -> bool {
    let content = cache.steering(AGGREGATES);
    content.lines().map(java::trim).any(|pattern| !pattern.is_empty() && matches(pattern, data_id))
}

/// Whether a pattern with `*` for any text and `?` for any character matches a whole text.
fn matches(pattern: &str, text: &str) -> bool {
    let (mut pattern, mut text) = (pattern.chars(), text.chars());
    // The rest of both texts if the last `*` takes one more character.
    let mut retry = None;
    loop {
        match (pattern.next(), text.clone().next()) {
            (Some('*'), _) => retry = Some((pattern.clone(), text.clone())),
            (None, None) => return true,
            (Some(wanted), Some(found)) if wanted == '?' || wanted == found => drop(text.next()),
            _ => {
                let Some((after_star, mut longer)) = retry.take() else { return false };
                if longer.next().is_none() {
                    return false;
                }
                (pattern, text) = (after_star.clone(), longer.clone());
                retry = Some((after_star, longer));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn aggregates_are_known_by_patterns() {
        let cache = Cache::with_steering(AGGREGATES, "aggr.h6.*\n\nx?y\n*ab*ac\n");
        for data_id in ["aggr.h6.x", "aggr.h6.", "xzy", "abac", "1ababaac"] {
            assert!(is_aggregate(&cache, data_id), "{data_id}");
        }
        for data_id in ["", "aggrxh6.x", "xzzy", "xy", "abacx", "acab"] {
            assert!(!is_aggregate(&cache, data_id), "{data_id}");
        }
    }
}
