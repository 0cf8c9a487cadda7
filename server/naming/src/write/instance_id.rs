//! Generates instance ids (compat/spec/naming-api.md §2.2).

use std::collections::HashSet;

use smol_str::{SmolStr, ToSmolStr};

use crate::model::{INSTANCE_ID_GENERATOR, Instance, InstanceId, Instances};

impl Instance {
    /// Whether the instance asks for the generator `snowflake`, so that its id depends on the other instances.
    pub fn is_numbered(&self) -> bool {
        self.meta(INSTANCE_ID_GENERATOR).is_some_and(|generator| generator.eq_ignore_ascii_case("snowflake"))
    }
}

/// The id of a new instance: a text of its identity, or with the `snowflake` generator the smallest number that no
/// other instance of the list has.
pub(super) fn generate(instance: &Instance, list: &Instances) -> InstanceId {
    if !instance.is_numbered() {
        return InstanceId::Usual;
    }
    let taken: HashSet<SmolStr> = list.values().filter_map(Instance::id).collect();
    let mut number = 0u64;
    while taken.contains(number.to_string().as_str()) {
        number += 1;
    }
    number.to_smolstr().into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Metadata;

    #[test]
    fn snowflake_takes_the_smallest_free_number() {
        let mut list = Instances::default();
        for (ip, id) in [("a", "0"), ("b", "2")] {
            let instance = Instance { ip: ip.into(), instance_id: id.into(), ..Instance::default() };
            list.insert(instance);
        }
        let metadata = Metadata::from([(INSTANCE_ID_GENERATOR.to_owned(), "SnowFlake".to_owned())]);
        let new = Instance { ip: "c".into(), metadata: Some(metadata), ..Instance::default() };
        assert_eq!(generate(&new, &list), "1".into());
        let usual = Instance { metadata: None, ..new };
        assert_eq!(generate(&usual, &list), InstanceId::Usual);
    }
}
