//! Partitions together with the state of each replica, as `GET /v1/partitions` answers.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::client::{AdminClient, AdminError, escape};
use super::messages::PartitionEntry;
use crate::role::ReplicaStatus;

/// One partition of `GET /v1/partitions`, with every key of the answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PartitionHealth {
    /// The partition as the metadata has it.
    #[serde(flatten)]
    pub entry: PartitionEntry,
    /// Each replica, in the order of `entry.replicas`. Empty if the voter is too old to tell.
    #[serde(default)]
    pub replica_states: Vec<ReplicaStatus>,
}

impl AdminClient {
    /// Lists partitions with the state of their replicas: all, those of `stream`, or those with
    /// the number `index`.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status).
    pub async fn partition_health(
        &self,
        stream: Option<&str>,
        index: Option<u32>,
        deadline: Duration,
    ) -> Result<Vec<PartitionHealth>, AdminError> {
        let stream = stream.map(|name| format!("stream={}", escape(name)));
        let query: Vec<_> =
            stream.into_iter().chain(index.map(|it| format!("index={it}"))).collect();
        self.show(&format!("/v1/partitions?{}", query.join("&")), deadline).await
    }
}
