//! What voters say to each other. Postcard is positional, so a message never changes: a new
//! protocol version appends variants, and they are sent only to a voter that speaks it (see
//! `hello.rs`).

use openraft::error::{InstallSnapshotError, RaftError};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use openraft::{LogId, Vote};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::addresses::Reached;
use super::history::History;
use super::types::{RaftId, TypeConfig};
use crate::role::{Answer, LeaderLoad, VoterRequest};
use crate::state::{Proposal, StorageId};

/// The first bytes of a connection between voters.
pub(crate) const VOTER_MAGIC: [u8; 8] = *b"PALVOTE1";
/// The oldest version that this build speaks, and the one that its hello begins with.
pub(crate) const PROTOCOL_VERSION: u16 = 6;

/// Who calls, and whom.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Hello {
    pub(crate) version: u16,
    pub(crate) from: String,
    pub(crate) to: String,
    pub(crate) greeting: Greeting,
}

/// What each side says of itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Greeting {
    pub(crate) id: RaftId,
    /// Its directory.
    pub(crate) storage: StorageId,
    /// Its cluster, once it is in one.
    pub(crate) cluster: Option<Uuid>,
    /// The lineage of its metadata; 0 before it has any.
    pub(crate) lineage: u64,
    /// The entry that holds the newest membership it has applied; 0 before it has any.
    pub(crate) membership: u64,
}

/// The answer to a [`Hello`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum HelloAnswer {
    Welcome(Greeting),
    Refused(HelloRefusal),
}

/// Why a voter does not talk to another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub(crate) enum HelloRefusal {
    #[error("protocol version {supported} is spoken there")]
    OtherVersion { supported: u16 },
    #[error("it belongs to cluster {cluster}")]
    OtherCluster { cluster: Uuid },
    #[error("it is voter {name:?}")]
    OtherVoter { name: String },
    #[error("{name:?} is no voter of the cluster")]
    UnknownVoter { name: String },
    #[error(
        "voter {name:?} has another data directory than the one the cluster knows: it was wiped \
         or replaced. Start it on its own disk if that still exists, never on a backup; otherwise \
         replace the voter"
    )]
    OtherStorage { name: String },
    #[error(
        "the cluster was recovered without it and is in lineage {lineage}: this directory is refused for good; add the \
         voter again on an empty one"
    )]
    OlderLineage { lineage: u64 },
    /// Since version 7. The voter that was called has halted.
    #[error("it has stopped voting for good: {reason}")]
    Halted { reason: String },
    /// Since version 7.
    #[error(
        "another process runs as voter {name:?} on a copy of this directory; stop one of the two"
    )]
    Duplicate { name: String },
}

/// One question on a connection; each gets one [`Response`], in order.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    Append(AppendEntriesRequest<TypeConfig>),
    Vote(VoteRequest<RaftId>),
    Snapshot(InstallSnapshotRequest<TypeConfig>),
    Propose {
        proposal: Proposal,
        deadline_ms: u64,
    },
    Ping(PeerReport),
    /// Asks the leader to change the voters.
    ChangeVoters {
        request: VoterRequest,
        deadline_ms: u64,
    },
    /// The leader has fallen silent on purpose: stand for election.
    TakeOver,
    /// Behave for so long as if the majority were lost.
    Drill {
        for_ms: u64,
    },
    /// Asks whom this voter follows now.
    Follows,
    /// Asks whether it would vote now for a voter whose log ends there.
    WouldVote {
        last_log: Option<LogId<RaftId>>,
    },
    /// Since version 7, in place of [`Request::Ping`].
    Inquire(PeerReport),
}

/// One answer.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Response {
    Append(Result<AppendEntriesResponse<RaftId>, RaftError<RaftId>>),
    Vote(Result<VoteResponse<RaftId>, RaftError<RaftId>>),
    Snapshot(Result<InstallSnapshotResponse<RaftId>, RaftError<RaftId, InstallSnapshotError>>),
    Propose(ProposeAnswer),
    Ping(PeerReport),
    /// Said to [`Request::TakeOver`] and [`Request::Drill`].
    Understood,
    /// The vote it holds; `None` once its Raft core has stopped.
    Follows(Option<Vote<RaftId>>),
    WouldVote(bool),
    Inquire(PeerReport, Box<Account>),
}

/// What a voter tells one other voter with the answer to its ping.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Account {
    /// What it has applied lately.
    pub(crate) history: History,
    /// As the leader: an index that the asking voter has acknowledged and no longer has.
    pub(crate) lost_index: Option<u64>,
    /// Where it reaches the asking voter.
    pub(crate) reaches_you: Option<Reached>,
}

/// The answer to a forwarded proposal.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum ProposeAnswer {
    /// The leader's answer.
    Answered(Answer),
    /// Not leading; nothing was proposed.
    NotLeading,
}

/// What a voter tells with each ping and its answer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PeerReport {
    pub(crate) applied_index: u64,
    /// Whether it leads and a majority acknowledged it lately.
    pub(crate) leads: bool,
    /// As the leader: milliseconds since a change was last admitted.
    pub(crate) last_admitted_age_ms: Option<u64>,
    pub(crate) admin_address: String,
    /// As the leader: the load of both jobs.
    pub(crate) load: Option<LeaderLoad>,
    /// What is known of its machine.
    pub(crate) facts: VoterFacts,
    /// It is in a drill, for so long.
    pub(crate) drill_ms_left: Option<u64>,
}

/// What a voter knows of its process and machine, for `doctor` and `recover`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct VoterFacts {
    /// The program's version.
    pub(crate) version: String,
    /// `--failure-domain`; may be empty.
    pub(crate) failure_domain: String,
    /// Its wall clock when it said this, in milliseconds since 1970.
    pub(crate) clock_ms: u64,
    /// The kind of file system its directory is on.
    pub(crate) file_system: String,
    /// How long a synced write of its log takes on average, in microseconds.
    pub(crate) sync_us: u64,
    /// How long the leases last that it grants as the leader, in milliseconds.
    pub(crate) lease_ms: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bytes(value: &impl Serialize) -> Vec<u8> {
        postcard::to_stdvec(value).unwrap()
    }

    #[test]
    fn the_messages_of_version_7_keep_their_bytes() {
        let report = PeerReport::default();
        let account = Box::new(Account {
            history: History::of(&[3, 3], &[(2, 9)]),
            lost_index: Some(5),
            reaches_you: Some(Reached { address: "a".into(), recorded: "b".into() }),
        });
        let of_account = [1, 3, 1, 1, 2, 1, 2, 9, 1, 5, 1, 1, b'a', 1, b'b'];

        assert_eq!(bytes(&HelloRefusal::Halted { reason: "r".into() }), [6, 1, b'r']);
        assert_eq!(bytes(&HelloRefusal::Duplicate { name: "v".into() }), [7, 1, b'v']);
        assert_eq!(bytes(&Request::Inquire(report.clone())), [vec![10], bytes(&report)].concat());
        let expected = [&[8], &bytes(&report)[..], &of_account].concat();
        assert_eq!(bytes(&Response::Inquire(report, account)), expected);
    }
}
