//! Masks the results of a run.

use anyhow::{Context as _, Result};

use super::{MASK, Masker, may_hold_secret};
use crate::{CaseResult, Results};

impl Results {
    /// Masks all secrets. The well-known passwords of the built-in API cases stay, so that their scripts can be run.
    ///
    /// # Errors
    /// When the results have a secret, and a figure that JSON cannot represent.
    pub fn mask_secrets(&mut self) -> Result<()> {
        // The cases are most of a large run, and each one has masks of its own.
        let mut cases = self.conformance.as_mut().map(|it| std::mem::take(&mut it.cases)).unwrap_or_default();
        let masker = Masker { keeps_well_known: true, ..Masker::default() };
        // A script sends the requests of the run. Those of built-in cases are public, and a wrong mask would break their scripts.
        let has_own_cases =
            self.run.command.contains(".toml") || cases.iter().any(|case| masker.finds_secret(&case.request));
        for case in &mut cases {
            let public_script = (!has_own_cases).then(|| std::mem::take(&mut case.script));
            masker.mask_case(case);
            if let Some(script) = public_script {
                case.script = script;
            }
        }
        let outcome = self.mask_as_json();
        if let Some(conformance) = &mut self.conformance {
            conformance.cases = cases;
        }
        outcome.context("cannot mask the secrets in the results")
    }

    /// Masks the texts of all fields, so that a new field cannot be forgotten.
    fn mask_as_json(&mut self) -> serde_json::Result<()> {
        if !may_hold_secret(&serde_json::to_string(self)?) {
            return Ok(());
        }
        let mut json = serde_json::to_value(&self)?;
        // Generated requests have pairs of responses, whose differences need numbered masks.
        if let Some(random) = json.get_mut("random") {
            Masker { numbered: Some(Vec::new()), ..Masker::default() }.mask_json(random);
        }
        super::mask_json(&mut json);
        *self = serde_json::from_value(json)?;
        Ok(())
    }
}

impl Masker {
    /// Masks the request, the responses and the script of an API case. Different secrets get different masks.
    pub fn mask_case(&self, case: &mut CaseResult) {
        let texts = named_texts(case);
        let needs_a_look = |(name, text): &(&str, &mut String)| may_hold_secret(name) || may_hold_secret(text);
        if self.known.is_empty() && !texts.iter().any(needs_a_look) {
            return;
        }
        // Numbers that the case has already are not given again.
        let is_taken = |number: &usize| texts.iter().any(|(_, text)| text.contains(&format!("{MASK}{number}")));
        let taken = (1..).take_while(is_taken).map(|_| String::new()).collect();
        let mut masker = Self { numbered: Some(taken), ..self.clone() };
        texts.iter().for_each(|(_, text)| masker.add_secrets_in(text));
        for (name, text) in texts {
            masker.mask_named(name, text);
        }
    }
}

/// The texts of a case that come from a server or a user. A header or a field comes with its name.
fn named_texts(case: &mut CaseResult) -> Vec<(&str, &mut String)> {
    let mut texts = vec![("", &mut case.request), ("", &mut case.endpoint)];
    for answer in [&mut case.expected, &mut case.observed].into_iter().flatten() {
        texts.push(("", &mut answer.body));
        texts.extend(answer.headers.iter_mut().map(|(name, value)| (name.as_str(), value)));
    }
    for field in &mut case.fields {
        texts.extend([(field.name.as_str(), &mut field.expected), (field.name.as_str(), &mut field.observed)]);
    }
    texts.extend(case.differs.iter_mut().map(|differs| ("", &mut differs.what)));
    texts.extend([("", &mut case.reason), ("", &mut case.script)]);
    texts
}
