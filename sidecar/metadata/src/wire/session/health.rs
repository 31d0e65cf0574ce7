//! A node's health report on a lookup connection, and the voter's response with the cluster's time.
//!
//! Reports and responses are JSON inside their frames. A reader ignores unknown keys and uses
//! defaults for missing ones, so a new field needs no new wire version.

#![expect(missing_docs, reason = "internal to the sidecar")]

use palisade_engine::id::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::MetadataPoint;
use crate::state::PartitionId;
use crate::status::{Consumers, Finding};
use crate::wire::WireError;

/// The maximum size of a frame that a node sends on a lookup connection.
pub const REPORT_BYTES_MAX: usize = 256 << 10;
/// How many lagging replicas one report lists. It counts the others.
pub const LISTED_LAGS_MAX: usize = 256;
/// How many replicas one report lists with their size.
pub const LISTED_SIZES_MAX: usize = 64;
/// How many learners one report lists.
pub const LISTED_LEARNERS_MAX: usize = 64;
/// How many successions one report lists, and how many partitions in all of them.
pub const LISTED_SUCCESSIONS_MAX: usize = 256;
pub const SUCCEEDED_PARTITIONS_MAX: usize = 8192;
/// How many deleted streams one report lists.
pub const LISTED_DELETIONS_MAX: usize = 256;
/// How many deleted streams one answer lists. An answer must fit in the size of a hello.
pub const ORDERED_DELETIONS_MAX: usize = 64;
/// Wall clocks that are at most this far apart agree.
pub const CLOCKS_AGREE_WITHIN: Duration = Duration::from_secs(2);

/// A node's health. Its lists are bounded, so its size does not grow with the partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HealthReport {
    /// The report covers every partition that was granted to the node up to this point.
    pub applied: MetadataPoint,
    /// The incarnation's addresses, which may be unregistered if the majority is lost.
    pub data_address: String,
    pub admin_address: String,
    /// How long the node's disk has been stalled, or `None` if it responds.
    pub disk_stalled_ms: Option<u64>,
    /// The other nodes with replicas that are not in sync with this owner.
    pub lagging: Vec<PeerLag>,
    /// The node's own findings, for `doctor`.
    pub findings: Vec<Finding>,
    /// The queues and consumer groups that the node hosts.
    pub consumers: Consumers,
    pub disk: DiskCondition,
    /// Whether only some shards are stalled. They give up their partitions, and the others go on.
    pub is_stall_partial: bool,
    /// Whether the last probe of each neighbouring node has succeeded.
    pub probes: BTreeMap<NodeId, bool>,
    /// Whether the data port has opened so recently that failed probes of it may be older.
    pub is_starting: bool,
    /// `None` until the disk has been measured.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk_usage: Option<DiskUsage>,
    /// The neighbours that say that their probes of this node fail. Their own reports may be too
    /// large to arrive.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub unreached_by: BTreeSet<NodeId>,
    /// Whether the neighbours cannot connect to a port at which the node's program serves clients.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_client_port_blocked: bool,
    /// Whether the run before this one has ended without a graceful stop.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub follows_crash: bool,
    /// The partitions that the node serves as a self-elected owner while the majority is lost.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub successions: Vec<Succession>,
    /// The learners that the node is catching up.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub learners: Vec<LearnerProgress>,
    /// The streams of whose deletion the node has recently been told, and of which it has no
    /// replica left. `None` from a node of release 0.4.0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deleted: Option<Vec<Uuid>>,
    /// The deleted streams that this process has recently stopped serving.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub fenced: Vec<Uuid>,
}

/// Some partitions of one stream that a node serves in one self-elected epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Succession {
    pub stream: Uuid,
    pub epoch: u64,
    pub indexes: Vec<u32>,
}

/// How much of its owner's log a learner has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LearnerProgress {
    pub partition: PartitionId,
    pub node: NodeId,
    pub copied_records: u64,
    pub total_records: u64,
}

/// What the voters need to decide whether a new replica fits on a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DiskUsage {
    /// The space that new replicas may take.
    pub room_bytes: u64,
    /// The node's largest replicas.
    pub largest: Vec<ReplicaSize>,
    /// No other replica of the node is larger.
    pub unlisted_bytes_max: u64,
    /// Nodes with the same value share their room.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file_system: Option<String>,
}

/// The disk space that one replica takes, with the space for its next appends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaSize {
    pub partition: PartitionId,
    pub bytes: u64,
}

/// The state of a disk that responds, from best to worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiskCondition {
    #[default]
    Good,
    /// It should receive no further replicas.
    NearlyFull,
    /// A replica rejects appends for lack of space.
    Full,
    /// A write or an fsync has failed.
    Failing,
}

impl HealthReport {
    /// Returns whether the node's disk completes durable writes `within` that time.
    #[must_use]
    pub fn can_write(&self, within: Duration) -> bool {
        let stalled_ms = self.disk_stalled_ms.filter(|_| !self.is_stall_partial);
        self.disk < DiskCondition::Full
            && stalled_ms.is_none_or(|ms| Duration::from_millis(ms) < within)
    }
}

/// The replicas on one other node that are not in sync with the reporting owner.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerLag {
    pub node: NodeId,
    /// The number of such replicas, including unlisted ones.
    #[serde(default)]
    pub replicas: u64,
    /// The total number of records that they lack.
    #[serde(default)]
    pub lag_records: u64,
    /// The longest lag among them.
    #[serde(default)]
    pub lag_ms: u64,
    /// The replicas with the longest lag, up to the report's limit.
    #[serde(default)]
    pub listed: Vec<PartitionLag>,
}

/// One replica that is not in sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionLag {
    pub partition: PartitionId,
    pub is_reached: bool,
    /// `None` until the replica has confirmed anything to this owner.
    pub lag_records: Option<u64>,
    pub lag_ms: u64,
}

/// A voter's response to a health report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HealthAnswer {
    /// The cluster's time in milliseconds since the Unix epoch, or `None` if too few clocks agree.
    pub time_ms: Option<u64>,
    /// Streams whose deletion has committed, and that the report has not listed as deleted.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub deleted: Vec<Uuid>,
}

impl PeerLag {
    /// Returns the lag of a node whose replicas are all in sync.
    #[must_use]
    pub fn none(node: NodeId) -> PeerLag {
        let (replicas, lag_records, lag_ms, listed) = Default::default();
        PeerLag { node, replicas, lag_records, lag_ms, listed }
    }

    /// Returns the number of lagging replicas that the report counts but does not list.
    pub fn unlisted(&self) -> u64 {
        self.replicas.saturating_sub(self.listed.len() as u64)
    }
}

/// Encodes a report or an answer.
///
/// # Panics
///
/// If JSON cannot represent the value, which is never the case for this module's types.
pub fn to_json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("every health type has a JSON form")
}

/// Decodes a report or an answer.
///
/// # Errors
///
/// The text is not the JSON of a `T`.
pub fn from_json<T: DeserializeOwned>(json: &str) -> Result<T, WireError> {
    serde_json::from_str(json).map_err(|error| WireError::Io(error.into()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::encode;
    use crate::wire::lookup::LookupAnswer;

    const REPORT: &str = concat!(
        r#"{"applied":{"lineage":1,"index":2},"data_address":"a:1","admin_address":"a:2","#,
        r#""disk_stalled_ms":3,"lagging":[{"node":4,"replicas":5,"lag_records":6,"lag_ms":7,"#,
        r#""listed":[{"partition":{"stream":"00000000-0000-0000-0000-000000000008","index":9},"#,
        r#""is_reached":true,"lag_records":6,"lag_ms":7}]}],"#,
        r#""findings":[{"code":"c","what":"w","advice":"a"}],"#,
        r#""consumers":{"queues":[{"name":"q","partitions_counted":1,"ready":2,"in_flight":3,"#,
        r#""delayed":4,"dead":5,"oldest_age_ms":6}],"#,
        r#""groups":[{"stream":"s","group":"g","lag":7}]},"#,
        r#""disk":"nearly-full","is_stall_partial":true,"probes":{"2":false},"is_starting":true,"#,
        r#""disk_usage":{"room_bytes":1,"largest":[{"partition":"#,
        r#"{"stream":"00000000-0000-0000-0000-000000000008","index":9},"bytes":3}],"#,
        r#""unlisted_bytes_max":2},"unreached_by":[3],"is_client_port_blocked":true,"#,
        r#""follows_crash":true,"successions":[{"stream":"00000000-0000-0000-0000-000000000008","#,
        r#""epoch":1,"indexes":[9]}],"learners":[{"partition":"#,
        r#"{"stream":"00000000-0000-0000-0000-000000000008","index":9},"node":4,"#,
        r#""copied_records":1,"total_records":2}],"#,
        r#""deleted":["00000000-0000-0000-0000-000000000008"],"#,
        r#""fenced":["00000000-0000-0000-0000-000000000009"]}"#,
    );

    #[test]
    fn largest_answer_fits_in_what_a_node_reads() {
        let deleted = vec![Uuid::nil(); ORDERED_DELETIONS_MAX];
        let answer = to_json(&HealthAnswer { time_ms: Some(u64::MAX), deleted });

        let frame = encode(&LookupAnswer::Health(answer));

        assert!(frame.len() <= crate::wire::frame::HELLO_BYTES_MAX);
    }

    #[test]
    fn report_keeps_its_keys() {
        assert_eq!(to_json(&from_json::<HealthReport>(REPORT).unwrap()), REPORT);
    }

    #[test]
    fn report_of_a_later_build_is_read() {
        let report: HealthReport = from_json(r#"{"disk_stalled_ms":9,"later":[1]}"#).unwrap();

        assert_eq!(report, HealthReport { disk_stalled_ms: Some(9), ..HealthReport::default() });
        assert!(from_json::<HealthReport>("{").is_err());
    }
}
