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

/// A zip file with these names and contents.
pub(super) fn archive(entries: &[(&str, &str)]) -> Vec<u8> {
    let mut writer = zip::ZipWriter::new(std::io::Cursor::new(Vec::new()));
    for (name, content) in entries {
        writer.start_file(*name, zip::write::SimpleFileOptions::default()).unwrap();
        std::io::Write::write_all(&mut writer, content.as_bytes()).unwrap();
    }
    writer.finish().unwrap().into_inner()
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
    assert_eq!(tab.press("#cancel").text("select"), "dev\nOVERWRITE");
    tab.choose("policy", "SKIP").act("clone").shows("#result", "Written: 1. Skipped: 1.");
    assert_eq!(["a", "b", "c"].map(|name| api.read("dev", name)), [None, Some("old".into()), Some("new".into())]);

    // A tick belongs to its configuration, and not to its row.
    tab.go("configs?ns=prod").browser.click("[aria-label=b]");
    assert_eq!(ticked(tab.act("delete").confirm().back().back()), "");
    let gone = format!("clone?ns=prod&{}=on", super::pick("prod", "DEFAULT_GROUP", "b"));
    tab.go(&gone).shows("#error", "no longer exists").lacks("[value=clone]");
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
    let exported = tab.go("configs?ns=dev").download("export", "zip");
    tab.go("import").upload(&exported).shows("#result", "Written: 2");
    for namespace in ["prod", ""] {
        assert_eq!(notes(&api, namespace, "tagged"), ["yaml", "text", "shop", "red,blue"].map(Value::from));
        assert_eq!(notes(&api, namespace, "plain")[3], Value::Null);
    }

    publish("dev", "OTHER", "plain", "");
    tab.go("clone?ns=dev").choose("to", "prod").fill(&[("to_group", "ONE")]).act("clone").shows("#error", "same name");
    tab.fill(&[("to_group", "订单")]).act("clone").shows("#error", "ASCII");
    let long =
        format!("metadata:\n- {{group: G, dataId: a, desc: {}}}\n- {{group: G, dataId: 订单}}\n", "x".repeat(200));
    std::fs::write(&exported, archive(&[(".metadata.yml", &long), ("G/a", "1"), ("G/订单", "1")])).unwrap();
    tab.go("import?ns=prod").upload(&exported).shows("#result", "128 characters").shows("#result", "ASCII");
    tab.go("configs?ns=prod").shows("#total", "2").had_no_errors();
}

#[test]
fn ticks_outlast_paging_and_a_search_and_all_results_can_be_selected() {
    let node = closed_node(&[PASSWORD, super::AS_2_3]);
    let Some(mut tab) = Tab::of_admin(&node) else { return };
    let api = Api::admin(&node);
    with_namespaces(&api);
    (0..55).for_each(|number| api.publish("dev", &format!("c{number:02}"), "x"));
    api.publish("dev", "other", "x");
    let tick = |tab: &mut Tab, name: &str| tab.browser.click(&format!("[aria-label={name}]"));
    tab.go("configs?ns=dev");
    tick(&mut tab, "c00");
    tick(&mut tab, "c01");
    tick(tab.follow("", "Next"), "c50");
    tab.shows("#selected", "3").keep_picture("selection").follow("", "Previous");
    assert_eq!(tab.text("tr:has([name^=pick]:checked) th"), "c00\nc01");
    tick(&mut tab, "c01");
    tick(tab.fill(&[("q", "other")]).enter(0), "other");
    let exported = std::fs::read(tab.shows("#selected", "3").download("export", "zip")).unwrap();
    let names: Vec<_> = tandem_config::archive::read(&exported).unwrap().into_iter().map(|it| it.data_id).collect();
    assert_eq!(names, ["c00", "c50", "other"]);

    tab.go("configs?ns=dev&q=c").press("#select-all").shows("#selected", "55").act("choose").choose("to", "prod");
    api.publish("prod", "c03", "there");
    tab.act("clone").shows("#result", "Written: 3. Skipped: 0. Not written: 52.").keep_picture("stopped-clone");
    tab.choose("policy", "SKIP").act("clone").shows("#result", "Written: 51. Skipped: 4.");
    api.publish_beta("only-beta", "x", "10.0.0.1");
    tab.go("clone")
        .choose("to", "prod")
        .act("clone")
        .shows("#error", "no configuration that is published to all clients")
        .had_no_errors();
}

#[test]
fn an_import_overwrites_all_attributes_as_a_clone_does_unless_its_archive_has_none() {
    let node = closed_node(&[PASSWORD, super::AS_2_3]);
    let Some(mut tab) = Tab::of_admin(&node) else { return };
    let api = Api::admin(&node);
    with_namespaces(&api);
    api.publish("dev", "app", "new");
    let describe_target = || {
        let named = [("tenant", "prod"), ("group", "DEFAULT_GROUP"), ("dataId", "app"), ("content", "old")];
        let attributes = [("type", "yaml"), ("desc", "prod desc"), ("appName", "shop"), ("config_tags", "prodtag")];
        api.done("POST /v1/cs/configs", &[named, attributes].concat());
        notes(&api, "prod", "app")
    };
    let import = |tab: &mut Tab, file: &std::path::Path| {
        tab.go("import?ns=prod").choose("policy", "OVERWRITE").browser.eval("window.confirm = () => true");
        tab.upload(file).shows("#result", "Written: 1");
        assert_eq!(api.read("prod", "app").unwrap(), "new");
        notes(&api, "prod", "app")
    };
    describe_target();
    tab.go("clone?ns=dev").choose("to", "prod").choose("policy", "OVERWRITE").act("clone").confirm();
    let cloned = notes(&api, "prod", "app");
    assert_eq!(cloned, ["text".into(), "".into(), "".into(), Value::Null]);

    describe_target();
    let file = tab.go("configs?ns=dev").download("export", "zip");
    assert_eq!(import(&mut tab, &file), cloned);

    let described = describe_target();
    std::fs::write(&file, archive(&[("DEFAULT_GROUP/app", "new")])).unwrap();
    assert_eq!(import(&mut tab, &file), described);
    tab.had_no_errors();
}
