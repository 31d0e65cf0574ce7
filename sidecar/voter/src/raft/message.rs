//! The messages between voters. Postcard is positional, so a message never changes. A new protocol
//! version appends variants, which are sent only to voters that support it (see `hello.rs`).

use openraft::error::{InstallSnapshotError, RaftError};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use openraft::{LogId, Vote};
use palisade_engine::id::StorageId;
use palisade_sidecar_metadata::state::Proposal;
use palisade_sidecar_metadata::state::upgrade::{
    Configuration, Creation, Forwarded, SafeguardCommand, UserCommand,
};
use palisade_sidecar_metadata::status::{Answer, LeaderLoad, VoterRequest};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::addresses::Reached;
use super::history::History;
use super::types::{RaftId, TypeConfig};

/// The first bytes of a connection between voters.
pub(crate) const VOTER_MAGIC: [u8; 8] = *b"PALVOTE1";
/// The version that starts a hello.
pub(crate) const PROTOCOL_VERSION: u16 = 6;

/// The caller's first message, which names both sides.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Hello {
    pub(crate) version: u16,
    pub(crate) from: String,
    pub(crate) to: String,
    pub(crate) greeting: Greeting,
}

/// The identity that each side presents in the handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Greeting {
    pub(crate) id: RaftId,
    /// The voter's data directory.
    pub(crate) storage: StorageId,
    /// The voter's cluster, once it has joined one.
    pub(crate) cluster: Option<Uuid>,
    /// The lineage of the voter's metadata, or 0 if it has none.
    pub(crate) lineage: u64,
    /// The log index of the newest membership that the voter has applied, or 0 if there is none.
    pub(crate) membership: u64,
}

/// The response to a [`Hello`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum HelloAnswer {
    Welcome(Greeting),
    Refused(HelloRefusal),
}

/// The reason why a voter refuses a connection from another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub(crate) enum HelloRefusal {
    #[error("it supports protocol version {supported}")]
    OtherVersion { supported: u16 },
    #[error("it belongs to cluster {cluster}")]
    OtherCluster { cluster: Uuid },
    #[error("it is voter {name:?}")]
    OtherVoter { name: String },
    #[error("{name:?} is not a voter of the cluster")]
    UnknownVoter { name: String },
    #[error(
        "voter {name:?} has another data directory than the one the cluster knows: it was wiped \
         or replaced. Start it on its own disk if that still exists, never on a backup; otherwise \
         replace the voter"
    )]
    OtherStorage { name: String },
    #[error(
        "the cluster was recovered without it and is in lineage {lineage}: this directory is \
         permanently refused; add the voter again on an empty one"
    )]
    OlderLineage { lineage: u64 },
    /// The voter that was called has halted.
    #[error("it has permanently stopped voting: {reason}")]
    Halted { reason: String },
    #[error(
        "another process runs as voter {name:?} on a copy of this directory; stop one of the two"
    )]
    Duplicate { name: String },
    /// The caller has no valid certificate, or its release is too old.
    #[error("{reason}")]
    Unauthenticated { reason: String },
}

/// A request between voters. Each gets one [`Response`], in order.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    Append(AppendEntriesRequest<TypeConfig>),
    Vote(VoteRequest<RaftId>),
    Snapshot(InstallSnapshotRequest<TypeConfig>),
    Propose {
        proposal: Proposal,
        deadline_ms: u64,
    },
    /// Asks only whether the voter runs, before a recovery.
    Ping(PeerReport),
    /// Asks the leader to change the voters.
    ChangeVoters {
        request: VoterRequest,
        deadline_ms: u64,
    },
    /// The leader has deliberately stopped its heartbeats, and asks this voter to start an
    /// election.
    TakeOver,
    /// Starts a drill: behave for this long as if the majority were lost.
    Drill {
        for_ms: u64,
    },
    /// Asks which leader the voter currently follows.
    Follows,
    /// A pre-vote: asks whether the voter would vote for a candidate with this last log id.
    WouldVote {
        last_log: Option<LogId<RaftId>>,
    },
    /// The regular exchange between two members.
    Inquire(PeerReport),
    /// A form of [`Request::Propose`].
    Create {
        creation: Creation,
        deadline_ms: u64,
    },
    /// A form of [`Request::Propose`].
    ChangeUser {
        command: UserCommand,
        deadline_ms: u64,
    },
    /// A form of [`Request::Propose`].
    Configure {
        configuration: Configuration,
        deadline_ms: u64,
    },
    /// The leader compares itself with a follower.
    Probe {
        padding: String,
    },
    /// A form of [`Request::Propose`].
    Safeguard {
        command: SafeguardCommand,
        deadline_ms: u64,
    },
}

impl Request {
    /// Forwards a proposal to the leader.
    pub(crate) fn propose(proposal: &Proposal, deadline_ms: u64) -> Request {
        match Forwarded::from(proposal) {
            Forwarded::Plain(proposal) => Request::Propose { proposal, deadline_ms },
            Forwarded::Creation(creation) => Request::Create { creation, deadline_ms },
            Forwarded::User(command) => Request::ChangeUser { command, deadline_ms },
            Forwarded::Configuration(configuration) => {
                Request::Configure { configuration, deadline_ms }
            }
            Forwarded::Safeguard(command) => Request::Safeguard { command, deadline_ms },
        }
    }
}

/// The response to a [`Request`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Response {
    Append(Result<AppendEntriesResponse<RaftId>, RaftError<RaftId>>),
    Vote(Result<VoteResponse<RaftId>, RaftError<RaftId>>),
    Snapshot(Result<InstallSnapshotResponse<RaftId>, RaftError<RaftId, InstallSnapshotError>>),
    Propose(ProposeAnswer),
    Ping(PeerReport),
    /// The response to [`Request::TakeOver`] and [`Request::Drill`].
    Understood,
    /// The voter's current vote, or `None` if its Raft core has stopped.
    Follows(Option<Vote<RaftId>>),
    WouldVote(bool),
    Inquire(PeerReport, Box<PingDetails>),
    /// The number of nodes that report to this voter, and the padding of the request.
    Probe {
        nodes: usize,
        padding: String,
    },
}

/// The caller-specific part of the response to a ping.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PingDetails {
    /// The responder's recently applied entries.
    pub(crate) history: History,
    /// From the leader: an index that the caller has acknowledged but no longer has.
    pub(crate) lost_index: Option<u64>,
    /// The address at which the responder reaches the caller.
    pub(crate) reaches_you: Option<Reached>,
}

/// The response to a forwarded proposal.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum ProposeAnswer {
    /// The leader's answer.
    Answered(Answer),
    /// The voter is not the leader, and proposed nothing.
    NotLeading,
}

/// The status that a voter sends with each ping and each response to one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PeerReport {
    pub(crate) applied_index: u64,
    /// Whether the voter is the leader and a majority has acknowledged it recently.
    pub(crate) leads: bool,
    /// From the leader: the milliseconds since a change last committed.
    pub(crate) last_admitted_age_ms: Option<u64>,
    pub(crate) admin_address: String,
    /// From the leader: the load of the metadata role and of the data path.
    pub(crate) load: Option<LeaderLoad>,
    /// Information about the voter's host.
    pub(crate) facts: HostInfo,
    /// The remaining time of a running drill.
    pub(crate) drill_ms_left: Option<u64>,
}

/// Information about a voter's process and host, for `doctor` and `recover`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HostInfo {
    /// The program's version.
    pub(crate) version: String,
    /// The value of `--failure-domain`, which may be empty.
    pub(crate) failure_domain: String,
    /// The voter's wall clock when it sent this, in milliseconds since the Unix epoch.
    pub(crate) clock_ms: u64,
    /// The type of the file system that holds the voter's directory.
    pub(crate) file_system: String,
    /// The average time of a synced log write, in microseconds.
    pub(crate) sync_us: u64,
    /// The duration of the leases that the voter grants as leader, in milliseconds.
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
        let account = Box::new(PingDetails {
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
