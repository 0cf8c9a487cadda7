//! Answers on the raft port, as other members see them (compat/spec/jraft.md §4, error answers).

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use prost::Message as _;
use tandem_test_support::wait::eventually;
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::CancellationToken;

use super::client::RaftClient;
use super::{CLI, METHOD, RAFT, wire};
use crate::core::message::{AppendKind, AppendRequest, LogId, Request};
use crate::core::{Entry, Payload, PeerId};
use crate::driver::network::Readers;
use crate::driver::tests::{NoCalls, cluster, leader, serve};
use crate::transport::convert;
use crate::transport::server::{Admission, RaftServer};

const WAIT: Duration = Duration::from_secs(10);

async fn call<Q, A>(client: &RaftClient, at: &str, prefix: &str, name: &str, message: Q) -> Result<A, tonic::Status>
where
    Q: prost::Message + Send + Sync + 'static,
    A: prost::Message + Default + Send + Sync + 'static,
{
    // The client accepts constants only.
    let path: &'static str = Box::leak(format!("{prefix}{name}{METHOD}").into_boxed_str());
    client.call(at, path, message, WAIT).await
}

fn said(error: Option<wire::ErrorResponse>) -> (i32, String) {
    error.map(|error| (error.error_code, error.error_msg.unwrap_or_default())).unwrap_or_default()
}

#[tokio::test(flavor = "multi_thread")]
async fn errors_are_those_of_official_members() {
    let (nodes, _) = cluster(3).await;
    let leading = leader(&nodes).await;
    let client = Arc::new(RaftClient::default());
    let client = &*client;
    let at = nodes[leading].group.me().to_string();
    let at = at.as_str();
    let follower = nodes[(leading + 1) % 3].group.me().to_string();

    let pong: wire::ErrorResponse =
        call(client, at, RAFT, "PingRequest", wire::PingRequest { send_timestamp: 1 }).await.unwrap();
    assert_eq!((pong.error_code, pong.error_msg.as_deref()), (0, Some("OK")));

    let known = wire::GetLeaderRequest { group_id: "g".to_owned(), peer_id: None };
    let answer: wire::GetLeaderResponse = call(client, at, CLI, "GetLeaderRequest", known).await.unwrap();
    assert_eq!(answer.leader_id, at);
    let unknown = wire::GetLeaderRequest { group_id: "nosuch".to_owned(), peer_id: None };
    let answer: wire::GetLeaderResponse = call(client, at, CLI, "GetLeaderRequest", unknown).await.unwrap();
    assert_eq!(said(answer.error_response), (1012, "No nodes in group nosuch".to_owned()));

    let peers = |group: &str| wire::GetPeersRequest { group_id: group.to_owned(), ..Default::default() };
    let answer: wire::GetPeersResponse = call(client, at, CLI, "GetPeersRequest", peers("g")).await.unwrap();
    assert_eq!((answer.peers.len(), answer.error_response), (3, None));
    let answer: wire::GetPeersResponse = call(client, &follower, CLI, "GetPeersRequest", peers("g")).await.unwrap();
    assert_eq!(said(answer.error_response), (-1, "handleRequest internal error".to_owned()));
    let answer: wire::GetPeersResponse = call(client, at, CLI, "GetPeersRequest", peers("nosuch")).await.unwrap();
    assert_eq!(said(answer.error_response), (1012, "Empty nodes in group nosuch".to_owned()));

    let vote = |from: &str, to: &str, term: i64| wire::RequestVoteRequest {
        group_id: "g".to_owned(),
        server_id: from.to_owned(),
        peer_id: to.to_owned(),
        term,
        last_log_term: 1_000,
        last_log_index: 1_000,
        pre_vote: true,
    };
    let answer = |request| call::<_, wire::RequestVoteResponse>(client, at, RAFT, "RequestVoteRequest", request);
    let elsewhere = answer(vote(&follower, "127.0.0.1:9", 9)).await.unwrap();
    assert_eq!(said(elsewhere.error_response), (1012, "Peer id not found: 127.0.0.1:9, group: g".to_owned()));
    let garbage = answer(vote("xx", at, 9)).await.unwrap();
    assert_eq!(said(garbage.error_response), (1015, "Parse candidateId failed: xx.".to_owned()));
    // The follower refuses because its leader is alive, and unknown candidates are refused in any case.
    for from in [follower.as_str(), "127.0.0.1:9"] {
        let refused = answer(vote(from, at, 9)).await.unwrap();
        assert_eq!((refused.granted, refused.error_response), (false, None));
        assert_eq!(refused.term as u64, nodes[leading].group.status().term);
    }

    let stale = wire::AppendEntriesRequest {
        group_id: "g".to_owned(),
        server_id: follower.clone(),
        peer_id: at.to_owned(),
        ..Default::default()
    };
    let answer: wire::AppendEntriesResponse = call(client, at, RAFT, "AppendEntriesRequest", stale).await.unwrap();
    assert_eq!((answer.success, answer.error_response), (false, None));
    assert_eq!(answer.term as u64, nodes[leading].group.status().term);

    let read = |from: &str| wire::ReadIndexRequest {
        group_id: "g".to_owned(),
        server_id: from.to_owned(),
        entries: vec![bytes::Bytes::new()],
        peer_id: Some(at.to_owned()),
    };
    let answer: wire::ReadIndexResponse =
        call(client, at, RAFT, "ReadIndexRequest", read("127.0.0.1:9")).await.unwrap();
    let (code, text) = said(answer.error_response);
    assert_eq!(code, 1008);
    assert!(text.starts_with("Peer 127.0.0.1:9 is not in current configuration: "), "{text}");
    let answer: wire::ReadIndexResponse = call(client, at, RAFT, "ReadIndexRequest", read(&follower)).await.unwrap();
    assert!(answer.success && answer.index >= 1, "{answer:?}");

    let file = wire::GetFileRequest {
        reader_id: 12345,
        filename: "__raft_snapshot_meta".to_owned(),
        count: 1_000,
        offset: 0,
        read_partly: Some(true),
    };
    let answer: wire::GetFileResponse = call(client, at, RAFT, "GetFileRequest", file).await.unwrap();
    assert_eq!(said(answer.error_response), (1012, "Fail to find reader=12345".to_owned()));

    let status =
        call::<_, wire::ErrorResponse>(client, at, "/foo.", "Bar", wire::PingRequest { send_timestamp: 1 }).await;
    let status = status.unwrap_err();
    assert_eq!((status.code(), status.message()), (tonic::Code::Unimplemented, "Method not found: foo.Bar/_call"));
}

/// The text of an answer, or the code of its error.
async fn refusal<Q, A>(at: &str, prefix: &str, name: &str, message: Q) -> String
where
    Q: prost::Message + Send + Sync + 'static,
    A: prost::Message + std::fmt::Debug + Default + Send + Sync + 'static,
{
    match call::<Q, A>(&RaftClient::default(), at, prefix, name, message).await {
        Ok(answer) => format!("{answer:?}"),
        Err(status) => format!("{:?}", status.code()),
    }
}

/// Messages that no correct peer sends. Unchecked, a single one could stop the Raft group for good.
#[tokio::test(flavor = "multi_thread")]
async fn impossible_messages_change_nothing_and_stop_nobody() {
    // A group of one, because several members might hold elections meanwhile on a busy machine. The messages carry its
    // own name.
    let (nodes, _) = cluster(1).await;
    leader(&nodes).await;
    let group = &nodes[0].group;
    assert!(group.propose("before".into()).await.unwrap().1.success);
    let (before, at) = (group.status(), group.me().to_string());
    let term = before.term as i64;
    let vote = |from: &str, term: i64| wire::RequestVoteRequest {
        group_id: "g".to_owned(),
        server_id: from.to_owned(),
        peer_id: at.clone(),
        term,
        last_log_term: term,
        last_log_index: 1_000,
        pre_vote: false,
    };
    let entry = |term: i64| wire::EntryMeta { term, r#type: wire::NO_OP, ..Default::default() };
    let append = |from: &str, term: i64, prev: (i64, i64), entries: &[i64]| wire::AppendEntriesRequest {
        group_id: "g".to_owned(),
        server_id: from.to_owned(),
        peer_id: at.clone(),
        term,
        prev_log_term: prev.0,
        prev_log_index: prev.1,
        entries: entries.iter().map(|term| entry(*term)).collect(),
        committed_index: 0,
        data: Some(bytes::Bytes::new()),
    };
    let install = |uri: &str| wire::InstallSnapshotRequest {
        group_id: "g".to_owned(),
        server_id: at.clone(),
        peer_id: at.clone(),
        term,
        meta: wire::SnapshotMeta { last_included_index: 1_000, last_included_term: term, ..Default::default() },
        uri: uri.to_owned(),
    };
    for (what, message) in [
        ("the last of all terms", vote(&at, i64::MAX)),
        ("a term too far ahead", vote(&at, term + (1 << 32) + 1)),
        ("a candidate of another group", vote("127.0.0.1:9", term + 1)),
    ] {
        let answer = refusal::<_, wire::RequestVoteResponse>(&at, RAFT, "RequestVoteRequest", message).await;
        assert!(answer.contains("granted: false"), "{what}: {answer}");
        assert_eq!(group.status(), before, "{what}");
    }
    for (what, message) in [
        ("the last of all terms", append(&at, i64::MAX, (0, 0), &[])),
        ("another entry than was committed", append(&at, term, (0, 0), &[0])),
        ("the same in a later term", append(&at, term + 1, (0, 0), &[term + 1])),
        ("another committed entry before", append(&at, term + 1, (term + 1, 1), &[])),
        ("an entry of a later term than its leader", append(&at, term, (0, 0), &[term + 1])),
        ("a leader of another group", append("127.0.0.1:9", term + 1, (0, 0), &[])),
    ] {
        let answer = refusal::<_, wire::AppendEntriesResponse>(&at, RAFT, "AppendEntriesRequest", message).await;
        assert!(answer.contains("success: false") && answer.contains("error_code"), "{what}: {answer}");
        assert_eq!((group.status(), group.failure()), (before.clone(), None), "{what}");
    }
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let elsewhere = listener.local_addr().unwrap();
    for uri in [format!("remote://{elsewhere}/1"), format!("remote://{at}@{elsewhere}/1"), "x".to_owned()] {
        let answer = refusal::<_, wire::SuccessResponse>(&at, RAFT, "InstallSnapshotRequest", install(&uri)).await;
        assert!(answer.contains("Fail to copy from"), "{uri}: {answer}");
    }
    let called = tokio::time::timeout(Duration::from_millis(200), listener.accept()).await;
    assert!(called.is_err(), "a snapshot was fetched elsewhere than at the leader");
    assert!(group.propose("after".into()).await.unwrap().1.success);
    assert_eq!(group.status(), before);
}

/// Admits no caller.
struct Nobody;

impl Admission for Nobody {
    fn admits(&self, _: std::net::IpAddr) -> bool {
        false
    }

    fn knows(&self, _: &PeerId) -> bool {
        false
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn strangers_are_refused_whatever_they_call() {
    let (nodes, _) = cluster(1).await;
    leader(&nodes).await;
    let group = &nodes[0].group;
    // A leader without a committed entry refuses to read.
    group.propose("first".into()).await.unwrap();
    let (before, me) = (group.status(), group.me().to_string());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let at = listener.local_addr().unwrap().to_string();
    let readers = Arc::new(Readers::default());
    let server = Arc::new(RaftServer::new([Arc::clone(group)], readers, Arc::new(NoCalls), Arc::new(Nobody)));
    serve(server, listener, CancellationToken::new());

    let peer = || wire::PeerRequest { group_id: "g".to_owned(), leader_id: me.clone(), peer_id: me.clone() };
    let new_peers = vec!["127.0.0.1:9".to_owned()];
    let change = wire::ChangePeersRequest { group_id: "g".to_owned(), leader_id: me.clone(), new_peers };
    let ping = || wire::PingRequest { send_timestamp: 1 };
    let answers = [
        refusal::<_, wire::PeersOpResponse>(&at, CLI, "AddPeerRequest", peer()).await,
        refusal::<_, wire::PeersOpResponse>(&at, CLI, "RemovePeerRequest", peer()).await,
        refusal::<_, wire::PeersOpResponse>(&at, CLI, "ChangePeersRequest", change).await,
        refusal::<_, wire::ErrorResponse>(&at, "/application.", "WriteRequest", ping()).await,
        refusal::<_, wire::ErrorResponse>(&at, RAFT, "PingRequest", ping()).await,
        refusal::<_, wire::ErrorResponse>(&at, RAFT, "NoSuchRequest", ping()).await,
    ];
    assert!(answers.iter().all(|answer| answer == "PermissionDenied"), "{answers:?}");
    assert_eq!(group.status(), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_connections_do_not_close_the_port() {
    let (nodes, _) = cluster(1).await;
    let at = nodes[0].group.me().to_string();
    let mut idle = Vec::new();
    for _ in 0..300 {
        idle.push(TcpStream::connect(&at).await.unwrap());
    }
    // Other addresses can connect at once. The first address can connect again after its first connections have timed
    // out.
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.2:0".parse().unwrap()).unwrap();
    let mut member = socket.connect(at.parse().unwrap()).await.unwrap();
    let settings = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
    tokio::io::AsyncWriteExt::write_all(&mut member, settings).await.unwrap();
    let mut head = [0; 9];
    let answered = tokio::io::AsyncReadExt::read_exact(&mut member, &mut head);
    tokio::time::timeout(Duration::from_secs(3), answered).await.expect("another address is served").unwrap();
    let began = std::time::Instant::now();
    let client = RaftClient::default();
    while call::<_, wire::ErrorResponse>(&client, &at, RAFT, "PingRequest", wire::PingRequest { send_timestamp: 1 })
        .await
        .is_err()
    {
        assert!(began.elapsed() < Duration::from_secs(20), "idle connections still have their places");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_check_of_a_leader_causes_no_further_check() {
    const CHECKS: usize = 20;
    let (nodes, _) = cluster(2).await;
    let leading = leader(&nodes).await;
    let follower = &nodes[1 - leading].group;
    eventually("the follower knows the leader", async || follower.status().leader.is_some()).await;
    // If the follower leads another group, members check it like this.
    for _ in 0..CHECKS {
        let mut check = TcpStream::connect(follower.me().endpoint()).await.unwrap();
        tokio::io::AsyncWriteExt::shutdown(&mut check).await.unwrap();
        tokio::io::copy(&mut check, &mut tokio::io::sink()).await.unwrap();
    }
    // An election may have brought a few.
    let connections = nodes[leading].connections.load(Ordering::Relaxed);
    assert!(connections < CHECKS / 2, "the leader got {connections} connections");
}

#[test]
fn heartbeats_and_probes_are_told_apart_as_captured() {
    // compat/spec/jraft.md §5: captured between official members, with another group id.
    let peer = |text: &str| PeerId::parse(text).unwrap();
    let append = |kind| AppendRequest {
        from: peer("127.0.0.1:8310"),
        term: 1,
        prev: LogId { term: 1, index: 2 },
        entries: Vec::new(),
        committed: 2,
        kind,
    };
    let encoded = |kind| {
        let message = convert::append_message("other_config", &peer("127.0.0.1:8320"), &append(kind));
        message.encode_to_vec().iter().map(|byte| format!("{byte:02x}")).collect::<String>()
    };
    let heartbeat = "0a0c6f746865725f636f6e666967120e3132372e302e302e313a383331301a0e3132372e302e302e313a38333230\
                     2001280130024002";
    assert_eq!(encoded(AppendKind::Heartbeat), heartbeat);
    assert_eq!(encoded(AppendKind::Probe), format!("{heartbeat}4a00"));
    for kind in [AppendKind::Heartbeat, AppendKind::Probe] {
        let message = convert::append_message("g", &peer("h:1"), &append(kind));
        assert_eq!(convert::append_request(message).unwrap(), Request::Append(append(kind)));
    }
}

#[test]
fn entries_are_cut_as_their_lengths_say_and_no_further() {
    let peer = |text: &str| PeerId::parse(text).unwrap();
    let entry = |index, data: &'static [u8]| Entry { index, term: 3, payload: Payload::Data(data.into()) };
    let append = AppendRequest {
        from: peer("h:1"),
        term: 3,
        prev: LogId { term: 2, index: 6 },
        entries: vec![entry(7, b"ab"), entry(8, b""), entry(9, b"c")],
        committed: 6,
        kind: AppendKind::Entries,
    };
    let message = convert::append_message("g", &peer("h:2"), &append);
    assert_eq!(message.data.as_deref(), Some(b"abc".as_slice()));
    assert_eq!(convert::append_request(message.clone()).unwrap(), Request::Append(append));
    for (what, broken) in [
        ("too long", wire::EntryMeta { data_len: Some(9), ..message.entries[0].clone() }),
        ("negative", wire::EntryMeta { data_len: Some(-1), ..message.entries[0].clone() }),
        ("unknown", wire::EntryMeta { r#type: 9, ..message.entries[0].clone() }),
        ("no term", wire::EntryMeta { term: -1, ..message.entries[0].clone() }),
    ] {
        let mut message = message.clone();
        message.entries[0] = broken;
        assert!(convert::append_request(message).is_err(), "{what}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_heartbeat_overtakes_an_entry_that_is_still_arriving() {
    let (nodes, _) = cluster(1).await;
    let at = nodes[0].group.me().to_string();
    let channel = tonic::transport::Endpoint::from_shared(format!("http://{at}")).unwrap().connect().await.unwrap();
    let heartbeat = wire::AppendEntriesRequest {
        group_id: "g".to_owned(),
        server_id: at.clone(),
        peer_id: at,
        ..Default::default()
    };
    let send = async |messages: futures::stream::BoxStream<'static, wire::AppendEntriesRequest>| {
        let (mut grpc, path) =
            (tonic::client::Grpc::new(channel.clone()), format!("{RAFT}AppendEntriesRequest{METHOD}"));
        let codec = tonic_prost::ProstCodec::<_, wire::AppendEntriesResponse>::default();
        grpc.ready().await.unwrap();
        grpc.client_streaming(tonic::Request::new(messages), path.parse().unwrap(), codec).await
    };
    tokio::select! {
        biased;
        ended = send(Box::pin(futures::stream::pending())) => panic!("the heartbeat has waited: {ended:?}"),
        answer = send(Box::pin(futures::stream::iter([heartbeat]))) => assert_eq!(answer.unwrap().get_ref().error_response, None),
    }
}
