//! The AI registries (compat/spec/ai-registries.md). Specifications and cards are JSON in parameters.
//!
//! # Layout
//! - `mcp_servers`, `agents`: the registries of Nacos 3.0 and 3.1
//! - `library`: prompts, skills and agent specifications
//! - here: the parameters that they share

pub(crate) mod agents;
pub(crate) mod library;
pub(crate) mod mcp_servers;

use serde::de::DeserializeOwned;
use tandem_ai::{Listing, Registries, json};

use crate::failure::{Outcome, PARAMETER_INVALID};
use crate::services::AiCall;

impl<'a> AiCall<'a> {
    /// The registries of the namespace of this request.
    fn registries(self) -> Outcome<Registries<'a>> {
        self.services.registries(self.request, self.text("namespaceId"))
    }

    /// The JSON in a parameter. `refusal` is the official text for one that cannot be read.
    fn document<T: DeserializeOwned>(self, name: &str, refusal: &str) -> Outcome<Option<T>> {
        let parsed = self.given(name).map(|text| json::parse(text.as_bytes())).transpose();
        parsed.map_err(|error| PARAMETER_INVALID.because(format!("{refusal} {name}: {error}")))
    }

    /// The search and the page of a list. `name` is the parameter with the text to search for.
    fn listing(self, name: &str, default_search: &str) -> Outcome<Listing<'a>> {
        let search = self.given("search").unwrap_or(default_search).to_ascii_lowercase();
        if search != "accurate" && search != "blur" {
            return Err(PARAMETER_INVALID.because("Request parameter `search` should be `accurate` or `blur`."));
        }
        let (page, size) = self.page()?;
        Ok(Listing::new(self.text(name), search == "blur", page, size))
    }

    /// The version that a deletion names, which is empty for all. Nacos does not take a version of blanks for an empty one.
    fn deleted_version(self) -> Outcome<&'a str> {
        let version = self.text("version");
        if version.is_empty() && self.params().get("version").is_some_and(|sent| !sent.is_empty()) {
            return Err(PARAMETER_INVALID.because("Parameter `version` is blank. Leave it out to delete all versions."));
        }
        Ok(version)
    }
}
