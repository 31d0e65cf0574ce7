//! The handle of the metadata role in this process: propose, confirm, look, ask for the quorum.
//!
//! Owns the voter's tasks and what they know of each other. What the metadata is, `state` decides.

mod agreement;
mod candidacy;
mod changes;
#[cfg(test)]
mod churn_tests;
mod config;
mod confirmer;
mod contacts;
mod doctor;
mod facts;
mod figures;
mod handover;
mod handshake;
mod health;
mod leadership;
mod listener;
mod members;
mod metadata_role;
mod proposer;
mod quorum_status;
mod rails;
mod rehearsal;
mod replaced_directories;
mod sightings;
mod start;
mod troubles;
mod voter;

pub use config::{StartError, Timings, VoterConfig, VoterOptions};
pub(crate) use health::ClusterHealth;
pub use health::{ReplicaState, ReplicaStatus};
pub use metadata_role::{MetadataRole, SESSION_MAGIC, SessionConnection};
pub(crate) use rails::{Seat, Seats};
pub use rehearsal::DRILL_MAX;

pub use crate::status::{
    Answer, Confirmed, DataLoad, Finding, Job, Load, Majority, Membership, MetadataLoad, NodeLoad,
    NotLeading, PolicyShape, QuorumStatus, STRAIN_PERCENT, VoterChange, VoterHint, VoterRequest,
    VoterStatus,
};
pub(crate) use crate::status::{LeaderLoad, Seen, partitions_of, what_goes_on};
