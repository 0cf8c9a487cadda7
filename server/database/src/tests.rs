use super::*;

async fn database() -> (tempfile::TempDir, Arc<Database>) {
    let home = tempfile::tempdir().unwrap();
    let settings = Settings::loopback(home.path(), 1);
    let database = Database::open(&settings, &Tasks::default()).await.unwrap();
    (home, database)
}

fn insert(user: &str) -> Statement {
    sql("INSERT INTO users (username, password, enabled) VALUES (?, ?, ?)").bind(user).bind("hash").bind(true)
}

async fn users(database: &Database) -> i64 {
    let rows = database.query(sql("SELECT count(*) AS total FROM users WHERE username <> 'nacos'")).await.unwrap();
    rows.first().unwrap().integer("total").unwrap()
}

#[tokio::test]
async fn rows_are_found_by_bound_values() {
    let (_home, database) = database().await;
    assert_eq!(database.write(vec![insert("a'b"), insert("中😀")]).await, Ok(vec![1, 1]));
    let found =
        database.query(sql("SELECT username, enabled FROM users WHERE username = ?").bind("a'b")).await.unwrap();
    let [row] = found.as_slice() else { panic!("{found:?}") };
    assert_eq!((&*row.text("username").unwrap(), row.integer("enabled")), ("a'b", Ok(1)));
    assert!(row.text("password").is_err() && row.text("enabled").is_err());
    let found = database.query(sql("SELECT username FROM users WHERE username LIKE ?").bind("A%")).await.unwrap();
    assert!(found.is_empty(), "case matters");
}

#[tokio::test]
async fn a_transaction_is_written_whole_or_not_at_all() {
    let (_home, database) = database().await;
    database.write(vec![insert("a")]).await.unwrap();
    let refused = database.write(vec![insert("b"), insert("a")]).await;
    assert!(matches!(refused, Err(DatabaseError::Duplicate(_))), "{refused:?}");
    let refused = database.write(vec![insert("b"), sql("DELETE FROM nothing")]).await;
    assert!(matches!(refused, Err(DatabaseError::Failed(_))), "{refused:?}");
    assert_eq!(users(&database).await, 1);
}

#[tokio::test]
async fn many_write_at_once() {
    let (_home, database) = database().await;
    let writes = (0..50).map(|number| {
        let database = Arc::clone(&database);
        tokio::spawn(async move { database.write(vec![insert(&number.to_string())]).await })
    });
    for written in futures::future::join_all(writes).await {
        assert_eq!(written.unwrap(), Ok(vec![1]));
    }
}

#[tokio::test]
async fn the_log_fills_the_embedded_database() {
    let (home, database) = database().await;
    let transaction = |statement| Transaction { statements: vec![statement], subjects: vec!["user".to_owned()] };
    assert!(transaction(insert("a")).is_harmless());
    assert!(!transaction(sql("ATTACH DATABASE 'x' AS y")).is_harmless());
    assert!(!transaction(sql("DELETE FROM users; ATTACH DATABASE 'x' AS y")).is_harmless());
    let apply = |name| database.apply(&[&transaction(insert(name))]).unwrap().remove(0);
    assert_eq!(apply("a"), Ok(vec![1]));
    assert!(matches!(apply("a"), Err(DatabaseError::Duplicate(_))));
    let only_the_subject = Changed { subjects: ["user".to_owned()].into(), everything: false };
    assert_eq!(database.take_changed_rights(), only_the_subject);
    database.apply(&[&transaction(sql("DELETE FROM config_info"))]).unwrap().remove(0).unwrap();
    assert_eq!(database.changed().await, only_the_subject);
    assert_eq!(database.take_changed_rights(), Changed::default());

    let copy = home.path().join("copy");
    database.save(&copy).unwrap();
    apply("b").unwrap();
    database.load(Some(&copy)).unwrap();
    assert_eq!(users(&database).await, 1);
    assert!(database.changed().await.everything);
    assert!(database.take_changed_rights().everything);
    database.load(None).unwrap();
    assert_eq!(users(&database).await, 0);
}
