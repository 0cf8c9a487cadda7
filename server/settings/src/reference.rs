//! Generates `docs/configuration.md` from the tables of the parent module, so that both always agree.

use std::fmt::Write as _;
use std::path::Path;

use clap::CommandFactory as _;

use super::environment::{self, Variable};
use super::flags::Flags;
use super::keys::{KEYS, NEWER_NAMES, NOT_OFFERED, Use};
use super::tests::Home;

/// If it is 1, the test writes the file instead of comparing it.
const ACCEPT: &str = "TANDEM_ACCEPT_CONFIGURATION";

const START: &str = "# Settings of `tandem-server`

This page lists every flag, key and environment variable. A default value is shown in square brackets.

A node reads its settings from four sources. A later source overrides an earlier source.

1. The built-in defaults.
2. The files `application` and `custom` in `conf/` and `init.d/` of the home directory, each as `.yaml`, `.yml` and
   `.properties`. The node then reads the files that `spring.config.*` specifies, and the files of the active profiles,
   such as `application-standalone.properties`.
3. Environment variables.
4. Flags.

`tandem-server check` prints the resulting settings, with the source of each value.
`tandem-server --help-settings` lists the keys and variables.

Tandem accepts the keys of Nacos 1.4 to 3.3, in every spelling that Spring accepts. Case, `-` and `_` do not matter, and
`db.url[0]` means `db.url.0`.

Every text file, including `cluster.conf`, must be UTF-8, or UTF-16 with a byte order mark. A file may have any line endings, and at
most 4 MiB. Bytes in another encoding, such as GBK or Latin-1, are harmless in a comment. If a key or a value contains such bytes,
the node reports the file and the line, and does not start. Save the file as UTF-8.

- An invalid value prevents the start. The error reports the key and its source.
- An unknown key about storage, authentication or TLS also prevents the start. The log reports every other key that has no effect.
- A running node applies changes to `nacos.core.auth.*` in its files within 3 s, except for the LDAP keys. It logs all other changed
  keys, which take effect at the next start. Only an explicit `false` disables authentication.

This page is generated from the tables in `server/settings/src`. To change it, edit the tables and run
`TANDEM_ACCEPT_CONFIGURATION=1 cargo test -p tandem-settings reference`.
";

#[test]
fn the_published_reference_is_that_of_the_tables() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/configuration.md");
    let written = reference();
    if std::env::var(ACCEPT).is_ok_and(|it| it == "1") {
        std::fs::write(&path, written).unwrap();
        return;
    }
    let published = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(published == written, "docs/configuration.md is not that of the tables; run this again with {ACCEPT}=1");
}

fn reference() -> String {
    let mut out = START.to_owned();
    flags(&mut out);
    honoured(&mut out, "Nacos keys that take effect", |key| !is_own(key));
    honoured(&mut out, "Tandem's own keys", is_own);
    let newer = NEWER_NAMES.iter().map(|(main, newer)| vec![format!("`{newer}`"), format!("`{main}`")]);
    let of_database = vec!["`nacos.plugin.datasource.db.*`".to_owned(), "`db.*`".to_owned()];
    table(&mut out, "Names of later versions", &["name", "same as"], newer.chain([of_database]).collect());
    refused(&mut out);
    variables(&mut out);
    ignored(&mut out);
    out
}

fn is_own(key: &str) -> bool {
    key.starts_with("tandem.")
}

fn flags(out: &mut String) {
    let command = Flags::command();
    let rows = command.get_arguments().map(|flag| {
        let name = match (flag.get_long(), flag.get_short()) {
            (Some(long), Some(short)) => format!("`--{long}`, `-{short}`"),
            (Some(long), None) => format!("`--{long}`"),
            (None, short) => format!("`-{}`", short.unwrap_or_default()),
        };
        let value = if flag.get_action().takes_values() {
            flag.get_value_names().and_then(|names| names.first()).map(|name| format!("`{name}`"))
        } else {
            None
        };
        vec![name, value.unwrap_or_default(), flag.get_help().map(ToString::to_string).unwrap_or_default()]
    });
    table(out, "Flags", &["flag", "value", "meaning"], rows.collect());
}

/// The default is in brackets at the end of the text for `--help-settings`.
fn honoured(out: &mut String, title: &str, wanted: fn(&str) -> bool) {
    let rows = KEYS.iter().filter(|(key, _)| wanted(key)).filter_map(|(key, usage)| {
        let Use::Honoured(help) = usage else { return None };
        let (meaning, default) = match help.strip_suffix(']').and_then(|it| it.rsplit_once(" [")) {
            Some((meaning, default)) => (meaning, format!("`{default}`")),
            None => (*help, String::new()),
        };
        Some(vec![name_of(key), default, meaning.to_owned()])
    });
    table(out, title, &["key", "default", "meaning"], rows.collect());
}

/// Settings that official nodes accept but this node refuses, with the real messages.
fn refused(out: &mut String) {
    let attempts = [
        ("nacos.core.auth.enabled", "true"),
        ("nacos.functionMode", "config"),
        ("nacos.core.auth.system.type", "oidc"),
    ];
    let attempts: Vec<_> = attempts.into_iter().chain(NOT_OFFERED.iter().map(|(key, _)| (*key, "true"))).collect();
    let home = Home::with(&[]);
    let rows = attempts.iter().map(|(key, value)| {
        let define = format!("-D{key}={value}");
        let error = home.load(&[], &["--mode", "standalone", "--ip", "127.0.0.1", &define]).unwrap_err().to_string();
        let why = error.split_once("), but ").map(|(_, why)| why.to_owned());
        vec![format!("`{key}={value}`"), why.unwrap_or_else(|| panic!("{key} is refused in other words: {error}"))]
    });
    table(out, "Nacos values that are rejected", &["value", "why"], rows.collect());
}

fn variables(out: &mut String) {
    let (ignored, honoured): (Vec<_>, Vec<_>) = environment::table().partition(|it| it.ignored.is_some());
    let row = |it: &Variable| {
        let key = it.key.map(|key| format!("`{key}`")).unwrap_or_default();
        vec![format!("`{}`", it.name), key, it.help.to_owned()]
    };
    table(out, "Environment variables of the official image", &["variable", "key", "meaning"], {
        honoured.iter().map(row).collect()
    });
    let spelling = "Every key that takes effect can also be set as a variable in Spring's spelling. For example, `SERVER_PORT` \
         sets `server.port`.";
    let _ = write!(out, "\n{spelling}\n");
    let by_reason = grouped(ignored.iter().filter_map(|it| Some((format!("`{}`", it.name), it.ignored?))));
    table(out, "Variables that are accepted without effect", &["variables", "why"], by_reason);
}

fn ignored(out: &mut String) {
    let pairs = KEYS.iter().filter_map(|(key, usage)| match usage {
        Use::Ignored(why) => Some((name_of(key), *why)),
        Use::Honoured(_) => None,
    });
    table(out, "Nacos keys that are accepted without effect", &["keys", "why"], grouped(pairs));
    out.push_str("\nThe row of a single key takes precedence over a row with `*`.\n");
}

/// The name of a key. A family of keys ends with a star or an index.
fn name_of(key: &str) -> String {
    match key.chars().last() {
        Some('.') => format!("`{key}*`"),
        Some('[') => format!("`{key}0]`, …"),
        _ => format!("`{key}`"),
    }
}

/// Names with the same reason are in one row, in order of first appearance.
fn grouped<'a>(pairs: impl Iterator<Item = (String, &'a str)>) -> Vec<Vec<String>> {
    let mut rows: indexmap::IndexMap<&str, Vec<String>> = indexmap::IndexMap::new();
    for (name, why) in pairs {
        rows.entry(why).or_default().push(name);
    }
    rows.into_iter().map(|(why, names)| vec![names.join(", "), why.to_owned()]).collect()
}

fn table(out: &mut String, title: &str, head: &[&str], rows: Vec<Vec<String>>) {
    assert!(!rows.is_empty(), "{title} has no rows");
    let _ = write!(out, "\n## {title}\n\n| {} |\n|{}\n", head.join(" | "), "---|".repeat(head.len()));
    for row in rows {
        let _ = writeln!(out, "| {} |", row.join(" | ").replace("|  |", "| |"));
    }
}
