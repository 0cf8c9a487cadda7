//! Gives a target the name that a user has chosen for it.

use crate::Results;
use crate::cases::hole_prefix;

impl Results {
    /// Calls a target by another name everywhere. The descriptions of its nodes stay.
    pub fn rename(&mut self, target: &str, name: &str) {
        let mut places: Vec<&mut String> = Vec::new();
        places.extend(self.targets.iter_mut().map(|it| &mut it.target));
        places.extend(self.clients.iter_mut().map(|it| &mut it.target));
        places.extend(self.random.iter_mut().map(|it| &mut it.target));
        places.extend(self.coverage.iter_mut().map(|it| &mut it.target));
        places.extend(self.hostile.iter_mut().map(|it| &mut it.target));
        places.extend(self.measurements.iter_mut().map(|it| &mut it.target));
        places.extend(self.agreements.iter_mut().map(|it| &mut it.target));
        places.extend(self.faults.iter_mut().map(|it| &mut it.target));
        places.extend(self.ratios.iter_mut().flat_map(|it| [&mut it.numerator, &mut it.denominator]));
        if let Some(conformance) = &mut self.conformance {
            if let Some(areas) = conformance.summary.remove(target) {
                conformance.summary.insert(name.to_owned(), areas);
            }
            let has_hole = hole_prefix(target);
            for case in &mut conformance.cases {
                for tag in case.tags.iter_mut().filter(|tag| tag.starts_with(&has_hole)) {
                    tag.replace_range(..target.len(), name);
                }
                places.push(&mut case.target);
            }
            places.extend(&mut conformance.informative);
        }
        for skipped in &mut self.skipped {
            if let Some(part) = skipped.what.strip_suffix(&format!(" on {target}")) {
                skipped.what = format!("{part} on {name}");
            }
            places.push(&mut skipped.what);
        }
        for place in places.into_iter().filter(|place| *place == target) {
            name.clone_into(place);
        }
    }
}
