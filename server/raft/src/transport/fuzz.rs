//! Sends any sequence of calls of the raft port to a member of a group of three.

use bytes::{Buf as _, Bytes};
use prost::Message as _;
use tandem_grpc_wire::frame;

use super::{convert, wire};
use crate::core::memory::MemoryStore;
use crate::core::message::{CallId, Input, Output, RaftError, Request, Response};
use crate::core::options::Options;
use crate::core::store::Store as _;
use crate::core::{Configuration, Member, PeerId};

const VOTERS: [&str; 3] = ["10.0.0.1:7848", "10.0.0.2:7848", "10.0.0.3:7848"];

/// Reads the bytes as calls: a letter for the method, two bytes for the length, and the message.
pub(crate) fn run(bytes: &[u8]) {
    let store = MemoryStore::default();
    let start = |now_ms| {
        let voters = Configuration::of(VOTERS.iter().filter_map(|peer| PeerId::parse(peer)));
        let me = voters.peers.first().cloned()?;
        Some(Member::load(me, Options::default(), voters, 1, now_ms, &store))
    };
    let Some(Ok(mut member)) = start(0) else { panic!("a member without a log must start") };
    let mut calls = Bytes::copy_from_slice(bytes);
    let (mut now_ms, mut last_call) = (0, 0);
    while calls.remaining() > 3 {
        let (method, length) = (calls.get_u8(), usize::from(calls.get_u16()));
        let message = calls.split_to(length.min(calls.len()));
        let Some(input) = input(method, message, last_call) else { continue };
        now_ms += 100;
        let mut outputs = member.step(now_ms, input, &store);
        while !outputs.is_empty() {
            match outputs.remove(0) {
                Output::Persist(ticket, changes) => {
                    assert!(store.write(&changes).is_ok());
                    outputs.extend(member.step(now_ms, Input::Persisted(ticket), &store));
                }
                Output::Call { id, .. } => last_call = id,
                Output::Fatal(why) => panic!("a call stopped the member: {why}"),
                _ => {}
            }
        }
    }
    // The data that was stored because of these calls must not prevent a restart.
    assert!(matches!(start(now_ms), Some(Ok(_))));
}

/// Converts a message to an input of the member. Answers belong to its last call.
fn input(method: u8, message: Bytes, last_call: CallId) -> Option<Input> {
    let asked = |request: Result<Request, RaftError>| Some(Input::Request(1, request.ok()?));
    let answered = |answer: Response| Some(Input::Answer(last_call, Ok(answer)));
    match method {
        b'v' => asked(convert::vote_request(&wire::RequestVoteRequest::decode(message).ok()?)),
        b'a' => asked(convert::append_request(wire::AppendEntriesRequest::decode(message).ok()?)),
        b'i' => asked(convert::install_request(wire::InstallSnapshotRequest::decode(message).ok()?)),
        b't' => asked(convert::timeout_now_request(&wire::TimeoutNowRequest::decode(message).ok()?)),
        b'r' => asked(convert::read_index_request(&wire::ReadIndexRequest::decode(message).ok()?)),
        b'V' => answered(convert::vote_answer(wire::RequestVoteResponse::decode(message).ok()?)),
        b'A' => answered(convert::append_answer(wire::AppendEntriesResponse::decode(message).ok()?)),
        b'R' => answered(convert::read_index_answer(wire::ReadIndexResponse::decode(message).ok()?)),
        b'.' => Some(Input::Tick),
        _ => {
            let _ = frame::message(&message, crate::transport::MESSAGE_BYTES_MAX);
            let _ = wire::GetFileRequest::decode(message.clone());
            let _ = wire::ChangePeersRequest::decode(message);
            None
        }
    }
}

/// A vote, entries, a heartbeat and a snapshot of the second voter.
pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let [me, leader, _] = VOTERS.map(str::to_owned);
    let group = || "g".to_owned();
    let vote = |pre_vote| wire::RequestVoteRequest {
        group_id: group(),
        server_id: leader.clone(),
        peer_id: me.clone(),
        term: 1,
        last_log_term: 0,
        last_log_index: 0,
        pre_vote,
    };
    let entry = |r#type, data_len| wire::EntryMeta { term: 1, r#type, data_len, ..wire::EntryMeta::default() };
    let append = |prev: i64, entries: Vec<wire::EntryMeta>, data: Option<&'static [u8]>| wire::AppendEntriesRequest {
        group_id: group(),
        server_id: leader.clone(),
        peer_id: me.clone(),
        term: 1,
        prev_log_term: prev.signum(),
        prev_log_index: prev,
        entries,
        committed_index: prev,
        data: data.map(Bytes::from_static),
    };
    let install = wire::InstallSnapshotRequest {
        group_id: group(),
        server_id: leader.clone(),
        peer_id: me.clone(),
        term: 2,
        meta: wire::SnapshotMeta {
            last_included_index: 9,
            last_included_term: 1,
            peers: VOTERS.map(str::to_owned).to_vec(),
            ..wire::SnapshotMeta::default()
        },
        uri: "remote://10.0.0.2:7848/1".to_owned(),
    };
    let configuration =
        wire::EntryMeta { peers: VOTERS.map(str::to_owned).to_vec(), ..entry(wire::CONFIGURATION, None) };
    let calls: [(u8, Vec<u8>); 7] = [
        (b'v', vote(true).encode_to_vec()),
        (b'v', vote(false).encode_to_vec()),
        (b'a', append(0, vec![configuration, entry(wire::DATA, Some(2))], Some(b"{}")).encode_to_vec()),
        (b'a', append(2, vec![], None).encode_to_vec()),
        (b'a', append(2, vec![entry(wire::NO_OP, None)], Some(b"")).encode_to_vec()),
        (b'i', install.encode_to_vec()),
        (b'.', Vec::new()),
    ];
    let framed = |(method, message): &(u8, Vec<u8>)| {
        let length = u16::try_from(message.len()).unwrap_or(u16::MAX);
        [&[*method][..], &length.to_be_bytes(), message].concat()
    };
    let mut seeds: Vec<Vec<u8>> = calls.iter().map(framed).collect();
    seeds.push(seeds.concat());
    // No messages until the member starts an election.
    seeds.push(framed(&(b'.', Vec::new())).repeat(100));
    seeds
}
