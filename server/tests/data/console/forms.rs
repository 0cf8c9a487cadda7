//! Takes every form through a double click, Back, reload, a second tab and an expired login, and compares what its page says with
//! what the API serves.

use std::io::Write as _;

use serde_json::{Value, json};
use tandem_test_support::mariadb::MariaDb;

use super::tab::Tab;
use crate::ai::{entry, release};
use crate::clients::{Api, PASSWORD, Sdk, closing, encoded};
use crate::moving::on_mysql;
use crate::node::{Node, standalone_with};

const SERVER_ID: &str = "11111111-1111-4111-8111-111111111111";

/// A form, and how it is filled with a digit.
#[derive(Clone, Copy)]
struct Form {
    url: &'static str,
    enter: fn(&mut Tab, u8),
    /// The buttons that lead from the input to the action.
    buttons: &'static [&'static str],
    /// How often the API serves what was entered with a digit.
    served: fn(&Api<'_>, u8) -> usize,
    /// Whether it has a password or a file, which neither the history nor the login keeps.
    has_secret: bool,
}

fn count(api: &Api<'_>, path_and_query: &str, text: &str) -> usize {
    let response = api.node.get(&format!("{path_and_query}&accessToken={}&pageNo=1&pageSize=99", api.token)).1;
    let response = serde_json::from_str::<Value>(&response).map_or(response, |json| json.to_string());
    response.matches(text).count()
}

fn logs_in(api: &Api<'_>, name: &str, password: &str) -> usize {
    usize::from(api.node.send("POST /v1/auth/login", &encoded(&[("username", name), ("password", password)])).0 == 200)
}

fn fill(tab: &mut Tab, name: &str, text: String) {
    tab.fill(&[(name, &text)]);
}

fn enter_password(tab: &mut Tab, digit: u8) {
    ["password", "password_again"].iter().for_each(|name| fill(tab, name, format!("word{digit}")));
}

const fn form(
    url: &'static str,
    enter: fn(&mut Tab, u8),
    buttons: &'static [&'static str],
    served: fn(&Api<'_>, u8) -> usize,
) -> Form {
    Form { url, enter, buttons, served, has_secret: false }
}

const PRIMARY: &[&str] = &["main button.primary"];
const PUBLISH: &[&str] = &["#to-review", "[value=publish]"];
const DB: &str = "/v3/admin/ns/service?serviceName=db";

/// The forms that change what exists.
const EDITS: [Form; 9] = [
    form(
        "edit?group=DEFAULT_GROUP&dataId=app",
        |tab, n| fill(tab, "content", format!("v{n}")),
        PUBLISH,
        |api, n| usize::from(api.read("", "app") == Some(format!("v{n}"))),
    ),
    form(
        "instance?service=DEFAULT_GROUP@@web&instance=DEFAULT/8080/10.0.0.1",
        |tab, n| fill(tab, "metadata", json!({"key": format!("v{n}")}).to_string()),
        PRIMARY,
        |api, n| count(api, "/v1/ns/instance/list?serviceName=web", &format!(r#""key":"v{n}""#)),
    ),
    form(
        "service?service=DEFAULT_GROUP@@web",
        |tab, n| fill(tab, "weight", format!("{n}.5")),
        &["[value=weight]"],
        |api, n| usize::from(api.hosts("", "web") == [format!("10.0.0.1 {n}.5")]),
    ),
    form(
        "settings?service=DEFAULT_GROUP@@db",
        |tab, n| fill(tab, "metadata", json!({"key": format!("v{n}")}).to_string()),
        PRIMARY,
        |api, n| count(api, DB, &format!(r#""key":"v{n}""#)),
    ),
    form(
        "settings?service=DEFAULT_GROUP@@db",
        |tab, n| fill(tab, "port", format!("900{n}")),
        &["[value=check]"],
        |api, n| count(api, DB, &format!(r#""healthyCheckPort":900{n}"#)),
    ),
    form(
        "namespaces?edit=n1",
        |tab, n| fill(tab, "name", format!("renamed{n}")),
        PRIMARY,
        |api, n| count(api, "/v1/console/namespaces?a=", &format!("renamed{n}")),
    ),
    Form {
        has_secret: true,
        ..form("users?edit=ann", enter_password, PRIMARY, |api, n| logs_in(api, "ann", &format!("word{n}")))
    },
    form(
        "mcp-edit?entry=11111111-1111-4111-8111-111111111111&version=0",
        |tab, n| fill(tab, "description", format!("text{n}")),
        PRIMARY,
        |api, n| count(api, "/v3/admin/ai/mcp?mcpName=weather&version=0", &format!("text{n}")),
    ),
    form(
        "agent-edit?entry=weather&version=0",
        |tab, n| fill(tab, "description", format!("text{n}")),
        PRIMARY,
        |api, n| count(api, "/v3/admin/ai/a2a?agentName=weather&version=0", &format!("text{n}")),
    ),
];

/// The forms that add something.
const ADDITIONS: [Form; 12] = [
    form(
        "edit",
        |tab, n| _ = tab.fill(&[("dataId", &format!("new{n}")), ("content", "x")]),
        PUBLISH,
        |api, n| count(api, &format!("/v1/cs/history?search=accurate&group=DEFAULT_GROUP&dataId=new{n}"), "opType"),
    ),
    form(
        "clone?ns=source",
        |tab, n| _ = tab.choose("to", &format!("n{n}")),
        PRIMARY,
        |api, n| usize::from(api.read(&format!("n{n}"), "cloned").is_some()),
    ),
    Form {
        has_secret: true,
        ..form("import", attach_archive, PRIMARY, |api, n| usize::from(api.read("", &format!("imported{n}")).is_some()))
    },
    form(
        "settings",
        |tab, n| fill(tab, "name", format!("made{n}")),
        PRIMARY,
        |api, n| count(api, "/v1/ns/service/list?a=", &format!("made{n}")),
    ),
    form(
        "settings?service=DEFAULT_GROUP@@db",
        |tab, n| tab.browser.write("[id='check '] [name=cluster]", &format!("zone{n}")),
        &["[id='check '] button"],
        |api, n| count(api, "/v1/ns/service?serviceName=db", &format!("zone{n}")),
    ),
    form(
        "namespaces",
        |tab, n| fill(tab, "name", format!("space{n}")),
        PRIMARY,
        |api, n| count(api, "/v1/console/namespaces?a=", &format!("space{n}")),
    ),
    Form {
        has_secret: true,
        ..form(
            "users",
            |tab, n| enter_password(tab.fill(&[("name", &format!("user{n}"))]), n),
            PRIMARY,
            |api, n| logs_in(api, &format!("user{n}"), &format!("word{n}")),
        )
    },
    form(
        "roles?of=ann",
        |tab, n| fill(tab, "role", format!("role{n}")),
        PRIMARY,
        |api, n| count(api, "/v1/auth/roles?search=accurate", &format!("role{n}")),
    ),
    form(
        "permissions?of=ann",
        |tab, n| fill(tab, "within", format!("G{n}:*")),
        PRIMARY,
        |api, n| count(api, "/v1/auth/permissions?search=accurate", &format!("G{n}:")),
    ),
    form(
        "mcp-edit",
        |tab, n| _ = tab.fill(&[("name", &format!("server{n}")), ("number", "1")]),
        PRIMARY,
        |api, n| count(api, "/v3/admin/ai/mcp/list?search=blur", &format!("server{n}")),
    ),
    form(
        "agent-edit",
        |tab, n| _ = tab.fill(&[("name", &format!("agent{n}")), ("number", "1"), ("url", "http://agent.test")]),
        PRIMARY,
        |api, n| count(api, "/v3/admin/ai/a2a/list?search=blur", &format!("agent{n}")),
    ),
    form(
        "agent-edit?entry=weather&version=0&create=1",
        |tab, n| fill(tab, "number", format!("v{n}")),
        PRIMARY,
        |api, n| count(api, "/v3/admin/ai/a2a/version/list?agentName=weather", &format!(r#""v{n}""#)),
    ),
];

fn attach_archive(tab: &mut Tab, digit: u8) {
    let path = tab.folder().join(format!("{digit}.zip"));
    let mut archive = zip::ZipWriter::new(std::fs::File::create(&path).unwrap());
    archive.start_file(format!("DEFAULT_GROUP/imported{digit}"), zip::write::SimpleFileOptions::default()).unwrap();
    archive.write_all(b"x").unwrap();
    archive.finish().unwrap();
    tab.attach(&path);
}

/// Two tabs at a node with one thing of each kind.
struct Scene<'a> {
    api: Api<'a>,
    tab: Tab,
    second: Tab,
    _sdk: Sdk,
}

impl<'a> Scene<'a> {
    fn at(node: &'a Node) -> Option<Self> {
        let api = Api::admin(node);
        let (tab, second, sdk) = (Tab::of_admin(node)?, Tab::of_admin(node)?, Sdk::connect(&api, "shop"));
        for id in ["source", "n1", "n2", "n3"] {
            api.done("POST /v1/console/namespaces", &[("customNamespaceId", id), ("namespaceName", id)]);
        }
        api.publish("", "app", "v0");
        api.publish("source", "cloned", "x");
        api.add_user("ann", &[]);
        let db = [("serviceName", "db"), ("ip", "127.0.0.1"), ("port", "9"), ("ephemeral", "false")];
        api.done("POST /v1/ns/instance", &db);
        sdk.register("public", "web", "10.0.0.1", json!({}));
        let mut entry = entry("weather", "0", "");
        entry["id"] = SERVER_ID.into();
        release(&sdk, "", &entry);
        Some(Scene { api, tab, second, _sdk: sdk })
    }

    /// The first tab must say that the form was taken, exactly if the API serves its input, once.
    #[track_caller]
    fn agrees(&mut self, form: &Form, digit: u8, is_taken: bool) {
        let says_done = self.tab.has("#done") || self.tab.text("#result.good").contains("Written: 1");
        let (served, page) = ((form.served)(&self.api, digit), self.tab.text("main"));
        assert_eq!((says_done, served), (is_taken, usize::from(is_taken)), "{} with {digit}:\n{page}", form.url);
    }

    /// The form is sent twice. Back and reload then repeat neither the action nor its notice.
    fn double_click(&mut self, form: &Form) {
        (form.enter)(self.tab.go(form.url), 1);
        let (last, earlier) = form.buttons.split_last().unwrap();
        send(&mut self.tab, earlier).press_twice(last);
        self.agrees(form, 1, true);
        self.tab.reload().lacks("#done, #result, #error").back().lacks("#done, #result, #error");
        assert_eq!((form.served)(&self.api, 1), 1, "{}", form.url);
    }

    /// The login has ended when the form is sent.
    fn send_after_login(&mut self, form: &Form, digit: u8) {
        let (last, earlier) = form.buttons.split_last().unwrap();
        send(&mut self.tab, earlier).end_login().press(last).log_in_again();
        if form.has_secret {
            self.tab.shows("#error", "enter it again");
            assert!(!self.tab.has("#done, #result"));
            (form.enter)(&mut self.tab, digit);
            self.tab.press(last);
        }
    }

    #[track_caller]
    fn is_conflict(&mut self, form: &Form, own: u8, other: u8) {
        self.tab.shows("#conflict, #error", "Somebody else changed");
        assert!(form.has_secret || self.tab.has(".diff .del"), "{} shows the other change", form.url);
        self.agrees(form, own, false);
        assert_eq!((form.served)(&self.api, other), 1, "{}", form.url);
    }

    fn write_in_second_tab(&mut self, form: &Form, digit: u8) {
        (form.enter)(self.second.go(form.url), digit);
        send(&mut self.second, form.buttons);
    }

    fn edit(&mut self, form: &Form) {
        self.double_click(form);
        (form.enter)(self.tab.go(form.url), 2);
        self.write_in_second_tab(form, 3);
        let first_button = &form.buttons[..1];
        // A row of a live list and a password begin anew after Back and reload. They show no earlier input either.
        if !form.has_secret && !self.tab.has("main [data-live]") {
            send(self.tab.reload().shows("#restored:not([hidden])", "earlier input"), first_button);
            self.is_conflict(form, 2, 3);
            send(self.tab.back(), first_button);
            self.is_conflict(form, 2, 3);
            self.tab.reload();
        }
        self.send_after_login(&Form { buttons: first_button, ..*form }, 2);
        self.is_conflict(form, 2, 3);
        if form.has_secret {
            (form.enter)(&mut self.tab, 2);
        }
        self.send_after_login(&Form { buttons: &form.buttons[form.buttons.len() - 1..], ..*form }, 2);
        self.agrees(form, 2, true);
    }

    fn add(&mut self, form: &Form) {
        self.double_click(form);
        (form.enter)(self.tab.go(form.url), 2);
        self.write_in_second_tab(form, 3);
        if !form.has_secret {
            self.tab.reload();
        }
        self.send_after_login(form, 2);
        self.agrees(form, 2, true);
        assert_eq!((form.served)(&self.api, 3), 1, "{}", form.url);
    }

    /// A new password ends the login of every other browser.
    fn change_own_password(&mut self) {
        let form = form("password", enter_password, PRIMARY, |api, n| logs_in(api, "bob", &format!("word{n}")));
        let form = Form { has_secret: true, ..form };
        self.api.add_user("bob", &[]);
        self.tab.end_login().go("").log_in("bob", "hunter2");
        self.double_click(&form);
        enter_password(self.tab.go(form.url), 2);
        self.second.end_login().go("").log_in("bob", "word1");
        self.write_in_second_tab(&form, 3);
        send(&mut self.tab, PRIMARY).log_in("bob", "word3").shows("#error", "enter it again");
        enter_password(&mut self.tab, 2);
        send(&mut self.tab, PRIMARY);
        self.is_conflict(&form, 2, 3);
        enter_password(&mut self.tab, 2);
        send(&mut self.tab, PRIMARY);
        self.agrees(&form, 2, true);
    }

    /// Takes the question before a deletion through the same.
    fn delete(&mut self, url: &str, (row, button): (&str, &str), is_served: &dyn Fn(&Api<'_>) -> bool) {
        self.tab.go(url).follow(row, button).reload().lacks("[name=confirmed]");
        self.tab.follow(row, button).back().follow(row, button).end_login().confirm();
        self.second.go(url).follow(row, button);
        assert!(is_served(&self.api), "{url}");
        self.tab.log_in_again().shows("#done", "Deleted");
        assert!(!is_served(&self.api), "{url}");
        self.second.press_twice("[name=confirmed]");
        assert!(self.second.has("#done, #error") && !is_served(&self.api), "{url}");
    }

    fn delete_all(&mut self) {
        let config = "config?group=DEFAULT_GROUP&dataId=app";
        self.delete(config, ("", "Delete"), &|api| api.read("", "app").is_some());
        self.delete("namespaces", ("n3", "Delete"), &|api| count(api, "/v1/console/namespaces?a=", "n3") > 0);
        self.delete("users", ("ann", "Delete"), &|api| count(api, "/v1/auth/users?search=accurate", "ann") > 0);
        let instance = "instance?service=DEFAULT_GROUP@@db&instance=DEFAULT/9/127.0.0.1";
        self.delete(instance, ("", "Remove the instance"), &|api| {
            count(api, "/v1/ns/instance/list?serviceName=db", "127.0.0.1") > 0
        });
        let is_listed = |api: &Api<'_>| count(api, "/v3/admin/ai/mcp/list?search=blur", "weather") > 0;
        self.delete(&format!("mcp-server?entry={SERVER_ID}"), ("", "Delete all versions"), &is_listed);
    }
}

fn send<'t>(tab: &'t mut Tab, buttons: &[&str]) -> &'t mut Tab {
    buttons.iter().fold(tab, |tab, button| tab.press(button))
}

fn at_node(flags: &[String], story: impl FnOnce(&mut Scene<'_>)) {
    let node = standalone_with([&closing(&[PASSWORD]), flags].concat());
    let Some(mut scene) = Scene::at(&node) else { return };
    story(&mut scene);
    scene.tab.had_no_errors();
}

#[test]
fn no_edit_replaces_a_change_that_its_user_has_not_seen() {
    at_node(&[], |scene| EDITS.iter().for_each(|form| scene.edit(form)));
}

#[test]
fn every_addition_and_deletion_happens_once() {
    at_node(&[], |scene| {
        ADDITIONS.iter().for_each(|form| scene.add(form));
        scene.delete_all();
    });
}

#[test]
fn a_user_who_changes_the_own_password_stays_logged_in_and_replaces_no_other_change() {
    at_node(&[], |scene| scene.change_own_password());
}

#[test]
fn the_repetition_of_a_new_password_outlasts_the_login_that_it_has_ended() {
    let node = standalone_with(closing(&[PASSWORD]));
    let user = Api::admin(&node).add_user("bob", &[]);
    let send = |once: u8| {
        let form = "do=change&name=bob&password=word1&password_again=word1";
        user.browse(&format!("POST /console/password?once={once}"), form).0
    };
    assert_eq!([send(1), send(1), send(2)], [303, 303, 403]);
}

#[test]
#[ignore = "takes long; .ci/nightly runs it"]
fn all_of_that_holds_with_mariadb() {
    let Some(server) = MariaDb::start() else { return };
    at_node(&on_mysql(&server, "nacos"), |scene| {
        EDITS.iter().for_each(|form| scene.edit(form));
        ADDITIONS.iter().for_each(|form| scene.add(form));
        scene.delete_all();
        scene.change_own_password();
    });
}
