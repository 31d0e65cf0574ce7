//! The predicted effect of losing some voters and nodes.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::state::Policy;

/// The effect of a failure on appends to a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Fate {
    /// The owner continues.
    GoesOn,
    /// The metadata leader makes another replica the owner.
    Moves,
    /// A replica elects itself, because the metadata majority is lost.
    ElectsItself,
    /// The owner continues until its lease expires.
    UntilLeaseEnds,
    /// Enough replicas are live, but no owner can be elected without the metadata majority.
    Waits,
    /// Too few replicas are live. The partition recovers when they return.
    Stops,
}

/// The predicted state of the cluster without some of its processes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outlook {
    /// The voters and nodes that are assumed to be lost.
    pub lost: Vec<String>,
    /// Whether metadata changes could still be committed.
    pub majority_held: bool,
    /// The number of voters that would be live.
    pub live: usize,
    /// The number of voters that a majority needs.
    pub needed: usize,
    /// Descriptions of the operations that would continue.
    pub continues: Vec<String>,
    /// Descriptions of the operations that would be unavailable.
    pub stops: Vec<String>,
    /// The effect on each stream.
    pub streams: Vec<StreamOutlook>,
    /// The age of the metadata behind this prediction.
    pub age_ms: u64,
}

/// One stream of an [`Outlook`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamOutlook {
    /// The stream's name.
    pub stream: String,
    /// The stream's behaviour while the metadata majority is lost.
    pub policy: Policy,
    /// The number of partitions with each effect.
    pub partitions: BTreeMap<Fate, u32>,
}
