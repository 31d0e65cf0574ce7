//! The APIs that describe the cluster.

pub(crate) mod api_versions;
pub(super) mod describe_cluster;
pub(super) mod describe_log_dirs;
pub(super) mod describe_quorum;
pub(super) mod metadata;
