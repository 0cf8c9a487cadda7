//! Access of controllers to parameters: Nacos' `required` and `optional`, and parameters bound by Spring
//! (compat/spec/naming-api.md §1.1).

use std::borrow::Cow;

use smol_str::SmolStr;
use tandem_java as java;
use tandem_java::charset::Charset;
use tandem_naming::model::validate;
use tandem_naming_service::rules;

use crate::api_error::ApiError;
use crate::request::{Param, Params};

impl Params {
    /// The trimmed value. A missing or empty parameter is a 400, but blanks alone give an empty text.
    pub(crate) fn required(&self, name: &str) -> Result<Cow<'_, str>, ApiError> {
        match self.get(name) {
            None | Some("") => Err(ApiError::illegal(format!("Param '{name}' is required."))),
            Some(value) => Ok(self.resolve(value)),
        }
    }

    /// The trimmed value, or the default for a missing, empty or blank parameter.
    pub(crate) fn optional<'a>(&'a self, name: &str, default: &'a str) -> Cow<'a, str> {
        match self.get(name) {
            Some(value) if !java::is_blank(value) => self.resolve(value),
            _ => Cow::Borrowed(default),
        }
    }

    /// Decodes the value again in the charset that the parameter `encoding` names, and trims it.
    fn resolve<'a>(&self, value: &'a str) -> Cow<'a, str> {
        match self.get("encoding") {
            None | Some("UTF-8" | "utf-8" | "") => Cow::Borrowed(java::trim(value)),
            Some(name) => match Charset::named(name) {
                Some(charset) => Cow::Owned(java::trim(&charset.decode(value.as_bytes())).to_owned()),
                None => Cow::Borrowed(java::trim(value)),
            },
        }
    }

    /// A text bound by Spring, untrimmed. A missing parameter is a 500, an empty one is a value.
    pub(crate) fn spring_required(&self, name: &str) -> Result<&str, ApiError> {
        self.get_joined(name)
            .ok_or_else(|| ApiError::internal(format!("Required String parameter '{name}' is not present")))
    }

    /// As [`Params::spring_required`], for names of users. A name that is sent several times counts once, because the
    /// console adds the name of its user to every request (alibaba/nacos#7750). Different names are joined, as by
    /// official nodes.
    pub(crate) fn spring_once(&self, name: &str) -> Result<&str, ApiError> {
        let joined = self.spring_required(name)?;
        let first = self.get(name).unwrap_or_default();
        Ok(if joined.split(',').all(|one| one == first) { first } else { joined })
    }

    /// The trimmed value in `/v2` and `/v3`. It is empty if the parameter is missing.
    pub(crate) fn trimmed(&self, name: &str) -> &str {
        self.get_joined(name).map(java::trim).unwrap_or_default()
    }

    /// Namespace, group and name of the service in `/v2` and `/v3`. A group in the name counts before `groupName`. The guard and the
    /// handlers must read these names in the same way.
    pub(crate) fn service_names(&self) -> [&str; 3] {
        let name = self.trimmed("serviceName");
        let (group, name) = validate::split_group(name).unwrap_or((self.trimmed("groupName"), name));
        [rules::namespace(self.trimmed("namespaceId")), rules::group(group), java::trim(name)]
    }

    /// A number bound by Spring to an `Integer`.
    pub(crate) fn spring_integer(&self, name: &str) -> Result<Option<i32>, ApiError> {
        let number = self.spring_number(name, "java.lang.Integer")?;
        Ok(number.map(|number| i32::try_from(number).unwrap_or(i32::MAX)))
    }

    /// Number and size of a page.
    pub(crate) fn spring_page(&self) -> Result<(i32, i32), ApiError> {
        Ok((self.spring_required_int("pageNo")?, self.spring_required_int("pageSize")?))
    }

    /// A text bound by Spring with a default for absent and empty.
    pub(crate) fn spring_optional<'a>(&'a self, name: &str, default: &'a str) -> &'a str {
        self.get_joined(name).filter(|value| !value.is_empty()).unwrap_or(default)
    }

    /// A number bound by Spring to a primitive. `None` for a missing parameter.
    pub(crate) fn spring_int(&self, name: &str) -> Result<Option<i32>, ApiError> {
        let parse = |text: &str| {
            let compact = compact(text);
            java::decode_int(&compact).ok_or_else(|| format!("For input string: \"{compact}\""))
        };
        self.find(name).map(|param| converted(param, ("int", NO_NUMBER), parse)).transpose()
    }

    /// A required number bound by Spring.
    pub(crate) fn spring_required_int(&self, name: &str) -> Result<i32, ApiError> {
        let absent = || ApiError::internal(format!("Required int parameter '{name}' is not present"));
        self.spring_int(name)?.ok_or_else(absent)
    }

    /// A number bound by Spring to an object of a Java class, such as `java.lang.Long`; `None` when it is absent or
    /// empty.
    pub(crate) fn spring_number(&self, name: &str, class: &str) -> Result<Option<i64>, ApiError> {
        let Some(param) = self.find(name).filter(|param| !param.value.is_empty()) else { return Ok(None) };
        converted(param, (class, NO_NUMBER), |text| java::parse_long(&compact(text))).map(Some)
    }

    /// Numbers bound by Spring to a list: one text with commas, or one number in each of several values. `None` when the
    /// parameter is absent. Empty elements are left out.
    pub(crate) fn spring_numbers(&self, name: &str) -> Result<Option<Vec<i64>>, ApiError> {
        let Some(param) = self.find(name) else { return Ok(None) };
        let (from, elements): (_, Vec<&str>) = match &param.several {
            None => (TEXT, param.value.split(',').collect()),
            Some(several) => (TEXTS, several.values.iter().map(SmolStr::as_str).collect()),
        };
        let number = |element: &str| {
            java::parse_long(&compact(element))
                .map_err(|message| refused(from, ("java.util.List", NO_NUMBER), &message))
        };
        elements
            .into_iter()
            .filter(|element| !element.trim().is_empty())
            .map(number)
            .collect::<Result<_, _>>()
            .map(Some)
    }

    /// A float bound by Spring.
    pub(crate) fn spring_float(&self, name: &str, default: f32) -> Result<f32, ApiError> {
        let is_given = |param: &&Param| !param.value.is_empty() || param.several.is_some();
        let Some(param) = self.find(name).filter(is_given) else { return Ok(default) };
        converted(param, ("float", NO_NUMBER), |text| java::parse_float(&compact(text)))
    }

    /// A boolean bound by Spring. A missing parameter is false.
    pub(crate) fn spring_bool(&self, name: &str) -> Result<bool, ApiError> {
        let Some(param) = self.find(name) else { return Ok(false) };
        converted(param, ("boolean", "java.lang.IllegalArgumentException"), |text| {
            match text.trim().to_ascii_lowercase().as_str() {
                "true" | "on" | "yes" | "1" => Ok(true),
                "false" | "off" | "no" | "0" => Ok(false),
                _ => Err(format!("Invalid boolean value [{text}]")),
            }
        })
    }
}

/// The Java class of one value, and that of several.
const TEXT: &str = "java.lang.String";
const TEXTS: &str = "java.lang.String[]";
const NO_NUMBER: &str = "java.lang.NumberFormatException";

/// Spring removes all blanks before it parses a number.
fn compact(text: &str) -> String {
    text.chars().filter(|c| !java::is_whitespace(*c)).collect()
}

/// Converts a parameter as Spring does. Of several values the first counts. If it cannot be converted, Spring tries all of
/// them as one text with commas, and its error names that. `target` is the wanted type and the exception for other texts.
fn converted<T>(param: &Param, target: (&str, &str), parse: impl Fn(&str) -> Result<T, String>) -> Result<T, ApiError> {
    parse(&param.value).or_else(|message| match &param.several {
        None => Err(refused(TEXT, target, &message)),
        Some(several) => parse(&several.joined).map_err(|message| refused(TEXTS, target, &message)),
    })
}

/// `MethodArgumentTypeMismatchException`.
fn refused(from: &str, (to, exception): (&str, &str), inner: &str) -> ApiError {
    let outer = format!(
        "Failed to convert value of type '{from}' to required type '{to}'; nested exception is {exception}: {inner}"
    );
    ApiError { status: 500, causes: vec![outer, inner.to_owned()] }
}

/// The official `NumberUtils.toInt`, which returns 0 for a text that is no number.
pub(crate) fn int_or_zero(text: &str) -> i32 {
    java::parse_int(text).unwrap_or(0)
}

/// The error for a missing primitive bound by Spring.
pub(crate) fn absent_primitive(name: &str) -> ApiError {
    ApiError::internal(format!(
        "Optional int parameter '{name}' is present but cannot be translated into a null value due to being declared \
         as a primitive type. Consider declaring it as object wrapper for the corresponding primitive type."
    ))
}
