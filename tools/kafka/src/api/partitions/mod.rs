//! The APIs of partitions: their offsets, producers, leaders and replicas.

pub(super) mod alter_partition_reassignments;
pub(super) mod delete_records;
pub(super) mod elect_leaders;
pub(super) mod list_offsets;
pub(super) mod list_partition_reassignments;
pub(super) mod offset_for_leader_epoch;
