//! The APIs of consumer groups and their offsets.

pub(super) mod consumer_group_describe;
pub(super) mod consumer_group_heartbeat;
pub(super) mod delete_groups;
pub(crate) mod describe_groups;
pub(super) mod find_coordinator;
pub(super) mod heartbeat;
pub(crate) mod join_group;
pub(super) mod leave_group;
pub(super) mod list_groups;
pub(super) mod offset_commit;
pub(super) mod offset_delete;
pub(super) mod offset_fetch;
pub(crate) mod sync_group;
