//! The errors of the services are told in Chinese, with what is allowed.

use serde_json::json;

use crate::clients::{Api, PASSWORD, Sdk, closed_node};

#[test]
fn an_error_of_each_service_has_a_chinese_sentence() {
    let node = closed_node(&[PASSWORD, super::AS_2_3]);
    let admin = Api::admin(&node);
    let sdk = Sdk::connect(&admin, "shop");
    sdk.register("public", "web", "10.0.0.1", json!({"version": "1"}));
    let instance = "instance?service=DEFAULT_GROUP@@web&instance=DEFAULT/8080/10.0.0.1";
    let long = format!(r#"do=save&metadata={{"version":"{}"}}"#, "x".repeat(2_000));
    for (page, form, sentence) in [
        (instance, "do=save&metadata={}", "不能删除"),
        (instance, &long, "最多 1024 个字符"),
        ("settings?", "do=create&name=a+b&of_group=G&threshold=0", "不能包含空格"),
        ("settings?", "do=create&name=web&of_group=DEFAULT_GROUP&threshold=0", "已存在"),
        ("edit?", "do=review&dataId=a/b&group=G&content=x", "只能包含"),
        ("edit?", "do=review&dataId=a&group=G&content=x&gray=g&rule=a", "规则由"),
        ("users?", "do=add-user&name=nacos&password=p", "该用户已存在"),
        ("roles?", "do=add-role&name=nobody&role=r", "该用户不存在"),
        ("permissions?", "do=add-permission&role=r&within=*:*&access=r", "没有用户拥有该角色"),
        ("agent?entry=none", "do=make-latest&number=1", "不存在"),
    ] {
        let html = admin.browse(&format!("POST /console/{page}&lang=zh"), form).1;
        let error = html.split_once(r#"id="error" role="alert">"#).map_or("", |(_, rest)| rest);
        assert!(error.split('<').next().unwrap().contains(sentence), "{form:.60}: {error:.300}");
    }
}
