//! The handle of the metadata role in this process: propose, confirm, look, ask for the quorum.
//!
//! Owns the voter's tasks and what they know of each other. What the metadata is, `state` decides.

mod agreement;
mod answer;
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
mod goes_on;
mod handover;
mod handshake;
mod health;
mod leadership;
mod listener;
mod load;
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

pub use answer::{Answer, Confirmed, NotLeading, VoterHint};
pub use changes::{VoterChange, VoterRequest};
pub use config::{StartError, Timings, VoterConfig, VoterOptions};
pub use doctor::Finding;
pub use goes_on::PolicyShape;
pub(crate) use goes_on::{Seen, partitions_of, what_goes_on};
pub(crate) use health::ClusterHealth;
pub use health::{ReplicaState, ReplicaStatus};
pub(crate) use load::LeaderLoad;
pub use load::{DataLoad, Job, Load, MetadataLoad, NodeLoad, STRAIN_PERCENT};
pub use metadata_role::{MetadataRole, SESSION_MAGIC, SessionConnection};
pub use quorum_status::{Majority, Membership, QuorumStatus, VoterStatus};
pub(crate) use rails::{Seat, Seats};
pub use rehearsal::DRILL_MAX;
