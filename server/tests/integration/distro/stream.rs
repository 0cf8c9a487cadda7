//! Changes and forwarded writes between Tandem nodes, over real sockets.

use tandem_common::peers::client::{BEATS, CHANGES, CLIENT_CHANGES, CLIENTS, TANDEM_NODE, WRITES};
use tandem_distro::forward_writes::Write;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::raw::call;
use super::*;

const INSTANCE: &str = "/nacos/v1/ns/instance";
const BEAT: &str = "/nacos/v1/ns/instance/beat";

/// Replaces the last node by a server that accepts connections, reads everything and never answers.
async fn tarpit(cluster: &mut Cluster) -> JoinHandle<()> {
    let last = cluster.addresses.len() - 1;
    cluster.kill(last).await;
    let listener = TcpListener::bind(cluster.addresses[last]).await.unwrap();
    for node in 0..last {
        cluster.node(node).members.accept_report(cluster.report(last), 2);
    }
    tokio::spawn(async move {
        let mut open = tokio::task::JoinSet::new();
        while let Ok((mut stream, _)) = listener.accept().await {
            open.spawn(async move { while stream.read(&mut [0; 65536]).await.is_ok_and(|read| read > 0) {} });
        }
    })
}

#[tokio::test(start_paused = true)]
async fn a_peer_that_accepts_and_never_answers_delays_nobody() {
    let (mut cluster, _) = on_paused_clock(Cluster::start(3)).await;
    let id = cluster.service_of(0, "tarpit");
    let tarpit = tarpit(&mut cluster).await;
    assert!(cluster.node(0).members.streams_with(&cluster.addresses[2].to_string()));
    for port in 1..=40 {
        register(cluster.node(0), &id, port);
        let all = seen(cluster.node(0), &id);
        within("at the living peer", AT_ONCE, || seen(cluster.node(1), &id) == all).await;
    }
    tarpit.abort();
}

/// Pending changes are bounded by the number of services, however often those change.
#[tokio::test(start_paused = true)]
async fn a_silent_peer_gets_all_changes_when_it_returns() {
    count_only_idle_time();
    let mut cluster = Cluster::start(2).await;
    let tarpit = tarpit(&mut cluster).await;
    let ids: Vec<ServiceId> = (0..5).map(|n| ServiceId::new("public", format!("DEFAULT_GROUP@@b{n}"))).collect();
    let changes = cluster.node(0).registry.subscribe();
    for round in 0..400 {
        for id in &ids {
            register(cluster.node(0), id, round % 20);
        }
    }
    assert_eq!(changes.waiting(), ids.len(), "2000 changes of 5 services");
    tarpit.abort();
    let _ = tarpit.await;
    cluster.restart(1).await;
    cluster.node(0).members.accept_report(cluster.report(1), 3);
    let all = || ids.iter().all(|id| seen(cluster.node(1), id) == seen(cluster.node(0), id));
    within("all told", Duration::from_secs(8), all).await;
}

/// A release before 0.1.0 reports a stream that this node does not speak, and takes this node for one that does.
#[tokio::test(start_paused = true)]
async fn a_member_with_an_outdated_stream_gets_plain_distro() {
    count_only_idle_time();
    // Without the stream, the member rejects all messages of it. With the stream, it sends them.
    for member_streams in [false, true] {
        let cluster = Cluster::start_with(vec![true, member_streams]).await;
        let mut report = cluster.report(1);
        report.extend_info.insert("tandem".to_owned(), "0.1.0".into());
        report.extend_info.insert("tandemStream".to_owned(), "5".into());
        cluster.node(0).members.accept_report(report, 3);
        assert!(!cluster.node(0).members.streams_with(&cluster.addresses[1].to_string()));
        for owner in 0..2 {
            let id = cluster.service_of(owner, "outdated");
            let has_both =
                |count| (0..2).all(|node| seen(cluster.node(node), &id).is_some_and(|all| all.len() == count));
            register(cluster.node(owner), &id, 1);
            register(cluster.node(owner), &id, 2);
            within("registered at both", SOON, || has_both(2)).await;
            let remove = |state: &mut ServiceState| drop(state.ephemeral.shift_remove(&instance(1).key()));
            write(cluster.node(owner), &id, remove);
            within("removed at both", SOON, || has_both(1)).await;
        }
    }
}

/// If one side does not speak the stream, whole lists are sent, and nothing is lost.
#[tokio::test(start_paused = true)]
async fn a_peer_without_the_stream_gets_plain_distro() {
    count_only_idle_time();
    for stream in [[false, true], [true, false], [false, false]] {
        let cluster = Cluster::start_with(stream.to_vec()).await;
        for node in 0..2 {
            let peer = cluster.addresses[1 - node].to_string();
            assert!(!cluster.node(node).members.streams_with(&peer));
            let id = cluster.service_of(node, "plain");
            for port in 1..=3 {
                register(cluster.node(node), &id, port);
                let all = seen(cluster.node(node), &id);
                within("replicated", SOON, || seen(cluster.node(1 - node), &id) == all).await;
            }
        }
        // Beats at the other node still reach the owner.
        let id = cluster.service_of(0, "plain");
        let (status, _, body) = call(cluster.addresses[1], "PUT", &light(&id, 1), &[], "").await;
        assert_eq!((status, body.contains("10200")), (200, true));
    }
}

/// The peer has announced the stream and refuses it: it restarted without the stream, and has not reported that yet.
#[tokio::test(start_paused = true)]
async fn a_peer_that_refuses_changes_gets_whole_lists() {
    count_only_idle_time();
    let cluster = Cluster::start_with(vec![true, false]).await;
    cluster.node(0).members.accept_report(cluster.report(1).streaming(), 2);
    let id = cluster.service_of(0, "refused");
    register(cluster.node(0), &id, 1);
    within("replicated", SOON, || seen(cluster.node(1), &id).is_some()).await;
    let other = cluster.service_of(1, "beat");
    register(cluster.node(1), &other, 1);
    let (status, _, body) = call(cluster.addresses[0], "PUT", &light(&other, 1), &[], "").await;
    assert_eq!((status, body.contains("10200")), (200, true));
}

#[tokio::test]
async fn to_strangers_the_paths_do_not_exist() {
    let cluster = Cluster::start_with(vec![true, false]).await;
    for path in [CHANGES, WRITES, BEATS, CLIENT_CHANGES, CLIENTS] {
        let path = format!("/nacos{path}");
        let member = format!("{TANDEM_NODE}: {}", cluster.addresses[1]);
        for (node, header) in [(0, "X: y"), (0, "tandem-node: 127.0.0.1:1"), (1, member.as_str())] {
            let (status, _, body) = call(cluster.addresses[node], "POST", &path, &[header], "[]").await;
            assert_eq!(status, 501, "{body}");
            assert!(body.contains(&format!("no such api:POST:{path}")), "{body}");
        }
        let (status, _, body) = call(cluster.addresses[0], "POST", &path, &[&member], "{").await;
        assert!(status == 500 && body.starts_with("caused: JSON parse error: "), "{status} {body}");
    }
}

fn light(id: &ServiceId, port: i32) -> String {
    let name = id.name.strip_prefix("DEFAULT_GROUP@@").unwrap();
    format!("{BEAT}?serviceName={name}&ip=10.0.0.1&port={port}")
}

#[tokio::test(start_paused = true)]
async fn a_write_in_a_batch_is_answered_as_one_by_itself() {
    count_only_idle_time();
    let (batched, plain) = (Cluster::start(2).await, Cluster::start_with(vec![false, false]).await);
    let mut answers = Vec::new();
    for cluster in [&batched, &plain] {
        // The service has the same name in both namespaces, and therefore the same owner.
        let id = ServiceId::new("public", "DEFAULT_GROUP@@same");
        let owner = (0..2).find(|node| cluster.node(*node).distro.responsible(&id.name)).unwrap();
        let other = cluster.addresses[1 - owner];
        register(cluster.node(owner), &id, 7);
        let full = "beat=%7B%22ip%22%3A%2210.0.0.1%22%2C%22port%22%3A9%2C%22metadata%22%3A%7B%22preserved.heart.beat.\
                    interval%22%3A%221234%22%7D%7D&serviceName=same";
        let html = "Accept: text/html";
        let mut seen = Vec::new();
        for (query, accept) in [
            ("serviceName=same&ip=10.0.0.1&port=7", "X: y"),
            ("serviceName=same&ip=10.0.0.1&port=8", "X: y"),
            ("serviceName=same&ip=10.0.0.1&port=x", "X: y"),
            ("serviceName=same&ip=10.0.0.1&port=x", html),
            ("serviceName=same&beat=%7B", "X: y"),
            ("serviceName=same&beat=%5B%5D", html),
            ("serviceName=same&clusterName=%20&ip=10.0.0.1&port=7&namespaceId=none", "X: y"),
            (full, "X: y"),
            (full, "Accept: text/plain"),
            ("serviceName=DEFAULT_GROUP@@same&ip=10.0.0.1&port=9", "X: y"),
        ] {
            seen.push(call(other, "PUT", &format!("{BEAT}?{query}"), &[accept], "").await);
        }
        for (method, query, accept) in [
            ("POST", "serviceName=same&ip=10.0.0.2&port=7&metadata=a%3Db&weight=2.5", "X: y"),
            ("POST", "serviceName=same&ip=10.0.0.2&port=x", html),
            ("POST", "serviceName=same&ip=10.0.0.2", "X: y"),
            ("POST", "serviceName=same&ip=10.0.0.2&port=7&metadata=%7B", "X: y"),
            ("POST", "serviceName=same&groupName=G&ip=10.0.0.3&port=7&ephemeral=yes", "Accept: application/json"),
            ("PUT", "serviceName=same&ip=10.0.0.2&port=7&enabled=false", "User-Agent: Nacos-Java-Client:v1.4.1"),
            ("PUT", "serviceName=same&ip=10.0.0.4&port=7", "User-Agent: Nacos-Java-Client:v1.4.1"),
            ("DELETE", "serviceName=same&ip=10.0.0.4&port=7", "X: y"),
            ("DELETE", "serviceName=same&ip=10.0.0.9&port=7", "X: y"),
            ("DELETE", "serviceName=none&ip=10.0.0.9&port=7", "X: y"),
        ] {
            seen.push(call(other, method, &format!("{INSTANCE}?{query}"), &[accept], "").await);
        }
        let stored = format!("{INSTANCE}?serviceName=same&ip=10.0.0.2&port=7");
        seen.push(call(cluster.addresses[owner], "GET", &stored, &[], "").await);
        let form = ["Content-Type: application/x-www-form-urlencoded"];
        seen.push(call(other, "PUT", BEAT, &form, "serviceName=same&ip=10.0.0.1&port=7").await);
        let json = ["Content-Type: application/json"];
        seen.push(call(other, "PUT", &format!("{BEAT}?serviceName=same&ip=10.0.0.1&port=7"), &json, "{}").await);
        answers.push(seen);
    }
    assert_eq!(answers[0], answers[1]);
    let expected = r#"{"clientBeatInterval":5000,"code":10200,"lightBeatEnabled":true}"#;
    let json = "application/json;charset=UTF-8".to_owned();
    assert_eq!(answers[0][0], (200, json, expected.to_owned()));
    assert_eq!(answers[0][1].2, r#"{"clientBeatInterval":5000,"code":20404}"#);
    assert_eq!(answers[0][9].2, r#"{"clientBeatInterval":1234,"code":10200,"lightBeatEnabled":true}"#);
}

/// Replaces the owner by a server that counts requests and answers batches of beats.
#[tokio::test(start_paused = true)]
async fn beats_that_come_together_travel_together() {
    count_only_idle_time();
    let mut cluster = Cluster::start(2).await;
    let id = cluster.service_of(1, "together");
    cluster.kill(1).await;
    let listener = TcpListener::bind(cluster.addresses[1]).await.unwrap();
    let (sizes, mut received) = tokio::sync::mpsc::unbounded_channel();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let sizes = sizes.clone();
            tokio::spawn(async move {
                let mut text = Vec::new();
                while stream.read_buf(&mut text).await.is_ok_and(|read| read > 0) {
                    let whole = String::from_utf8_lossy(&text).into_owned();
                    let Some((head, body)) = whole.split_once("\r\n\r\n") else { continue };
                    if !head.starts_with(&format!("POST /nacos{WRITES} ")) {
                        return;
                    }
                    let Ok(beats) = serde_json::from_str::<Vec<Write>>(body) else {
                        continue;
                    };
                    sizes.send(beats.len()).unwrap();
                    tokio::time::sleep(Duration::from_millis(30)).await;
                    let port = |beat: &Write| {
                        beat.params.iter().find(|(name, _)| name == "port").map(|(_, port)| port.clone()).unwrap()
                    };
                    let answers: Vec<(u16, String)> = beats.iter().map(|beat| (200, port(beat).into())).collect();
                    let answers = serde_json::to_string(&answers).unwrap();
                    let head = format!("HTTP/1.1 200 \r\nContent-Length: {}\r\n\r\n", answers.len());
                    stream.write_all((head + &answers).as_bytes()).await.unwrap();
                    text.clear();
                }
            });
        }
    });
    let at = cluster.addresses[0];
    let beats = (1..=200).map(|port| {
        let path = light(&id, port);
        async move { (port.to_string(), call(at, "PUT", &path, &[], "").await) }
    });
    for (port, (status, _, body)) in futures::future::join_all(beats).await {
        assert_eq!((status, body), (200, port), "everybody gets the answer to its own beat");
    }
    let mut batches = Vec::new();
    while let Ok(size) = received.try_recv() {
        batches.push(size);
    }
    println!("200 beats in batches of {batches:?}");
    assert_eq!(batches.iter().sum::<usize>(), 200);
    assert!(batches.len() < 50, "{batches:?}");
}

/// Any member answers the beat of an instance that it knows. The owner hears of it, and has the last word.
#[tokio::test(start_paused = true)]
async fn beats_are_answered_for_the_owner_that_hears_of_them() {
    count_only_idle_time();
    let cluster = Cluster::start(2).await;
    let id = cluster.service_of(1, "near");
    let (other, owner) = (cluster.addresses[0], cluster.node(1));
    let code = async |port| {
        let answer = call(other, "PUT", &light(&id, port), &[], "").await.2;
        answer.split_once("\"code\":").unwrap().1[..5].to_owned()
    };
    for port in [1, 2] {
        register(owner, &id, port);
    }
    within("a copy", SOON, || seen(cluster.node(0), &id).is_some_and(|list| list.len() == 2)).await;
    let last_beat = || owner.registry.get(&id).unwrap().read().ephemeral.get(&instance(1).key()).unwrap().last_beat;
    let before = last_beat();
    tokio::time::sleep(Duration::from_millis(5)).await;
    assert_eq!(code(1).await, "10200");
    assert_eq!(last_beat(), before, "the client did not wait for the owner");
    within("the owner has the beat", 2 * SOON, || last_beat() > before).await;

    let path = light(&id, 1).replace("/beat", "");
    assert_eq!(call(other, "DELETE", &path, &[], "").await.2, "ok");
    assert_eq!(code(1).await, "20404", "deregistered through the same node");

    // The owner loses an instance without telling anybody. The message about the removal above would tell of it.
    within("the removal is in the copy", SOON, || seen(cluster.node(0), &id).is_some_and(|list| list.len() == 1)).await;
    owner.registry.update(&owner.registry.get(&id).unwrap(), |state| {
        state.ephemeral.shift_remove(&instance(2).key());
        ((), Change::default())
    });
    assert_eq!(code(2).await, "10200");
    tokio::time::sleep(Duration::from_millis(1_500)).await;
    assert_eq!(code(2).await, "20404", "the client registers again");
}

/// A message may wait in a suspended owner, and an instance may be deregistered elsewhere meanwhile.
#[tokio::test(start_paused = true)]
async fn answered_beats_count_from_when_they_arrived() {
    count_only_idle_time();
    let cluster = Cluster::start(2).await;
    let id = cluster.service_of(1, "late");
    register(cluster.node(1), &id, 1);
    let last_beat = || cluster.node(1).registry.get(&id).unwrap().read().ephemeral[0].last_beat;
    let before = last_beat();
    let beats = [before - 1_000, before - 20_000, before + 20_000, i64::MIN, i64::MAX].map(|at| (&id, "10.0.0.1", at));
    assert_eq!(refused_beats(&cluster, &beats).await, [1, 2, 3, 4]);
    assert_eq!(last_beat(), before);
}

#[tokio::test(start_paused = true)]
async fn the_owner_refuses_answered_beats_of_instances_that_it_does_not_own() {
    count_only_idle_time();
    let cluster = Cluster::start(2).await;
    let (own, copied) = (cluster.service_of(1, "own"), cluster.service_of(0, "copied"));
    let (escaped, unknown) = (ServiceId::new("a \"b\" \\ 名", &*own.name), ServiceId::new("none", &*own.name));
    for (node, id) in [(1, &own), (1, &escaped), (0, &copied)] {
        register(cluster.node(node), id, 1);
    }
    within("a copy", SOON, || seen(cluster.node(1), &copied).is_some()).await;
    let ip = "10.0.0.1";
    let beats = [(&own, ip), (&own, "10.0.0.2"), (&escaped, ip), (&unknown, ip), (&copied, ip)];
    assert_eq!(refused_beats(&cluster, &beats.map(|(id, ip)| (id, ip, now_ms()))).await, [1, 3, 4]);
}

/// Tells the second node of beats (service, IP address, time). Returns the positions of those that it refuses.
async fn refused_beats(cluster: &Cluster, beats: &[(&ServiceId, &str, i64)]) -> Vec<usize> {
    let beats: Vec<_> = beats.iter().map(|(id, ip, at)| (&id.namespace, &id.name, "DEFAULT", ip, 1, at)).collect();
    cluster.node(0).distro.client().batch(&cluster.addresses[1].to_string(), BEATS, &beats).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn beats_go_to_the_next_owner_if_theirs_is_gone_and_fail_in_time_if_it_is_silent() {
    count_only_idle_time();
    let mut cluster = Cluster::start(2).await;
    let id = cluster.service_of(1, "gone");
    let at = cluster.addresses[0];
    cluster.kill(1).await;
    let (status, content_type, body) = call(at, "PUT", &light(&id, 1), &[], "").await;
    assert_eq!((status, content_type.as_str()), (200, "application/json;charset=UTF-8"));
    assert!(body.contains("20404") && cluster.node(0).naming.owns(&id.name), "{body}");
    cluster.restart(1).await;
    let tarpit = tarpit(&mut cluster).await;
    cluster.node(0).members.judge(&cluster.addresses[1].to_string(), tandem_cluster::member::Outcome::Accepted);
    let started = Instant::now();
    let beats = (1..=20).map(|port| {
        let path = light(&id, port);
        async move { call(at, "PUT", &path, &[], "").await }
    });
    for (status, _, body) in futures::future::join_all(beats).await {
        assert_eq!((status, body.as_str()), (500, "java.net.SocketTimeoutException: Read timed out"));
    }
    assert!(started.elapsed() < Duration::from_secs(4), "{:?}", started.elapsed());
    tarpit.abort();
}
