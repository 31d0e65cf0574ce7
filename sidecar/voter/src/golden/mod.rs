//! Golden bytes of the released layouts: every message and every stored value keeps its bytes and
//! its meaning.
//!
//! A line of a `.txt` file holds a type, its bytes in hexadecimal and its value as JSON. Together
//! the lines reach every enum variant of each release. Add lines for new messages; never change the
//! bytes of a line.

use std::collections::BTreeSet;
use std::path::Path;

use futures_util::FutureExt as _;
use openraft::{Entry, EntryPayload, LogId, Vote};
use palisade_sidecar_metadata::state::{self, ReplicaFault, View};
use palisade_sidecar_metadata::wire::{
    self, Message, WireError, data, directory, hello, lookup, pre_vote, probe, routes, session,
    users,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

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

    fn check_session<M: Message + Serialize>(&self) {
        let decoded = wire::decode::<M>(&self.bytes);
        self.check_message(decoded.map(|message| (wire::encode(&message), message)));
    }

    fn check_data<M: Message + Serialize>(&self) {
        let split = data::split::<M>(self.bytes.clone().into());
        self.check_message(
            split.map(|(number, message, _)| {
                (data::head(number, &message).into(), (number, message))
            }),
        );
    }

    /// Checks that a message has the recorded bytes and facts, unless only older releases send it.
    fn check_message(&self, decoded: Result<(Vec<u8>, impl Serialize), WireError>) {
        let Sample { kind, bytes, json } = self;
        let is_retired = RETIRED.iter().any(|(of, variant)| of == kind && json.contains(variant));
        // Only an append has ever filled in `encoding`, and only the answer to a read `formats`.
        let is_impossible = match kind.as_str() {
            "RequestV11" => json.contains(r#"{"Owners""#) && !json.contains(r#""encoding":0"#),
            "ResponseV11" => json.contains(r#""formats":[{"#) && !json.contains(r#"{"Read""#),
            _ => false,
        };
        if is_retired || is_impossible {
            let is_refused = matches!(decoded, Err(WireError::UnknownMessage { .. }));
            return assert!(is_refused, "{kind} {json}");
        }
        let (encoded, message) = decoded.unwrap_or_else(|error| panic!("{kind} {json}: {error}"));
        assert_eq!(encoded, *bytes, "{kind} {json}");
        let found = facts(&serde_json::to_string(&message).unwrap());
        let is_renamed =
            |fact: &str| RENAMED.iter().any(|&(old, new)| old == fact && found.contains(new));
        let is_lost = |fact: &&String| {
            !found.contains(*fact) && !is_renamed(fact) && !DROPPED.contains(&fact.as_str())
        };
        // The bytes hold a policy as a number. Only this JSON spells it, and now as the API does.
        let spelled = json
            .replace(r#""FailClosed""#, r#""fail-closed""#)
            .replace(r#""ServeSettled""#, r#""serve-settled""#)
            .replace(r#""SelfElect""#, r#""self-elect""#);
        let recorded = facts(&spelled);
        let lost: Vec<_> = recorded.iter().filter(is_lost).collect();
        assert!(lost.is_empty(), "{kind} {json} has lost {lost:?}");
    }

    fn check_voter<T: Serialize + DeserializeOwned + Sync>(&self) {
        let mut received = self.bytes.as_slice();
        let mut sent = Vec::new();
        let read = raft::read_frame(&mut received, raft::FRAME_BYTES_MAX).now_or_never();
        let value: T = self.expect(read.unwrap());
        raft::write_frame(&mut sent, &value).now_or_never().unwrap().unwrap();
        assert_eq!(sent, self.bytes, "{}", self.json);
    }

    /// A leader sends a log entry on in the bytes that it has read.
    fn check_stored<T: Serialize + DeserializeOwned>(&self) {
        let value = self.expect(state::decode::<T>(&self.bytes));
        assert_eq!(state::encode(&value), self.bytes, "{}", self.json);
    }
}

/// The messages that no process of release 0.4.0 sends to another: a type, and a part of its JSON.
const RETIRED: [(&str, &str); 20] = [
    ("Request", r#"{"Append""#),
    ("Request", r#"{"Read""#),
    ("Request", r#"{"Watermarks""#),
    ("Request", r#"{"Owners""#),
    ("Response", r#"{"Appended""#),
    ("Response", r#"{"Read""#),
    ("Response", r#"{"Watermarks""#),
    ("Response", r#"{"Owners""#),
    ("RequestV11", r#"{"Hello""#),
    ("RequestV11", r#"{"Read""#),
    ("RequestV11", r#"{"Watermarks""#),
    ("ResponseV11", r#"{"Hello""#),
    ("ResponseV11", r#"{"Watermarks""#),
    ("FromNode", r#"{"Register""#),
    ("FromVoter", r#"{"Registered""#),
    ("FromVoter", r#"{"Push""#),
    ("FromVoter", r#"{"Promise""#),
    ("DirectoryRequest", r#"{"Register""#),
    ("DirectoryRequest", r#"{"RegisterOnHost""#),
    ("LookupV11", r#""WatchRoutes""#),
];

/// The recorded names of variants, each with today's.
const RENAMED: [(&str, &str); 13] = [
    ("Admitted", "Registered"),
    ("Created", "GroupsCreated"),
    ("Failed", "Rejected"),
    ("PromiseRanges", "Promise"),
    ("PushRanges", "Push"),
    ("Refused", "CoordinatorsRefused"),
    ("Refused", "GroupsRefused"),
    ("RegisterWithVersion", "Register"),
    ("Unknown", "ConsumersUnknown"),
    ("Unknown", "Unconfirmed"),
    ("WatchRoutesAndReplicas", "WatchRoutes"),
    ("WithOrigin", "ConsumerWithOrigin"),
    ("Yes", "Confirmed"),
];

/// A wrapper and its unused field, which have no counterpart in today's types.
const DROPPED: [&str; 3] = ["Data", "encoding=0", "0"];

/// Returns the names of the variants in a message, and each plain value, also with its field's name.
fn facts(json: &str) -> BTreeSet<String> {
    fn add(facts: &mut BTreeSet<String>, name: &str, value: &Value) {
        match value {
            Value::Array(items) => items.iter().for_each(|item| add(facts, name, item)),
            Value::Object(fields) => fields.iter().for_each(|(name, field)| {
                facts.extend(name.starts_with(char::is_uppercase).then(|| name.clone()));
                add(facts, name, field);
            }),
            _ => {
                facts.insert(value.to_string().trim_matches('"').to_owned());
                facts.extend(
                    name.starts_with(char::is_lowercase).then(|| format!("{name}={value}")),
                );
            }
        }
    }
    let mut facts = BTreeSet::new();
    add(&mut facts, "", &serde_json::from_str(json).unwrap());
    facts
}

/// A line names the type that its release had for the message.
#[test]
fn messages_of_nodes_and_clients_keep_the_bytes_of_release_0_4_0() {
    let files = ["wire9.txt", "wire13.txt", "wire15.txt", "wire17.txt"];
    for sample in files.into_iter().flat_map(Sample::all_of) {
        match sample.kind.split("V1").next().unwrap() {
            "Hello" => sample.check_session::<hello::Hello>(),
            "HelloAnswer" => sample.check_session::<hello::HelloAnswer>(),
            "FromNode" | "DirectoryRequest" => sample.check_session::<session::FromNode>(),
            "FromVoter" | "DirectoryAnswer" => sample.check_session::<session::FromVoter>(),
            "Renewal" => sample.check_session::<session::Renewal>(),
            "RenewalAnswer" => sample.check_session::<session::RenewalAnswer>(),
            "Lookup" => sample.check_session::<lookup::Lookup>(),
            "LookupAnswer" | "LabelAnswer" => sample.check_session::<lookup::LookupAnswer>(),
            "Request" | "ConsumerRequest" | "FromClient" => sample.check_data::<data::Request>(),
            "Response" | "ConsumerResponse" | "ToClient" => sample.check_data::<data::Response>(),
            "PeerRequest" => sample.check_session::<directory::PeerRequest>(),
            "PeerAnswer" => sample.check_session::<directory::PeerAnswer>(),
            "RouteUpdate" => sample.check_session::<routes::RouteUpdates>(),
            "Login" => sample.check_session::<users::Login>(),
            "UserTable" => sample.check_session::<users::UserUpdate>(),
            "Probe" => sample.check_session::<probe::Probe>(),
            "ProbeAnswer" => sample.check_session::<probe::ProbeAnswer>(),
            "PreVote" => sample.check_session::<pre_vote::PreVote>(),
            "PreVoteQuestions" => sample.check_session::<pre_vote::Questions>(),
            "ClientPorts" => sample.check_session::<probe::ClientPorts>(),
            "Reached" => sample.check_session::<probe::Reached>(),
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
        let entry: Entry<TypeConfig> = state::decode(entry).unwrap();
        let EntryPayload::Normal(change) = &entry.payload else { panic!("{entry:?}") };
        view.apply(entry.log_id.index, &change.proposals);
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
