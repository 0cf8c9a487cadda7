//! Finds secrets by their form, or by the name in front of them.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::LazyLock;

use regex::Regex;

/// The endings of the names of secrets. A name such as `tokenTtl` has such a word elsewhere, and is no secret.
const NAME: &str = "(?i-u:password|passwd|passphrase|pwd|token|secret|(?:secret|access|api|private)[._-]?key|credentials?\
    |identity[._-]?value|serveridentity|signature|sessionid|authorization)";

/// Parts of the names of server properties whose values are secret.
const PROPERTY_PARTS: [&str; 3] = ["password", "secret", "db.url"];

/// The expressions that find secrets. `NAME` stands for [`NAME`], and the first group is the secret. The flag tells whether the secret has
/// no closing delimiter, so that the punctuation after it must be taken off.
const RULES: [(&str, bool); 13] = [
    // A JSON Web Token. Its first part is followed by a dot, which tells it from other Base64.
    (r"(eyJ[A-Za-z0-9_-]{8,}\.[A-Za-z0-9._-]*[A-Za-z0-9_-])", false),
    // JSON, and assignments with quotes. The closing quote may have been cut off.
    (r#"NAME"? ?[:=] *"((?:[^"\\\n…]|\\.)*)"#, false),
    (r"NAME'? ?[:=] *'([^'\n]*)", false),
    // JSON inside a JSON string.
    (r#"NAME\\+" ?: *\\+"([^"\\\n]*)"#, false),
    // Queries, forms and properties, also inside a value that is encoded for a URL.
    (r#"NAME(?:\.[0-9]+)?(?:=| = )([^\s&"'\\][^\s&"\\]*)"#, true),
    (r#"NAME%3[Dd]([^\s&"'\\]+?)(?:%0[AaDd]|%26|[\s&"'\\]|$)"#, false),
    // A whole line of a file with properties.
    (r"(?m)^[ \t]*[A-Za-z0-9_-]+\.[A-Za-z0-9._-]*NAME(?:\.[0-9]+)?[ \t]*=[ \t]*([^\r\n]*[^\s])", false),
    // Headers and YAML.
    (r#"NAME: +(?:(?:Bearer|Basic) +)?([^\s"'\\][^\s"\\]*)"#, true),
    (r#"(?i-u:cookie): +[A-Za-z0-9._-]+=([^\s;"\\]+)"#, true),
    (r"NAME>([^<>\n]+)</", false),
    // The password in a URL.
    (r#"://[^\s/:@"]+:([^\s/",+]+)@"#, false),
    // The headers of a request in a log of Nacos go as a whole, because the operator chooses the name of the one that identifies a member.
    (r"headers=\{([^}\n]+)", false),
    // The hash of a password.
    (r"(\$2[aby]\$[0-9]{2}\$[./A-Za-z0-9]{16,})", false),
];

/// What may follow a secret in a sentence, a script or the description of a request.
const PUNCTUATION: [char; 7] = [',', ';', ')', ']', '}', '\'', '`'];

static SECRETS: LazyLock<Vec<(Regex, bool)>> = LazyLock::new(|| {
    RULES.iter().filter_map(|(rule, is_open)| Some((Regex::new(&rule.replace("NAME", NAME)).ok()?, *is_open))).collect()
});

/// Matches every text in which a rule can match.
static HINT: LazyLock<Option<Regex>> =
    LazyLock::new(|| Regex::new(&format!(r"{NAME}|(?i-u:cookie)|eyJ|://[^ /]+@|headers=\{{|\$2[aby]\$")).ok());

static SECRET_NAME: LazyLock<Option<Regex>> =
    LazyLock::new(|| Regex::new(&format!(r"(?:{NAME}|(?i-u:cookie))(?:\.[0-9]+)?$")).ok());

/// What stands where a secret could: a mask, a placeholder of a case, a regular expression, a variable of a shell, or a word for "none".
static PLACEHOLDER: LazyLock<Option<Regex>> = LazyLock::new(|| {
    let masks = r"\{?\*{3,}[0-9]*|<[A-Za-z…]*>?(?::.*)?|\$?\{[A-Za-z_]+(?::\}?|\})?";
    let code = r#"\(\[.*|\[\^|\$\(.*|\$[A-Z_]+|"\$[A-Z].*"#;
    let words = r"null|true|false|YES|NO|\(absent\)|\(none\)|Bearer|Basic|AUTH_DISABLED|YOUR-OWN-VALUE";
    Regex::new(&format!("^(?:{masks}|{code}|{words})?$")).ok()
});

/// A run of the characters of a token that is too long to be a part of one by chance.
static TOKEN_PART: LazyLock<Option<Regex>> = LazyLock::new(|| Regex::new(r"[A-Za-z0-9._-]{16,}").ok());

fn matches(expression: &Option<Regex>, text: &str) -> bool {
    expression.as_ref().is_some_and(|it| it.is_match(text))
}

/// Whether a parameter, a header or a field with this name holds a secret.
pub fn is_secret_name(name: &str) -> bool {
    matches(&SECRET_NAME, name)
}

/// Whether a property of a server holds a secret. The URL of a database may contain a password.
pub fn is_secret_property(key: &str) -> bool {
    let key = key.to_lowercase();
    is_secret_name(&key) || PROPERTY_PARTS.iter().any(|part| key.contains(part))
}

pub(super) fn has_hint(text: &str) -> bool {
    matches(&HINT, text)
}

pub(super) fn is_placeholder(value: &str) -> bool {
    matches(&PLACEHOLDER, value)
}

/// The places of all values that may be secret. They may overlap.
pub(super) fn find(text: &str) -> Vec<Range<usize>> {
    let mut found = Vec::new();
    if !has_hint(text) {
        return found;
    }
    for (rule, is_open) in SECRETS.iter() {
        for value in rule.captures_iter(text).filter_map(|groups| groups.get(1)) {
            let secret = if *is_open { value.as_str().trim_end_matches(PUNCTUATION) } else { value.as_str() };
            found.push(value.start()..value.start() + secret.len());
        }
    }
    found
}

/// The places of parts of these tokens. An excerpt of a response may begin or end inside a token.
pub(super) fn find_cut_tokens(text: &str, secrets: &BTreeSet<String>) -> Vec<Range<usize>> {
    let parts = TOKEN_PART.iter().flat_map(|it| it.find_iter(text));
    parts.filter(|part| secrets.iter().any(|it| it.contains(part.as_str()))).map(|part| part.range()).collect()
}

#[test]
fn every_expression_compiles() {
    assert_eq!(SECRETS.len(), RULES.len());
    assert!([&HINT, &SECRET_NAME, &PLACEHOLDER, &TOKEN_PART].iter().all(|it| it.is_some()));
}
