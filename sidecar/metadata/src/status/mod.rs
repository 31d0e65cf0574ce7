//! Value types that voters, nodes and the admin API exchange: status reports, answers to
//! proposals and requests to change the voters.
//!
//! This module does no I/O and sits below `raft`, `wire`, `admin` and `agent`, so that they can
//! share these types without importing each other.

mod answer;
mod consumers;
mod finding;
mod impact;
mod load;
pub mod node;
mod outlook;
mod quorum;
mod replicas;
mod voter_change;

pub use answer::{Answer, Confirmed, NotLeading, VoterHint};
pub use consumers::{Consumers, GroupSummary, QueueSummary};
pub use finding::{Finding, Severity};
pub use impact::{MajorityView, PolicyShape, describe_impact, partitions_of};
pub use load::{DataLoad, Job, LeaderLoad, Load, MetadataLoad, NodeLoad, STRAIN_PERCENT, percent};
pub use outlook::{Fate, Outlook, StreamOutlook};
pub use quorum::{Majority, Membership, QuorumStatus, VoterStatus};
pub use replicas::{ReplicaCopy, ReplicaState, ReplicaStatus, Tolerance};
pub use voter_change::{VoterChange, VoterRequest};
