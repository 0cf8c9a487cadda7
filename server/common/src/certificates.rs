//! When the certificates expire that the settings of this process name. Every reader of such a file notes them here.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use rustls_pki_types::CertificateDer;

use crate::clock::{format_utc, now_ms};

/// From this time before an expiry on, a node warns, seconds.
const WARNING_S: i64 = 30 * 86_400;
/// A file with more certificates is a bundle of public authorities, of which some always expire. Only the last one to expire counts.
const BUNDLE_MIN: usize = 10;

/// By setting: the expiry of each subject, seconds since the epoch.
static NOTED: Mutex<BTreeMap<String, BTreeMap<String, i64>>> = Mutex::new(BTreeMap::new());

/// The end of a certificate's validity.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Expiry {
    /// The setting that names its file.
    pub setting: String,
    /// Its subject.
    pub subject: String,
    /// Seconds since the epoch.
    pub at_s: i64,
}

/// Notes the certificates in the file of a setting, in place of its former ones. Of two with one subject, the later one counts.
pub fn note(setting: &str, certificates: &[CertificateDer<'_>]) {
    let parsed = certificates.iter().filter_map(|der| Some(x509_parser::parse_x509_certificate(der).ok()?.1));
    let mut found = Vec::from_iter(parsed.map(|it| (it.subject().to_string(), it.validity().not_after.timestamp())));
    found.sort_by_key(|(_, at_s)| *at_s);
    let skipped = if found.len() > BUNDLE_MIN { found.len() - 1 } else { 0 };
    NOTED.lock().insert(setting.to_owned(), found.into_iter().skip(skipped).collect());
}

/// The expiry of every certificate.
pub(crate) fn expiries() -> Vec<Expiry> {
    let mut all = Vec::new();
    for (setting, subjects) in NOTED.lock().iter() {
        all.extend(subjects.iter().map(|(subject, &at_s)| Expiry {
            setting: setting.clone(),
            subject: subject.clone(),
            at_s,
        }));
    }
    all
}

/// A sentence for each certificate that expires within 30 days, the first one first.
pub fn warnings() -> Vec<String> {
    let (now_s, mut all) = (now_ms() / 1000, expiries());
    all.sort_by_key(|it| it.at_s);
    let sentence = |Expiry { setting, subject, at_s }| {
        let at = format_utc(at_s * 1000, "%F at %R UTC");
        let verb = if at_s < now_s { "has expired" } else { "expires" };
        format!("the certificate {subject:?} of {setting} {verb} on {at}")
    };
    all.into_iter().take_while(|it| it.at_s - now_s < WARNING_S).map(sentence).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_warning_begins_thirty_days_ahead() {
        let ends =
            [("CN=soon", 29), ("CN=later", 31)].map(|(name, days)| (name.to_owned(), now_ms() / 1000 + days * 86_400));
        NOTED.lock().insert("of.this.test".to_owned(), ends.into());
        let own = Vec::from_iter(warnings().into_iter().filter(|it| it.contains("of.this.test")));
        assert!(own.len() == 1 && own[0].contains(r#""CN=soon" of of.this.test expires on"#), "{own:?}");
    }
}
