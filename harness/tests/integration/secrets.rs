//! No file of a run, and no line on the terminal, shows a secret of the user.

use std::path::Path;
use std::process::Command;

use tandem_targets::launch;

const PASSWORD: &str = "Correct horse&1";
const HEADER: &str = "opaque-9f8e7d";
const TAKEN: &str = "Zq81-ticket-55";

/// The text of all files below a folder.
fn contents(folder: &Path) -> String {
    let read = |path: &Path| match path.is_dir() {
        true => contents(path),
        false => String::from_utf8_lossy(&std::fs::read(path).unwrap()).into_owned(),
    };
    std::fs::read_dir(folder).unwrap().map(|entry| read(&entry.unwrap().path())).collect()
}

#[test]
fn own_cases_keep_their_verdicts_and_show_no_secret() {
    let cases = format!(
        r#"
        [[case]]
        id = "publish"
        method = "POST"
        path = "/nacos/v1/cs/configs"
        params = {{ dataId = "a", group = "G", content = "ticket {TAKEN}", password = "{PASSWORD}" }}
        headers = {{ X-Api-Key = "{HEADER}" }}
        form = true
        expect = {{ body = "true" }}

        [[case]]
        id = "take"
        method = "GET"
        path = "/nacos/v1/cs/configs"
        params = {{ dataId = "a", group = "G" }}
        take = {{ ticket = 'ticket (.+)' }}
        expect = {{ contains = ["ticket"] }}

        [[case]]
        id = "differs"
        method = "GET"
        path = "/nacos/v1/cs/configs"
        params = {{ dataId = "a", group = "G" }}
        expect = {{ body = "ticket {PASSWORD}" }}
        "#
    );
    let (input, out) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let file = input.path().join("mine.toml");
    std::fs::write(&file, cases).unwrap();
    let mut tandem = Command::new(env!("CARGO_BIN_EXE_tandem"));
    let done = tandem.arg("conform").arg(&file).arg("--out").arg(out.path()).output().unwrap();
    let shown = String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned() + &contents(out.path());
    assert_eq!(done.status.code(), Some(1), "{shown:.2000}");
    for secret in ["horse", HEADER, TAKEN] {
        assert!(!shown.contains(secret), "{secret} is shown");
    }
    let cases = crate::common::results_in(out.path()).conformance.unwrap().cases;
    assert_eq!(Vec::from_iter(cases.iter().map(|case| case.fields.len())), [0, 0, 1]);
    assert_eq!([&cases[2].fields[0].expected, &cases[2].fields[0].observed], ["ticket ***2", "ticket ***1"]);
    assert!(cases[2].script.contains("mine.toml") && !cases[2].script.contains("***"), "{}", cases[2].script);
}

#[tokio::test]
async fn the_kept_files_of_a_node_show_no_secret_property() {
    let key = "U2lnbmluZy1rZXktb2YtdGhlLXVzZXItMDEyMzQ1Njc4OQ==";
    let mut options = crate::options();
    let properties =
        [("nacos.core.auth.default.token.secret.key", key), ("my.secret.word", "plum"), ("my.colour", "green")];
    options.properties.extend(properties.map(|(name, value)| (name.to_owned(), value.to_owned())));
    let cluster = launch(&"tandem".parse().unwrap(), &options).await.unwrap();
    let logs = cluster.nodes[0].logs.as_ref().unwrap();
    std::fs::write(logs.join("plugin.log"), [b"\xff kept\ncannot decode ", key.as_bytes()].concat()).unwrap();
    let out = tempfile::tempdir().unwrap();
    cluster.keep_logs(out.path()).await.unwrap();
    let kept = contents(out.path());
    assert!(!kept.contains(key) && !kept.contains("plum"), "{kept:.3000}");
    assert!(kept.contains("token.secret.key=***\n") && kept.contains("my.colour=green\n"), "{kept:.3000}");
    assert_eq!(std::fs::read(out.path().join("node0/logs/plugin.log")).unwrap(), b"\xff kept\ncannot decode ***");
}
