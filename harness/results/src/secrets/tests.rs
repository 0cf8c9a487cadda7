//! Tests what is masked, and what stays.

use super::*;
use crate::{Answer, CaseResult, Conformance, Field, Outcome, Results, Skipped};

const TOKEN: &str = "eyJhbGciOiJIUzM4NCJ9.eyJzdWIiOiJtZSJ9.Zm9yLXRoZS10ZXN0cy1vbmx5_-0";

#[test]
fn a_secret_is_masked_in_every_notation() {
    for (text, right) in [
        ("Request{headers={accessToken=a.b.c, mine=x}, requestId='7'}", "Request{headers={***}, requestId='7'}"),
        ("Request{headers={accessToken=cut\nnext line", "Request{headers={***\nnext line"),
        ("GET /v1/ns?accessToken=a.b.c&ip=1 403", "GET /v1/ns?accessToken=***&ip=1 403"),
        ("jdbc:mysql://h/n?user=u&password=p,w failed", "jdbc:mysql://h/n?user=u&password=*** failed"),
        (&format!("Bearer {TOKEN} expired"), "Bearer *** expired"),
        ("NacosUser{token='opaque one', userName='me'}", "NacosUser{token='***', userName='me'}"),
        (r#"{"password":"a \"b\" c","user":"me"}"#, r#"{"password":"***","user":"me"}"#),
        (r#"`…"password":"on…` became `…"password":"ot…`"#, r#"`…"password":"***…` became `…"password":"***…`"#),
        (r#"{"secretKey": "cut off"#, r#"{"secretKey": "***"#),
        (r#"{"content":"{\"pwd\":\"nacos\"}"}"#, r#"{"content":"{\"pwd\":\"***\"}"}"#),
        ("POST /a [Authorization: Basic bWU6cHc=] [B: c]", "POST /a [Authorization: Basic ***] [B: c]"),
        ("Set-Cookie: session=12ab; Path=/", "Set-Cookie: session=***; Path=/"),
        ("curl --data-raw 'username=me&newPassword=a%21'; echo", "curl --data-raw 'username=me&newPassword=***'; echo"),
        ("content=db.password%3Dpw%0Aa%3D1", "content=db.password%3D***%0Aa%3D1"),
        ("a.b=1\ndb.password.0 = two words\nc.d=2", "a.b=1\ndb.password.0 = ***\nc.d=2"),
        ("nacos.core.auth.server.identity.value=security", "nacos.core.auth.server.identity.value=***"),
        ("redis:\n  password: pw\n  port: 1", "redis:\n  password: ***\n  port: 1"),
        ("<password>pw</password>", "<password>***</password>"),
        ("see https://me:pw@host/a", "see https://me:***@host/a"),
    ] {
        assert_eq!(masked(text), right);
        assert_eq!(masked(right), right, "a second masking changes the text");
    }
}

#[test]
fn what_only_resembles_a_secret_stays() {
    for text in [
        "token.expire.seconds=5 (using password: YES)",
        r#"{"tokenTtl":18000,"accessToken":"AUTH_DISABLED","pwd":null,"password":""}"#,
        "GET /a?accessToken={token} [Authorization: Bearer {admin}]",
        "tandem verify http://a:1+nacos@1.4.1 --password-file=f",
        "HISTFAAAeyJ2qMQRX6f5nAAAAAAAAAAAAAAAAAAAAAAAAA==",
    ] {
        assert_eq!(masked(text), text);
    }
}

#[test]
fn a_remembered_value_is_masked_without_its_name_unless_it_is_an_ordinary_word() {
    ["Rem3mbered \"key\"", "instance"].into_iter().for_each(remember);
    let text = r#"bad key Rem3mbered "key" in ?k=Rem3mbered%20%22key%22 and {"k":"Rem3mbered \"key\""} of an instance"#;
    assert_eq!(masked(text), r#"bad key *** in ?k=*** and {"k":"***"} of an instance"#);
}

fn masked_case(case: CaseResult) -> CaseResult {
    let conformance = Conformance { cases: vec![case], ..Conformance::default() };
    let mut results = Results { conformance: Some(conformance), ..Results::default() };
    results.mask_secrets().unwrap();
    let once = serde_json::to_string(&results).unwrap();
    results.mask_secrets().unwrap();
    assert_eq!(serde_json::to_string(&results).unwrap(), once);
    results.conformance.unwrap().cases.remove(0)
}

#[test]
fn responses_that_differ_only_in_a_secret_still_differ_and_equal_ones_stay_equal() {
    let answer = |token: &str| {
        let headers = [("x-token".to_owned(), "same".to_owned())].into();
        Some(Answer { body: format!(r#"{{"accessToken":"{token}"}}"#), headers, ..Answer::default() })
    };
    let case = masked_case(CaseResult {
        outcome: Outcome::Fail,
        reason: format!("the body ends in `…{}`", &TOKEN[30..]),
        expected: answer(TOKEN),
        observed: answer("other"),
        fields: vec![Field { name: "data.password".into(), expected: "\"one\"".into(), observed: "(absent)".into() }],
        ..CaseResult::default()
    });
    let (expected, observed) = (case.expected.unwrap(), case.observed.unwrap());
    assert_eq!([expected.body, observed.body], [r#"{"accessToken":"***1"}"#, r#"{"accessToken":"***3"}"#]);
    assert_eq!([&expected.headers["x-token"], &observed.headers["x-token"]], ["***2", "***2"]);
    assert_eq!([&case.fields[0].expected, &case.fields[0].observed], ["\"***4\"", "(absent)"]);
    assert_eq!((case.outcome, case.reason.as_str()), (Outcome::Fail, "the body ends in `…***5`"));
}

#[test]
fn a_well_known_password_stays_in_a_script_and_not_in_a_log() {
    let script_after = |request: &str, script: &str| {
        masked_case(CaseResult { request: request.to_owned(), script: script.to_owned(), ..CaseResult::default() })
            .script
    };
    let script = "curl --data-raw 'password=nacos&accessToken='; echo";
    assert_eq!(script_after("POST /login form password=nacos&accessToken=", script), script);
    assert_eq!(script_after("POST /login form password=mine", "curl -d 'password=mine'"), "curl -d 'password=***1'");

    let skipped = Skipped { what: "a start".to_owned(), reason: "refused db.password=nacos".to_owned() };
    let mut results = Results { skipped: vec![skipped], ..Results::default() };
    results.mask_secrets().unwrap();
    assert_eq!(results.skipped[0].reason, "refused db.password=***");
}

#[test]
fn a_history_is_written_without_secrets() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let events = [serde_json::json!({"at": 1, "why": format!("403 for {TOKEN} with {{\"password\":\"pw\"}}")})];
    crate::history::write(file.path(), &events).unwrap();
    let written = std::fs::read_to_string(file.path()).unwrap();
    assert_eq!(written.trim_end(), r#"{"at":1,"why":"403 for *** with {\"password\":\"***\"}"}"#);
}
