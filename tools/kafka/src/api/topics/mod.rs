//! The APIs of topics and their configs.

pub(super) mod alter_configs;
pub(super) mod create_partitions;
pub(super) mod create_topics;
pub(super) mod delete_topics;
pub(super) mod describe_configs;
pub(super) mod incremental_alter_configs;
