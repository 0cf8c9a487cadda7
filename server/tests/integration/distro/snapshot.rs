//! The snapshot at start and what arrives while it is loaded.

use tandem_distro::load;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::*;

#[tokio::test(start_paused = true)]
async fn a_snapshot_completes_local_writes_and_keeps_pushed_lists() {
    count_only_idle_time();
    let cluster = Cluster::start(2).await;
    let id = cluster.service_of(0, "snapshot");
    register(cluster.node(0), &id, 1);
    register(cluster.node(0), &id, 2);
    let snapshot = cluster.node(0).distro.all_datums();
    // The state of a node that started empty and received a forwarded registration before the snapshot arrived.
    write(cluster.node(0), &id, |state| state.ephemeral.clear());
    register(cluster.node(0), &id, 9);
    let alone = Some(vec![(9, true)]);
    within("the other has the list as it is", SOON, || seen(cluster.node(1), &id) == alone).await;
    assert_eq!(load::apply(&cluster.node(1).distro, &snapshot).unwrap(), 1);
    assert_eq!(seen(cluster.node(1), &id), alone, "a pushed list is newer than the snapshot");
    assert_eq!(load::apply(&cluster.node(0).distro, &snapshot).unwrap(), 1);
    let whole = Some(vec![(1, true), (2, true), (9, true)]);
    assert_eq!(seen(cluster.node(0), &id), whole);
    within("the other is told of the rest", SOON, || seen(cluster.node(1), &id) == whole).await;
}

#[tokio::test(start_paused = true)]
async fn a_start_waits_for_a_peer_that_has_accepted() {
    count_only_idle_time();
    let mut cluster = Cluster::start(2).await;
    let id = cluster.service_of(0, "slow");
    register(cluster.node(0), &id, 1);
    let datums = cluster.node(0).distro.all_datums();
    cluster.kill(0).await;
    cluster.kill(1).await;
    let slow = answer_late(cluster.addresses[0], datums).await;
    cluster.restart(1).await;
    assert_eq!(seen(cluster.node(1), &id), Some(vec![(1, true)]));
    slow.abort();
}

#[tokio::test(start_paused = true)]
async fn a_node_that_loads_gives_no_lists_to_another_one() {
    count_only_idle_time();
    starts_beside(async |cluster, listener| cluster.run(listener).await).await;
}

#[tokio::test(start_paused = true)]
async fn a_node_that_still_opens_its_storage_gives_no_lists_to_another_one() {
    count_only_idle_time();
    starts_beside(async |cluster, listener| cluster.listen(listener)).await;
}

async fn starts_beside(other: impl AsyncFnOnce(&Cluster, TcpListener) -> Running) {
    let mut cluster = Cluster::start(3).await;
    let (early, late) = (cluster.service_of(0, "early"), cluster.service_of(0, "late"));
    register(cluster.node(0), &early, 1);
    let pushed = String::from_utf8(cluster.node(0).distro.all_datums()).unwrap();
    register(cluster.node(0), &late, 1);
    let slow_answer = cluster.node(0).distro.all_datums();
    for index in 0..3 {
        cluster.kill(index).await;
    }
    let slow = answer_late(cluster.addresses[0], slow_answer).await;
    let [one, two] = [1, 2].map(|index| TcpListener::bind(cluster.addresses[index]));
    let (one, two) = (one.await.unwrap(), two.await.unwrap());
    // The first of two lists arrives at a node that starts. The other node asks it, because the owner is slow.
    let push = async {
        let headers = ["Content-Type: application/json", "User-Agent: Nacos-Server:v1.4.1"];
        let answer = raw::call(cluster.addresses[1], "PUT", "/nacos/v1/ns/distro/datum", &headers, &pushed).await;
        assert_eq!(answer.0, 200);
    };
    let after_the_push = async {
        push.await;
        cluster.run(two).await
    };
    let (_one, two) = tokio::join!(other(&cluster, one), after_the_push);
    for id in [early, late] {
        assert_eq!(seen(&two.node, &id), Some(vec![(1, true)]), "{id:?}");
    }
    slow.abort();
}

/// A busy JVM: it accepts connections at once and answers late.
async fn answer_late(at: SocketAddr, datums: Vec<u8>) -> JoinHandle<()> {
    let listener = TcpListener::bind(at).await.unwrap();
    tokio::spawn(async move {
        let head = format!("HTTP/1.1 200 \r\nContent-Length: {}\r\n\r\n", datums.len());
        let answer = [head.as_bytes(), &datums].concat();
        while let Ok((mut stream, _)) = listener.accept().await {
            let answer = answer.clone();
            tokio::spawn(async move {
                if stream.read(&mut [0; 4096]).await.is_ok_and(|read| read > 0) {
                    tokio::time::sleep(Duration::from_millis(1500)).await;
                    let _ = stream.write_all(&answer).await;
                }
            });
        }
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_start_loads_large_lists_part_by_part() {
    let mut cluster = Cluster::start(2).await;
    let ids: Vec<_> = (0..20).map(|number| cluster.service_of(0, &format!("large{number}-"))).collect();
    cluster.kill(1).await;
    let metadata = Some([("text".to_owned(), "x".repeat(1 << 20))].into());
    for id in &ids {
        write(cluster.node(0), id, |state| {
            state.ephemeral.insert(Instance { metadata: metadata.clone(), ..instance(1) })
        });
    }
    let first = cluster.node(0).distro.datums_for_starting_node(Some(""));
    assert!((16 << 20..17 << 20).contains(&first.len()), "{}", first.len());
    // Without its background work, the peer pushes nothing.
    cluster.node(0).stop().await;
    cluster.restart(1).await;
    assert!(ids.iter().all(|id| seen(cluster.node(1), id) == Some(vec![(1, true)])));
}
