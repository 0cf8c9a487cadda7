//! Writes up to and past every limit on stored data. What was acknowledged is served after a restart and from a backup, and the
//! rest got a refusal that names the limit. `TANDEM_SWEEP=all` adds the limits that take minutes to reach.

use rand::rngs::SmallRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};
use tandem_common::limits::CONTENT_BYTES_MAX;
use tandem_test_support::mariadb::MariaDb;
use tandem_test_support::postgres::Postgres;
use tandem_test_support::sweep;

use super::layouts::database_of;
use super::node::{AS_1_4, FORM, Node, standalone_as_1_4, standalone_with, text};

/// Limits on a size: the maximum, the write, and the request that shows it. `{v}` is a value of the size, and `{n}` a name of
/// the write's own. A write is a request line, a form, and at times a header.
#[rustfmt::skip]
const SIZES: [(usize, &str, &str); 28] = [
    (CONTENT_BYTES_MAX, "POST /v1/cs/configs dataId={n}&group=G&content={v}", "/v1/cs/configs?dataId={n}&group=G"),
    (CONTENT_BYTES_MAX, "POST /v1/cs/configs dataId={n}&group=G&tag=t&content={v}", "/v1/cs/configs?dataId={n}&group=G&tag=t"),
    (CONTENT_BYTES_MAX, "POST /v1/cs/configs dataId={n}&group=G&content={v} betaIps:127.0.0.1", "/v1/cs/configs?dataId={n}&group=G"),
    (CONTENT_BYTES_MAX, "POST {gray} grayName=g&grayRuleExp=a%3Db&content={v}", "{gray}"),
    (512, "POST /v1/cs/configs dataId={v}&group={n}&content=x", "/v1/cs/configs?show=all&dataId={v}&group={n}"),
    (512, "POST /v1/cs/configs dataId={n}&group={v}&content=x", "/v1/cs/configs?show=all&dataId={n}&group={v}"),
    (128, "POST /v1/cs/configs dataId={n}&group=G&tenant={v}&content=x", "{detail}&tenant={v}"),
    (16, "POST /v1/cs/configs dataId={n}&group=G&tag={v}&content={v}", "/v1/cs/configs?dataId={n}&group=G&tag={v}"),
    (128, "POST /v1/cs/configs dataId={n}&group=G&content=x&desc={v}", "{detail}"),
    (128, "POST /v1/cs/configs dataId={n}&group=G&content=x&appName={v}", "{detail}"),
    (64, "POST /v1/cs/configs dataId={n}&group=G&content=x&config_tags={v}", "{detail}"),
    (32, "POST /v1/cs/configs dataId={n}&group=G&content=x&use={v}", "{detail}"),
    (32, "POST /v1/cs/configs dataId={n}&group=G&content=x&effect={v}", "{detail}"),
    (32_768, "POST /v1/cs/configs dataId={n}&group=G&content=x&schema={v}", "{detail}"),
    (1_024, "POST /v1/cs/configs dataId={n}&group=G&content=x&encryptedDataKey={v}", "{detail}"),
    (1_024, "POST /v1/cs/configs dataId={n}&group=G&content=x betaIps:{v}", "/v1/cs/configs?beta=true&dataId={n}&group=G"),
    (128, "POST {gray} grayName={v}&grayRuleExp=a%3Db&content=x", "{gray}"),
    (1_024 - "a=".len(), "POST {gray} grayName=g&grayRuleExp=a%3D{v}&content=x", "{gray}"),
    (1_024, "POST /v1/console/namespaces customNamespaceId={n}&namespaceName={v}", "/v1/console/namespaces"),
    (1_024, "POST /v1/console/namespaces customNamespaceId={n}&namespaceName=n&namespaceDesc={v}", "/v1/console/namespaces?show=all&namespaceId={n}"),
    (128, "POST /v2/console/namespace namespaceId={v}&namespaceName={n}", "/v1/console/namespaces"),
    (1_024, "POST /v1/auth/users username={v}&password=hunter2", "/v1/auth/users?pageNo=1&pageSize=100"),
    (1_024, "POST /v1/auth/roles username=owner&role={v}", "/v1/auth/roles?pageNo=1&pageSize=100"),
    (1_024, "POST /v1/auth/permissions role=owners&action=r&resource={v}", "/v1/auth/permissions?pageNo=1&pageSize=100"),
    (1_024, "POST /v1/ns/instance {instance}&serviceName={n}&ip={v}", "/v1/ns/instance/list?serviceName={n}"),
    (1_024, "POST /v1/ns/instance {instance}&serviceName={n}&ip=127.0.0.9&clusterName={v}", "/v1/ns/instance/list?serviceName={n}"),
    (1_024 - "DEFAULT_GROUP@@".len(), "POST /v1/ns/instance {instance}&serviceName={v}&ip=127.0.0.9", "/v1/ns/service/list?pageNo=1&pageSize=100"),
    ((1 << 20) - "a=".len(), "POST /v1/ns/service serviceName={n}&metadata=a%3D{v}", "/v1/ns/service?serviceName={n}"),
];

/// Limits on a count: as [`SIZES`], with the size of the values. `{n}` is the same for all writes, and `{i}` their number.
#[rustfmt::skip]
const COUNTS: [(usize, &str, &str, usize); 5] = [
    (10, "POST {gray} grayName=g{i}&grayRuleExp=a%3Db&content={v}", "{gray}", 20),
    (1_000, "POST /v1/cs/configs dataId={n}&group=G&tag=t{i}&content={v}", "/v1/cs/configs?dataId={n}&group=G&tag=t{i}", 20),
    (16, "POST /v1/cs/configs dataId={n}&group=G&tag=t{i}&content={v}", "/v1/cs/configs?dataId={n}&group=G&tag=t{i}", 8 << 20),
    (50_000, "POST /v1/ns/instance {instance}&serviceName={n}&ip=h{i}&metadata=a%3D{v}", "/v1/ns/instance?serviceName={n}&ip=h{i}&port=9", 20),
    (100_000, "PUT /v2/ns/instance serviceName={n}&ip=h{i}&port=9&metadata=a%3D{v}", "/v2/ns/instance?serviceName={n}&ip=h{i}&port=9", 20),
];

struct Write {
    request: String,
    read: String,
    value: String,
}

impl Write {
    fn new(request: &str, read: &str, name: &str, number: usize, size: usize, random: &mut SmallRng) -> Self {
        let mut value: String = (0..size.min(16)).map(|_| random.random_range('a'..='z')).collect();
        value += &"v".repeat(size - value.len());
        let [request, read] = [request, read].map(|text| {
            text.replace("{gray}", "/v3/admin/cs/config/gray?dataId={n}&groupName=G")
                .replace("{detail}", "/v1/cs/configs?show=all&dataId={n}&group=G")
                .replace("{instance}", "ephemeral=false&port=9")
                .replace("{n}", name)
                .replace("{i}", &number.to_string())
                .replace("{v}", &value)
        });
        Write { request, read, value }
    }

    /// Whether the node acknowledges it. A refusal must say what is too much.
    fn is_taken(&self, node: &Node) -> bool {
        let [method, path, form, header @ ..] = &*Vec::from_iter(self.request.split(' ')) else { panic!() };
        let (status, said) =
            node.call(&format!("{method} {path}"), &[&[FORM], header].concat().join("\r\n"), form.as_bytes());
        let said = String::from_utf8_lossy(&said);
        let is_clear = ["over ", "have 1 to", "at most", "may have", "more than", "too long", "Too Large", "length"]
            .iter()
            .any(|it| said.contains(it));
        assert!(
            status == 200 && said != "false" || status >= 400 && is_clear,
            "{:.200}: {status} {said:.500}",
            self.request
        );
        status == 200
    }

    fn is_served(&self, node: &Node) -> bool {
        // An operator's changes show once their instance is there.
        if let Some(instance) = self.read.strip_prefix("/v2/ns/instance?") {
            node.write("POST /v2/ns/instance", instance);
        }
        let (status, body) = node.get(&self.read);
        status == 200 && body.contains(&self.value)
    }
}

/// Returns the writes, each with whether it was acknowledged. A database server may have narrower columns than the limits.
fn write_sizes(node: &Node, is_embedded: bool, random: &mut SmallRng) -> Vec<(Write, bool)> {
    let mut cases = Vec::new();
    for (max, request, read) in SIZES {
        let (within, beyond) = (random.random_range(max.min(16)..=max), random.random_range(max + 1..2 * max));
        let sizes = [max, max + 1, within, beyond].into_iter().take(if max > 1 << 20 { sweep::size(2, 4) } else { 4 });
        cases.extend(sizes.map(|size| (size, max, request, read)));
    }
    cases.shuffle(random);
    let write = |(number, (size, max, request, read))| {
        let write = Write::new(request, read, &format!("size{number}"), 0, size, random);
        let is_taken = write.is_taken(node);
        assert!(is_taken == (size <= max) || !is_taken && !is_embedded, "{size}: {request}");
        (write, is_taken)
    };
    cases.into_iter().enumerate().map(write).collect()
}

/// Lets thirty writers pass each limit at once. Returns the refused writes, and a sample of the others.
fn write_counts(node: &Node, limits: usize, random: &mut SmallRng) -> Vec<(Write, bool)> {
    let mut kept = Vec::new();
    for (limit, (max, request, read, size)) in COUNTS.into_iter().take(limits).enumerate() {
        let (name, more) = (format!("count{limit}"), if size > 1 << 20 { 2 } else { 20 });
        if request.contains("/ns/") {
            node.write("POST /v1/ns/service", &format!("serviceName={name}"));
        }
        let writes = Vec::from_iter((0..max + more).map(|it| Write::new(request, read, &name, it, size, random)));
        let taken: Vec<_> = std::thread::scope(|scope| {
            let write = |part: &[Write]| Vec::from_iter(part.iter().map(|it| it.is_taken(node)));
            let parts = writes.chunks(writes.len().div_ceil(if size > 1 << 20 { 3 } else { 30 }));
            let writers = Vec::from_iter(parts.map(|part| scope.spawn(move || write(part))));
            writers.into_iter().flat_map(|it| it.join().unwrap()).collect()
        });
        assert_eq!(taken.iter().filter(|it| **it).count(), max, "{request}");
        let is_kept = |is_taken: bool, random: &mut SmallRng| !is_taken || random.random_range(0..max) < 20;
        kept.extend(writes.into_iter().zip(taken).filter(|(_, is_taken)| is_kept(*is_taken, random)));
    }
    kept
}

fn keeps_what_it_acknowledges(flags: Vec<String>, seed: u64) {
    let _cores = super::finish::LOAD.read();
    let (is_embedded, mut random) = (flags.is_empty(), SmallRng::seed_from_u64(seed));
    let open = ["admin", "console"].map(|it| format!("-Dnacos.core.auth.{it}.enabled=false"));
    let mut node = standalone_as_1_4(&[flags, open.into()].concat());
    node.write("PUT /v1/ns/operator/switches", "entry=check&value=false");
    node.write("POST /v1/auth/users", "username=owner&password=hunter2");
    node.write("POST /v1/auth/roles", "username=owner&role=owners");
    let mut writes = write_sizes(&node, is_embedded, &mut random);
    writes.extend(write_counts(&node, sweep::size(1, if is_embedded { COUNTS.len() } else { 3 }), &mut random));
    let check = |node: &Node, when: &str| {
        for (write, is_taken) in &writes {
            let (request, read) = (&write.request, &write.read);
            assert_eq!(
                write.is_served(node),
                *is_taken,
                "{when}: {request:.200}: {:.500}\n{}",
                node.get(read).1,
                node.log()
            );
        }
    };
    check(&node, "at once");
    if *[true, false].choose(&mut random).unwrap() {
        node.snapshot();
    }
    node.start().until_ready();
    check(&node, "after a restart");
    let (file, mut restored) = (node.home.path().join("backup"), Node::with(&[AS_1_4]));
    node.run(&["backup", text(&file)]);
    restored.run(&["restore", text(&file)]);
    restored.start().until_ready();
    check(&restored, "from a backup");
    assert!(!node.has_alarm("unreadable") && !restored.has_alarm("unreadable"));
}

#[test]
fn the_embedded_database_keeps_what_it_acknowledges() {
    keeps_what_it_acknowledges(Vec::new(), 1);
}

#[test]
#[ignore = "takes long; .ci/nightly runs it"]
fn mysql_keeps_what_it_acknowledges() {
    let Some(server) = MariaDb::start() else { return };
    keeps_what_it_acknowledges(database_of("2.5", &server), 2);
}

#[test]
#[ignore = "takes long; .ci/nightly runs it"]
fn postgres_keeps_what_it_acknowledges() {
    let Some(server) = Postgres::start() else { return };
    drop(standalone_with(server.flags()));
    server.sql(
        "ALTER TABLE config_info_tag RENAME TO config_info_gray; ALTER TABLE config_info_gray RENAME tag_id TO gray_name; \
         ALTER TABLE config_info_gray ADD gray_rule text, ADD encrypted_data_key varchar(256); DROP TABLE config_info_beta",
    );
    keeps_what_it_acknowledges(server.flags(), 3);
}
