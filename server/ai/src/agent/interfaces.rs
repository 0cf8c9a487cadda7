//! A card of A2A 1.0 lists its interfaces, and an earlier one has a URL with a transport. Each form follows from the other, so that
//! clients of both can read any card.

use super::model::{Card, Interface};

fn fill(field: &mut String, value: &str) {
    if field.is_empty() {
        value.clone_into(field);
    }
}

impl Card {
    /// Adds the earlier fields that a card of A2A 1.0 lacks. Its first interface is the preferred one.
    pub(super) fn add_earlier_fields(&mut self) {
        let Some(supported) = &mut self.supported_interfaces else { return };
        for interface in supported.iter_mut().chain(self.additional_interfaces.iter_mut().flatten()) {
            fill(&mut interface.transport, &interface.protocol_binding);
        }
        let Some((preferred, others)) = supported.split_first() else { return };
        fill(&mut self.url, &preferred.url);
        fill(&mut self.preferred_transport, &preferred.transport);
        fill(&mut self.profile.protocol_version, &preferred.protocol_version);
        self.additional_interfaces.get_or_insert_with(|| others.to_vec());
    }

    /// Adds the fields of A2A 1.0 that a card lacks.
    pub(super) fn add_later_fields(&mut self) {
        let supported = self.supported_interfaces.get_or_insert_default();
        if supported.is_empty() {
            supported.extend(self.additional_interfaces.iter().flatten().cloned());
            let (url, transport) = (self.url.clone(), self.preferred_transport.clone());
            let listed = supported.iter().position(|it| it.url == url && it.transport == transport);
            let preferred =
                listed.map_or(Interface { url, transport, ..Interface::default() }, |at| supported.remove(at));
            supported.insert(0, preferred);
        }
        for interface in supported {
            fill(&mut interface.protocol_binding, &interface.transport);
            fill(&mut interface.protocol_version, &self.profile.protocol_version);
        }
    }
}
