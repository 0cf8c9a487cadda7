use super::*;
use crate::publish::Publication;
use crate::store::history::Entries;
use crate::store::search::Search;
use crate::store::write::Formal;

/// A database without a log.
struct Home {
    folder: tempfile::TempDir,
    database: Arc<Database>,
}

impl Home {
    async fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let database = Database::open(&Settings::loopback(folder.path(), 1), &Tasks::default()).await.unwrap();
        Home { folder, database }
    }

    /// A node that reads what is in the database.
    async fn start(&self) -> Arc<Configs> {
        self.start_with(Settings::loopback(self.folder.path(), 1)).await
    }

    async fn start_with(&self, settings: Settings) -> Arc<Configs> {
        let tasks = Tasks::default();
        let members = Arc::new(Members::new(&settings));
        let client = Arc::new(PeerClient::new("127.0.0.1:1", Box::new(|_| false), "/nacos", &[]));
        Configs::start(Arc::clone(&self.database), &members, client, &settings, &tasks).await.unwrap()
    }
}

async fn configs() -> (Home, Arc<Configs>) {
    let home = Home::new().await;
    let configs = home.start().await;
    (home, configs)
}

fn source(now_ms: i64) -> Source {
    Source { address: "10.0.0.1".to_owned(), user: None, now_ms }
}

fn publication(data_id: &str, content: &str) -> Publication {
    Publication {
        data_id: data_id.to_owned(),
        group: "G".to_owned(),
        formal: Formal { content: content.into(), ..Formal::default() },
        ..Publication::default()
    }
}

const ANYBODY: Reader<'_> = Reader { address: "10.0.0.9", tag: "", preferred_tag: "" };

async fn read(configs: &Configs, data_id: &str, reader: Reader<'_>) -> Option<String> {
    let served = configs.read(&ConfigKey::new(data_id, "G", ""), reader, &labels::Labels::default()).await.unwrap()?;
    served.version.map(|(_, _, content)| String::from_utf8(content.to_vec()).unwrap())
}

#[tokio::test]
async fn everybody_gets_the_version_for_them() {
    let (home, configs) = configs().await;
    configs.publish(&publication("a", "1"), &source(1)).await.unwrap();
    configs.publish(&publication("a", "2"), &source(2)).await.unwrap();
    let beta = Publication { beta_ips: "10.0.0.7, 10.0.0.8".to_owned(), ..publication("a", "beta") };
    configs.publish(&beta, &source(3)).await.unwrap();
    let tagged = Publication { tag: "t".to_owned(), ..publication("a", "tagged") };
    configs.publish(&tagged, &source(4)).await.unwrap();
    drop(configs);
    let configs = home.start().await;
    assert_eq!(read(&configs, "a", ANYBODY).await.as_deref(), Some("2"));
    assert_eq!(read(&configs, "a", Reader { address: "10.0.0.8", ..ANYBODY }).await.as_deref(), Some("beta"));
    assert_eq!(read(&configs, "a", Reader { preferred_tag: "t", ..ANYBODY }).await.as_deref(), Some("tagged"));
    assert_eq!(read(&configs, "a", Reader { preferred_tag: "u", ..ANYBODY }).await.as_deref(), Some("2"));
    assert_eq!(read(&configs, "a", Reader { tag: "u", ..ANYBODY }).await, None);
}

#[tokio::test]
async fn history_holds_the_first_content_and_every_former_one() {
    let (_home, configs) = configs().await;
    for (now_ms, content) in ["1", "2", "3"].into_iter().enumerate() {
        configs.publish(&publication("a", content), &source(now_ms as i64)).await.unwrap();
    }
    let key = ConfigKey::new("a", "G", "");
    configs.remove(&key, &source(9)).await.unwrap();
    configs.remove(&key, &source(9)).await.unwrap();
    assert_eq!(read(&configs, "a", ANYBODY).await, None);
    let changes = configs.store.changes(&key, Entries::Formal, 1, 10).await.unwrap();
    assert_eq!((changes.total_count, changes.page_items.len()), (4, 4));
    let mut contents = Vec::new();
    for nid in 1..=4 {
        let change = serde_json::to_value(configs.store.change_with_content(nid).await.unwrap()).unwrap();
        contents.push(format!("{}{}", change["opType"].as_str().unwrap().trim(), change["content"].as_str().unwrap()));
    }
    assert_eq!(contents, ["I1", "U1", "U2", "D3"]);
    configs.store.clean_history(2).await.unwrap();
    assert_eq!(configs.store.changes(&key, Entries::Formal, 1, 10).await.unwrap().total_count, 2);
}

#[tokio::test]
async fn an_update_keeps_what_it_does_not_name() {
    let (_home, configs) = configs().await;
    let key = ConfigKey::new("a", "G", "");
    let with = |app_name: Option<&str>, tags: Option<&str>| {
        let mut publication = publication("a", "1");
        publication.formal.app_name = app_name.map(str::to_owned);
        publication.formal.config_tags = tags.map(str::to_owned);
        publication
    };
    for (publication, app_name, tags) in [
        (with(Some("app"), Some("t1,t2")), "app", Some("t1,t2")),
        (with(None, None), "app", Some("t1,t2")),
        (with(Some(""), Some("t3")), "", Some("t3")),
        (with(None, Some("")), "", None),
    ] {
        configs.publish(&publication, &source(1)).await.unwrap();
        let detail = serde_json::to_value(configs.store.detail(&key).await.unwrap()).unwrap();
        assert_eq!((detail["appName"].as_str(), detail["configTags"].as_str()), (Some(app_name), tags));
    }
}

#[tokio::test]
async fn a_known_configuration_is_published_wherever_its_rows_are() {
    for (tenants, after) in [(&["", "public"][..], "=new public=new"), (&["public"], "=new public=new"), (&[], "=new")]
    {
        let (home, configs) = configs().await;
        configs.publish(&publication("a", "first"), &source(1)).await.unwrap();
        let row = |tenant: &&str| {
            let text = "INSERT INTO config_info (data_id, group_id, tenant_id, content, gmt_create, gmt_modified) \
                        VALUES ('a', 'G', ?, 'old', 1, 1)";
            tandem_database::sql(text).bind(*tenant)
        };
        let rows = [tandem_database::sql("DELETE FROM config_info")].into_iter().chain(tenants.iter().map(row));
        home.database.write(rows.collect()).await.unwrap();

        configs.publish(&publication("a", "new"), &source(2)).await.unwrap();
        let text = "SELECT group_concat(tenant_id || '=' || content, ' ' ORDER BY tenant_id) AS rows, \
                    min(gmt_modified) AS modified FROM config_info";
        let found = home.database.query(tandem_database::sql(text)).await.unwrap();
        assert_eq!((&*found[0].text("rows").unwrap(), found[0].integer("modified").unwrap()), (after, 2));
        assert_eq!(read(&configs, "a", ANYBODY).await.as_deref(), Some("new"));
    }
}

#[tokio::test]
async fn a_pattern_stays_in_its_namespace() {
    let (_home, configs) = configs().await;
    for tenant in ["", "one", "two"] {
        let publication = Publication { tenant: tenant.to_owned(), ..publication("a.b", "1") };
        configs.publish(&publication, &source(1)).await.unwrap();
    }
    for (data_id, tenant, total) in [("a*", "one", 1), ("a", "one", 0), ("*", "*", 0), ("*", "", 1)] {
        let search = Search { data_id, tenant, is_blur: true, ..Search::default() };
        assert_eq!(
            configs.store.search(search, None, 1, 10).await.unwrap().total_count,
            total,
            "{data_id} in {tenant}"
        );
    }
}

#[tokio::test]
async fn what_others_write_is_found_by_comparing() {
    let (home, configs) = configs().await;
    configs.publish(&publication("gone", "1"), &source(1)).await.unwrap();
    let other = home.start().await;
    other.publish(&publication("a", "1"), &source(1)).await.unwrap();
    other.remove(&ConfigKey::new("gone", "G", ""), &source(1)).await.unwrap();
    assert_eq!(read(&configs, "a", ANYBODY).await, None);
    configs.compare().await.unwrap();
    assert_eq!(
        (read(&configs, "a", ANYBODY).await.as_deref(), read(&configs, "gone", ANYBODY).await),
        (Some("1"), None)
    );
}

#[tokio::test]
async fn contents_beyond_the_memory_have_their_sums_and_are_read_on_demand() {
    let (home, configs) = configs().await;
    let content = |number: usize| format!("{number:0100}");
    for number in 0..20 {
        configs.publish(&publication(&number.to_string(), &content(number)), &source(1)).await.unwrap();
    }
    let mut settings = Settings::loopback(home.folder.path(), 1);
    settings.limits.config_bytes = 500 * EMBEDDED_SHARE;
    let small = home.start_with(settings).await;
    assert_eq!(small.cache.keys().iter().filter(|key| small.cache.has_room_for(key)).count(), 5);
    for number in 0..20 {
        let known = small.cache.get(&ConfigKey::new(&number.to_string(), "G", "")).unwrap();
        assert_eq!(*known.formal.as_ref().unwrap().md5, releases::md5(content(number).as_bytes()));
        assert_eq!(read(&small, &number.to_string(), ANYBODY).await, Some(content(number)));
    }
}

#[tokio::test]
async fn publications_at_once_leave_what_the_database_has() {
    let (_home, configs) = configs().await;
    let publish = |number: i64| {
        let configs = Arc::clone(&configs);
        async move { configs.publish(&publication("a", &number.to_string()), &source(number)).await }
    };
    for published in futures::future::join_all((0..50).map(publish)).await {
        published.unwrap();
    }
    let key = ConfigKey::new("a", "G", "");
    let stored = configs.store.item(&key).await.unwrap();
    assert_eq!(*configs.cache.get(&key).unwrap(), stored);
    assert_eq!(configs.store.changes(&key, Entries::Formal, 1, 1).await.unwrap().total_count, 50);
}

#[tokio::test]
async fn a_beta_release_goes_to_the_addresses_of_its_last_publication() {
    let (_home, configs) = configs().await;
    configs.publish(&publication("a", "formal"), &source(1)).await.unwrap();
    for address in ["10.0.0.7", "10.0.0.8"] {
        let beta = Publication { beta_ips: address.to_owned(), ..publication("a", "beta") };
        configs.publish(&beta, &source(2)).await.unwrap();
    }
    let read = async |address: &'static str| read(&configs, "a", Reader { address, ..ANYBODY }).await.unwrap();
    assert_eq!((read("10.0.0.7").await, read("10.0.0.8").await), ("formal".to_owned(), "beta".to_owned()));
}

#[tokio::test]
async fn pages_from_memory_are_those_of_the_database_after_every_change() {
    let (home, configs) = configs().await;
    let compare = async |count| {
        let patterns = [("", ""), ("*b*", ""), ("a_b", ""), ("a%", "G"), ("*", "_"), ("A*", ""), ("a.b", "H")];
        for (is_blur, (data_id, group)) in [false, true].into_iter().flat_map(|is| patterns.map(|it| (is, it))) {
            let (search, all) = (Search { data_id, group, is_blur, ..Search::default() }, configs.for_user(None));
            for page in 1..=3 {
                let stored = configs.store.search(search, None, page, 2).await.unwrap();
                assert_eq!(all.search(search, page, 2).await.unwrap(), stored, "{search:?}");
                let stored = configs.store.summaries(search, None, page, 2).await.unwrap();
                assert_eq!(all.summaries(search, page, 2).await.unwrap(), stored, "{search:?}");
            }
        }
        let namespaces = namespaces::all_details(&home.database).await.unwrap();
        let namespaces: Vec<_> = namespaces.into_iter().map(|detail| detail.namespace).collect();
        let namespaces = serde_json::to_value(namespaces).unwrap();
        assert_eq!(namespaces[0]["configCount"], count);
    };
    for (count, data_id) in (1..).zip(["b", "a_b", "a.b", "Ab"]) {
        configs.publish(&publication(data_id, "1"), &source(count)).await.unwrap();
        compare(count).await;
    }
    let mut changed = publication("a.b", "2");
    (changed.formal.app_name, changed.formal.file_type) = (Some("shop".to_owned()), Some("yaml".to_owned()));
    configs.publish(&changed, &source(5)).await.unwrap();
    compare(4).await;
    configs.remove(&ConfigKey::new("b", "G", ""), &source(6)).await.unwrap();
    configs.publish(&publication("b", "3"), &source(7)).await.unwrap();
    compare(4).await;
    configs.remove(&ConfigKey::new("a_b", "G", ""), &source(8)).await.unwrap();
    compare(3).await;
}
