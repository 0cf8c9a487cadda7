//! Tests of logins and permissions, each with an embedded database of its own.

use std::net::{IpAddr, Ipv4Addr};

use futures::FutureExt as _;
use tandem_common::budget::Asker;
use tandem_database::sql;

use super::manage::UserChangeError;
use super::passwords::DEFAULT_HASH;
use super::resource::Action;
use super::*;

const ASKER: Asker = Asker { address: IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), is_member: false };

async fn auth(change: impl FnOnce(&mut Settings)) -> (tempfile::TempDir, Arc<Auth>) {
    let home = tempfile::tempdir().unwrap();
    let mut settings = Settings::loopback(home.path(), 1);
    settings.auth.is_enabled = true;
    change(&mut settings);
    let tasks = Tasks::default();
    let database = Database::open(&settings, &tasks).await.unwrap();
    (home, Auth::open(database, &settings, &tasks).await.unwrap())
}

fn login<'a>(name: &'a str, password: &'a str) -> Credentials<'a> {
    Credentials { token: None, login: Some((name, password)), asker: ASKER, is_operator: false }
}

fn token(token: &str) -> Credentials<'_> {
    Credentials { token: Some(token), login: None, asker: ASKER, is_operator: false }
}

#[tokio::test]
async fn the_default_password_is_accepted_only_from_operators() {
    let (_home, auth) = auth(|_| {}).await;
    let default = login(DEFAULT_USER, DEFAULT_USER);
    assert_eq!(auth.identify(default).await.unwrap_err(), Denied::UnknownUser);
    assert!(auth.identify(Credentials { is_operator: true, ..default }).await.unwrap().is_admin());
    auth.change_password(DEFAULT_USER, "better", ASKER).await.unwrap();
    assert!(auth.identify(login(DEFAULT_USER, "better")).await.unwrap().is_admin());
    assert_eq!(auth.identify(Credentials { is_operator: true, ..default }).await.unwrap_err(), Denied::UnknownUser);
}

#[tokio::test]
async fn the_configured_first_password_replaces_only_the_default_password() {
    let (home, first) = auth(|settings| settings.auth.first_password = Some("first".to_owned())).await;
    while first.identify(login(DEFAULT_USER, "first")).await.is_err() {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    first.change_password(DEFAULT_USER, "second", ASKER).await.unwrap();
    assert!(!first.set_up_admin("first", ASKER, true).await.unwrap());
    assert!(first.identify(login(DEFAULT_USER, "second")).await.is_ok());
    drop(home);
}

#[tokio::test]
async fn a_user_has_the_rights_of_its_roles_and_none_after_it_was_removed() {
    for is_cached in [true, false] {
        let (_home, auth) = auth(|settings| settings.auth.is_cached = is_cached).await;
        auth.create_user("u", "p", ASKER).await.unwrap();
        let missing = UserChangeError::Illegal(crate::manage::InvalidChange::NoRole("r".to_owned()));
        assert_eq!(auth.add_permission("r", "dev:*:*", "r").await.unwrap_err(), missing);
        auth.add_role("r", "u").await.unwrap();
        auth.add_role("r", "u").await.unwrap();
        auth.add_permission("r", "dev:*:*", "r").await.unwrap();
        let user = auth.identify(login("u", "p")).await.unwrap();
        let (token_of_user, _) = auth.token(&user);
        let user = auth.identify(token(&token_of_user)).await.unwrap();
        assert_eq!(user.check("dev:G:config/a", Action::Read), Ok(()));
        assert_eq!(user.check("dev:G:config/a", Action::Write), Err(Denied::NotAllowed));
        auth.delete_user("u").await.unwrap();
        let user = auth.identify(token(&token_of_user)).await.unwrap();
        assert_eq!(user.check("dev:G:config/a", Action::Read), Err(Denied::NotAllowed));
        assert_eq!(auth.identify(login("u", "p")).await.unwrap_err(), Denied::UnknownUser);
    }
}

#[tokio::test]
async fn roles_are_listed_by_user_whenever_they_were_given() {
    let (_home, auth) = auth(|_| {}).await;
    for (user, role) in [("zed", "b"), ("ann", "z"), ("ann", "a")] {
        let _ = auth.create_user(user, "p", ASKER).await;
        auth.add_role(role, user).await.unwrap();
    }
    let listed = auth.roles(manage::NameFilter::default(), 1, 10).await.unwrap().page_items;
    let listed: Vec<_> = listed.iter().map(|it| (&*it.username, &*it.role)).collect();
    assert_eq!(listed, [("ann", "a"), ("ann", "z"), (DEFAULT_USER, "ROLE_ADMIN"), ("zed", "b")]);
    let found = auth.roles_like("").await.unwrap();
    assert_eq!(found.iter().map(|it| &**it).collect::<Vec<_>>(), ["a", "z", "ROLE_ADMIN", "b"]);
}

const DEV: &str = "dev:G:config/a";

/// A node with the users `ann` and `bob`, who may read the namespace `dev` by their role `staff`.
async fn auth_with_staff() -> (tempfile::TempDir, Arc<Auth>) {
    let (home, auth) = auth(|_| {}).await;
    for user in ["ann", "bob"] {
        auth.add_user(user, DEFAULT_HASH, Some("staff")).await.unwrap();
    }
    auth.add_permission("staff", "dev:*:*", "r").await.unwrap();
    (home, auth)
}

/// The users that may read the namespace `dev` by the memory of the node, apart from the administrator.
fn readers(auth: &Auth) -> String {
    let may_read = |name: &Arc<str>| auth.accounts.in_memory(name).unwrap().may(DEV, Action::Read);
    let users = auth.accounts.names(|name| name != DEFAULT_USER);
    Vec::from_iter(users.into_iter().filter(may_read)).join(" ")
}

/// Writes as another member does, whose transaction this node gets from the log.
async fn write_elsewhere(auth: &Auth, subjects: &[&str], statement: &'static str) {
    let subjects = subjects.iter().map(ToString::to_string).collect();
    auth.database.write_about(subjects, vec![sql(statement)]).await.unwrap();
    auth.accounts.reload().await;
}

#[tokio::test]
async fn a_write_takes_effect_before_it_returns_and_reloads_only_its_rows() {
    let (_home, auth) = auth_with_staff().await;
    // No subject names this user, so only a read of all users finds it.
    write_elsewhere(&auth, &["user other"], "INSERT INTO users VALUES ('unseen', 'hash', TRUE)").await;
    assert_eq!(readers(&auth), "ann bob");
    let revision = auth.revision();
    auth.delete_permission("staff", "dev:*:*", "r").await.unwrap();
    assert_eq!(readers(&auth), "");
    assert!(auth.revision() > revision);
    auth.add_permission("staff", "dev:*:*", "r").await.unwrap();
    auth.delete_role("staff", Some("ann")).await.unwrap();
    assert_eq!(readers(&auth), "bob");
    auth.add_role("staff", "ann").await.unwrap();
    auth.delete_user("bob").await.unwrap();
    assert_eq!(readers(&auth), "ann");
    assert!(auth.accounts.was_deleted("bob"));
    auth.delete_role("staff", None).await.unwrap();
    assert_eq!(readers(&auth), "");
    auth.accounts.refresh_user("ann").await;
    assert!(auth.accounts.in_memory("unseen").is_none());
    auth.accounts.refresh_user("unseen").await;
    assert!(auth.accounts.in_memory("unseen").is_some());
}

#[tokio::test]
async fn a_logged_write_reloads_its_subjects_or_everything_if_they_are_unknown() {
    for (subjects, statement, left) in [
        (&["user ann"][..], "DELETE FROM users WHERE username <> 'nacos'", "bob"),
        (&["user ann"], "DELETE FROM roles WHERE role = 'staff'", "bob"),
        (&["holders staff"], "DELETE FROM roles WHERE username = 'bob'", "ann"),
        (&["permissions staff"], "DELETE FROM permissions", ""),
        (&[], "DELETE FROM users WHERE username <> 'nacos'", ""),
        (&["group staff"], "DELETE FROM roles WHERE role = 'staff'", ""),
    ] {
        let (_home, auth) = auth_with_staff().await;
        write_elsewhere(&auth, subjects, statement).await;
        assert_eq!(readers(&auth), left, "{subjects:?} {statement}");
    }
}

#[tokio::test]
async fn a_cancelled_reload_does_not_lose_a_change() {
    let (_home, auth) = auth_with_staff().await;
    auth.database
        .write_about(vec!["user ann".into()], vec![sql("DELETE FROM users WHERE username = 'ann'")])
        .await
        .unwrap();
    auth.accounts.reload().now_or_never();
    auth.accounts.reload().await;
    assert_eq!(readers(&auth), "bob");
}
