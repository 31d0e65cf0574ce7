//! What a voter reports to operators: the status, the `doctor` findings and the statistics.

pub(super) mod doctor;
pub(super) mod examine;
pub(super) mod host_info;
pub(super) mod last_seen;
pub(super) mod paused_users;
pub(super) mod peer_findings;
mod quorum_status;
pub(super) mod replaced_directories;
pub(super) mod stats;
mod unheard_nodes;
