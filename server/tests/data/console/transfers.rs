//! The URL holds namespace and selection, and a clone or an import writes exactly what the editor could.

use serde_json::Value;

use super::releases::notes;
use super::tab::Tab;
use crate::clients::{Api, PASSWORD, closed_node};

fn with_namespaces(api: &Api<'_>) {
    for id in ["dev", "prod"] {
        api.done("POST /v1/console/namespaces", &[("customNamespaceId", id), ("namespaceName", "Shop")]);
    }
}

#[test]
fn namespace_and_selection_survive_back_cancel_and_a_theme() {
    let node = closed_node(&[PASSWORD, super::AS_2_3]);
    let Some(mut tab) = Tab::of_admin(&node) else { return };
    let api = Api::admin(&node);
    with_namespaces(&api);
    ["a", "b", "c", "d"].iter().for_each(|name| api.publish("prod", name, "new"));
    api.publish("dev", "b", "old");
    api.publish("forgotten", "x", "x");
    let labels = "[...document.querySelector('[name=ns]').options].map(it => it.text).join()";
    assert_eq!(tab.go("configs?ns=prod").browser.eval(labels), "public,Shop (dev),Shop (prod),forgotten");
    let choose_dev = "{ const it = document.querySelector('[name=ns]'); it.value = 'dev'; it.form.requestSubmit(); }";
    tab.leave_by(|browser| drop(browser.poll(choose_dev))).back();
    assert_eq!([tab.text("select[name=ns]"), tab.text("#total")], ["prod", "4"]);

    let ticked = |tab: &mut Tab| tab.text("tr:has([name^=pick]:checked) th");
    ["b", "c"].iter().for_each(|name| tab.browser.click(&format!("[aria-label={name}]")));
    assert_eq!(ticked(tab.press("#theme").press("#lang").press("#lang").reload()), "b\nc");
    assert_eq!(ticked(tab.act("delete").press("#cancel")), "b\nc");
    tab.act("choose").press("#theme").choose("to", "dev").choose("policy", "OVERWRITE").act("clone");
    assert_eq!(tab.shows("h1", "Shop (dev)").text("li"), "dev / DEFAULT_GROUP / b");
    tab.press("#cancel")
        .choose("to", "dev")
        .choose("policy", "SKIP")
        .act("clone")
        .shows("#result", "Written: 1. Skipped: 1.");
    assert_eq!(["a", "b", "c"].map(|name| api.read("dev", name)), [None, Some("old".into()), Some("new".into())]);

    // A tick belongs to its configuration, and not to its row.
    tab.go("configs?ns=prod").browser.click("[aria-label=b]");
    assert_eq!(ticked(tab.act("delete").confirm().back().back()), "");
    let gone = format!("clone?ns=prod&{}=on", super::pick("prod", "DEFAULT_GROUP", "b"));
    tab.go(&gone).shows("#error", "is gone").lacks("[value=clone]");
    tab.go("namespaces").follow("forgotten", "Create").fill(&[("name", "Found")]).act("create").had_no_errors();
    assert_eq!(tab.text("tbody code"), "\ndev\nforgotten\nprod");
}

#[test]
fn clone_and_import_keep_attributes_and_refuse_what_the_editor_refuses() {
    let node = closed_node(&[PASSWORD, super::AS_2_3]);
    let Some(mut tab) = Tab::of_admin(&node) else { return };
    let api = Api::admin(&node);
    with_namespaces(&api);
    let publish = |namespace, group, name, tags| {
        let named = [("tenant", namespace), ("group", group), ("dataId", name), ("content", "1"), ("type", "yaml")];
        api.done(
            "POST /v1/cs/configs",
            &[&named[..], &[("desc", "text"), ("appName", "shop"), ("config_tags", tags)]].concat(),
        );
    };
    publish("dev", "DEFAULT_GROUP", "tagged", "red,blue");
    publish("dev", "DEFAULT_GROUP", "plain", "");
    publish("prod", "DEFAULT_GROUP", "plain", "former");
    tab.go("clone?ns=dev")
        .choose("to", "prod")
        .choose("policy", "OVERWRITE")
        .act("clone")
        .confirm()
        .shows("#result", "Written: 2");
    let archive = tab.go("configs?ns=dev").download("export", "zip");
    tab.go("import").upload(&archive).shows("#result", "Written: 2");
    for namespace in ["prod", ""] {
        assert_eq!(notes(&api, namespace, "tagged"), ["yaml", "text", "shop", "red,blue"].map(Value::from));
        assert_eq!(notes(&api, namespace, "plain")[3], Value::Null);
    }

    publish("dev", "OTHER", "plain", "");
    tab.go("clone?ns=dev").choose("to", "prod").fill(&[("to_group", "ONE")]).act("clone").shows("#error", "same name");
    tab.fill(&[("to_group", "订单")]).act("clone").shows("#error", "ASCII");
    let long =
        format!("metadata:\n- {{group: G, dataId: a, desc: {}}}\n- {{group: G, dataId: 订单}}\n", "x".repeat(200));
    let mut writer = zip::ZipWriter::new(std::fs::File::create(&archive).unwrap());
    for (name, content) in [(".metadata.yml", &*long), ("G/a", "1"), ("G/订单", "1")] {
        writer.start_file(name, zip::write::SimpleFileOptions::default()).unwrap();
        std::io::Write::write_all(&mut writer, content.as_bytes()).unwrap();
    }
    writer.finish().unwrap();
    tab.go("import?ns=prod").upload(&archive).shows("#result", "128 characters").shows("#result", "ASCII");
    tab.go("configs?ns=prod").shows("#total", "2").had_no_errors();
}
