//! Golden bytes of the released layouts: every message and every stored value keeps its bytes and
//! its meaning.
//!
//! A line of a `.txt` file holds a type, its bytes in hexadecimal and its value as JSON. Together
//! the lines reach every enum variant of each release. Add lines for new messages; never change the
//! bytes of a line.

use std::path::Path;

use futures_util::FutureExt as _;
use openraft::{Entry, EntryPayload, LogId, Vote};
use palisade_sidecar_metadata::state::{self, ReplicaFault, View};
use palisade_sidecar_metadata::wire::session::health;
use palisade_sidecar_metadata::wire::{
    self, consumers, data, directory, discovery, encoded, hello, pre_vote, probe, reads, routes,
    session, transactions, users,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::raft::stored::{self, Stored};
use crate::raft::{self, RaftId, TypeConfig};

fn golden(name: &str) -> Vec<u8> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/golden").join(name);
    std::fs::read(path).unwrap_or_else(|error| panic!("golden file {name}: {error}"))
}

/// One line of a `.txt` file.
#[derive(Debug)]
struct Sample {
    kind: String,
    bytes: Vec<u8>,
    json: String,
}

impl Sample {
    fn all_of(name: &str) -> Vec<Sample> {
        let text = String::from_utf8(golden(name)).unwrap();
        let samples: Vec<Sample> = text.lines().map(Sample::parse).collect();
        assert!(!samples.is_empty(), "{name} is empty");
        samples
    }

    fn parse(line: &str) -> Sample {
        let (kind, rest) = line.split_once(' ').unwrap();
        let (hex, json) = rest.split_once(' ').unwrap();
        let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
        let bytes = (0..hex.len()).step_by(2).map(byte).collect();
        Sample { kind: kind.to_owned(), bytes, json: json.to_owned() }
    }

    /// Checks that the decoded value is the recorded one, and returns it.
    fn expect<T: Serialize>(&self, decoded: Result<T, impl std::fmt::Display>) -> T {
        let value = decoded.unwrap_or_else(|error| panic!("{} {}: {error}", self.kind, self.json));
        assert_eq!(serde_json::to_string(&value).unwrap(), self.json, "{}", self.kind);
        value
    }

    fn check_session<T: Serialize + DeserializeOwned>(&self, version: u8) {
        let value: T = self.expect(wire::decode_as(version, &self.bytes));
        assert_eq!(wire::encode_as(version, &value), self.bytes, "{}", self.json);
    }

    fn check_data<T: Serialize + DeserializeOwned>(&self, version: u8) {
        let split = data::split_as::<T>(version, self.bytes.clone().into());
        let (number, value) = self.expect(split.map(|(number, value, _payload)| (number, value)));
        assert_eq!(data::head_as(version, number, &value), self.bytes, "{}", self.json);
    }

    fn check_voter<T: Serialize + DeserializeOwned + Sync>(&self) {
        let mut received = self.bytes.as_slice();
        let mut sent = Vec::new();
        let read = raft::read_frame(&mut received, raft::FRAME_BYTES_MAX).now_or_never();
        let value: T = self.expect(read.unwrap());
        raft::write_frame(&mut sent, &value).now_or_never().unwrap().unwrap();
        assert_eq!(sent, self.bytes, "{}", self.json);
    }

    /// A later build may write a newer layout, so only reading is checked.
    fn check_stored<T: Stored>(&self) {
        self.expect(stored::decode::<T>(&self.bytes));
    }
}

#[test]
fn messages_of_nodes_and_clients_keep_the_bytes_of_wire_versions_9_to_17() {
    let files = ["wire9.txt", "wire13.txt", "wire15.txt", "wire17.txt"];
    for sample in files.into_iter().flat_map(Sample::all_of) {
        match sample.kind.as_str() {
            "Hello" => sample.check_session::<hello::Hello>(wire::WIRE_VERSION),
            "HelloAnswer" => sample.check_session::<hello::HelloAnswer>(wire::WIRE_VERSION),
            "FromNode" => sample.check_session::<session::FromNode>(wire::WIRE_VERSION),
            "FromVoter" => sample.check_session::<session::FromVoter>(wire::WIRE_VERSION),
            "Renewal" => sample.check_session::<session::Renewal>(wire::WIRE_VERSION),
            "RenewalAnswer" => sample.check_session::<session::RenewalAnswer>(wire::WIRE_VERSION),
            "Lookup" => sample.check_session::<session::Lookup>(wire::WIRE_VERSION),
            "LookupAnswer" => sample.check_session::<session::LookupAnswer>(wire::WIRE_VERSION),
            "Request" => sample.check_data::<data::Request>(wire::WIRE_VERSION),
            "Response" => sample.check_data::<data::Response>(wire::WIRE_VERSION),
            "DirectoryRequest" => sample.check_session::<directory::DirectoryRequest>(10),
            "DirectoryAnswer" => sample.check_session::<directory::DirectoryAnswer>(10),
            "PeerRequest" => sample.check_session::<directory::PeerRequest>(10),
            "PeerAnswer" => sample.check_session::<directory::PeerAnswer>(10),
            "FromClient" => sample.check_session::<discovery::FromClient>(10),
            "ToClient" => sample.check_session::<discovery::ToClient>(10),
            "LookupV10" => sample.check_session::<health::LookupV10>(10),
            "LookupAnswerV10" => sample.check_session::<health::LookupAnswerV10>(10),
            "RequestV11" => sample.check_data::<encoded::RequestV11>(11),
            "ResponseV11" => sample.check_data::<encoded::ResponseV11>(11),
            "LookupV11" => sample.check_session::<routes::LookupV11>(11),
            "LabelAnswer" => sample.check_session::<routes::LabelAnswer>(11),
            "RouteUpdate" => sample.check_session::<Vec<routes::RouteUpdate>>(11),
            "ConsumerRequest" => sample.check_data::<consumers::ConsumerRequest>(12),
            "ConsumerResponse" => sample.check_data::<consumers::ConsumerResponse>(12),
            "LookupV12" => sample.check_session::<consumers::LookupV12>(12),
            "LookupAnswerV12" => sample.check_session::<consumers::LookupAnswerV12>(12),
            "Login" => sample.check_session::<users::Login>(13),
            "LookupV13" => sample.check_session::<users::LookupV13>(13),
            "UserTable" => sample.check_session::<Option<users::UserTable>>(13),
            "RequestV14" => sample.check_data::<reads::RequestV14>(14),
            "ResponseV14" => sample.check_data::<reads::ResponseV14>(14),
            "Probe" => sample.check_session::<probe::Probe>(15),
            "ProbeAnswer" => sample.check_session::<probe::ProbeAnswer>(15),
            "PreVote" => sample.check_session::<pre_vote::PreVote>(16),
            "PreVoteQuestions" => sample.check_session::<Vec<session::PartitionKey>>(16),
            "ClientPorts" => sample.check_session::<probe::ClientPorts>(16),
            "Reached" => sample.check_session::<probe::Reached>(17),
            "RequestV17" => sample.check_data::<transactions::RequestV17>(17),
            "ResponseV17" => sample.check_data::<transactions::ResponseV17>(17),
            "LookupV17" => sample.check_session::<transactions::LookupV17>(17),
            "LookupAnswerV17" => sample.check_session::<transactions::LookupAnswerV17>(17),
            other => panic!("no message is called {other}"),
        }
    }
}

#[test]
fn messages_between_voters_keep_the_bytes_of_protocols_6_and_7() {
    let files = ["voters6.txt", "voters7.txt", "voters7-layout10.txt"];
    for sample in files.into_iter().flat_map(Sample::all_of) {
        match sample.kind.as_str() {
            "Hello" => sample.check_voter::<raft::Hello>(),
            "Introduction" => sample.check_voter::<raft::Introduction>(),
            "HelloAnswer" => sample.check_voter::<raft::HelloAnswer>(),
            "Request" => sample.check_voter::<raft::Request>(),
            "Response" => sample.check_voter::<raft::Response>(),
            other => panic!("no message is called {other}"),
        }
    }
}

#[test]
fn log_entries_of_layouts_3_to_10_keep_their_meaning() {
    for sample in ["state6.txt", "state8.txt", "state10.txt"].into_iter().flat_map(Sample::all_of) {
        sample.check_stored::<Entry<TypeConfig>>();
    }
}

/// The content of a view, through its public methods.
fn content_of(view: &View) -> impl Serialize + use<> {
    (
        (view.index, view.lineage, view.cluster),
        view.nodes().cloned().collect::<Vec<_>>(),
        view.streams().cloned().collect::<Vec<_>>(),
        view.config().map(|(key, entry)| (key.to_owned(), entry.clone())).collect::<Vec<_>>(),
        view.recoveries().cloned().collect::<Vec<_>>(),
        view.failed_copies().collect::<Vec<_>>(),
    )
}

#[test]
fn stored_values_of_version_2_keep_their_meaning() {
    for sample in Sample::all_of("state2.txt") {
        match sample.kind.as_str() {
            "Entry" => sample.check_stored::<Entry<TypeConfig>>(),
            "Vote" => sample.check_stored::<Vote<RaftId>>(),
            "LogId" => sample.check_stored::<Option<LogId<RaftId>>>(),
            "Operation" => {
                drop(sample.expect(postcard::from_bytes::<state::Operation>(&sample.bytes)))
            }
            "Stream" => drop(sample.expect(postcard::from_bytes::<state::Stream>(&sample.bytes))),
            "View" => {
                drop(sample.expect(View::decode(&sample.bytes).map(|view| content_of(&view))))
            }
            other => panic!("no stored value is called {other}"),
        }
    }
}

// One voter starts from the later snapshot and another applies the log again: they must agree. The
// log has every command, and the earlier snapshot is that of a recovered cluster.
#[test]
fn a_log_of_version_2_leads_from_one_snapshot_to_the_next() {
    let (_, mut view) = raft::decode_snapshot(&golden("state2-before.snapshot")).unwrap();
    let (meta, expected) = raft::decode_snapshot(&golden("state2-after.snapshot")).unwrap();
    let log = golden("state2.log");

    let mut rest = log.as_slice();
    let mut last = None;
    while let Some((length, entries)) = rest.split_first_chunk() {
        let (entry, behind) = entries.split_at(u32::from_le_bytes(*length) as usize);
        let entry: Entry<TypeConfig> = stored::decode(entry).unwrap();
        let EntryPayload::Normal(change) = &entry.payload else { panic!("{entry:?}") };
        view.apply_any(entry.log_id.index, &change.proposals);
        (rest, last) = (behind, Some(entry.log_id));
    }

    assert_eq!(view, expected);
    assert_eq!(meta.last_log_id, last);
    assert_eq!(meta.last_membership.membership().get_node(&1).unwrap().name, "v1");
    assert_eq!((view.lineage, view.recoveries().count(), view.nodes().count()), (2, 1, 4));
    let faults: Vec<_> = view.failed_copies().map(|(_, _, fault)| fault).collect();
    assert_eq!(faults, [ReplicaFault::DiskFull]);
    assert_eq!(View::decode(&view.encode()).unwrap(), expected);
}
