//! The built-in console in Chromium. `TANDEM_SCREENSHOTS=DIR` keeps a picture of every page: desktop and phone, light and
//! dark, English and Chinese.

mod administrator;
mod editing;
mod forms;
mod languages;
mod live;
mod lookups;
mod offline;
mod pages;
mod refusals;
mod registries;
mod releases;
mod requests;
mod services;
mod sessions;
mod tab;
mod transfers;
mod unedited;
mod versions;

/// The flag for the alphabets and limits of Nacos 2.3.
const AS_2_3: &str = "-Dtandem.compat=2.3";

/// The parameter that ticks a configuration.
pub(super) fn pick(namespace: &str, group: &str, data_id: &str) -> String {
    let key = tandem_config::key::ConfigKey::new(data_id, group, namespace);
    format!("pick.{:.16}", tandem_config::releases::md5(key.as_str().as_bytes()))
}
