//! Keeps Palisade's own clients from a group that has Kafka members, whose next commit would undo
//! a reset or a deletion. The owner of the positions asks the group's coordinator, which is a
//! broker on any node.

use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use futures_util::future::BoxFuture;
use palisade_sidecar_metadata::state::{KAFKA_GROUPS_STREAM, RESTORING_LABEL};
use palisade_sidecar_metadata::wire::data::DataError;
use tokio::time::timeout;

use super::new_client;
use crate::Routes;
use crate::agent::context::NodeContext;
use crate::agent::sync::lock;
use crate::client::{ClientError, DataClient, GroupClient};

/// How long a check waits for the node's first routing table, which needs a voter.
const ROUTES_WAIT: Duration = Duration::from_millis(250);
/// How long a check waits for the coordinator.
const ANSWER_WAIT: Duration = Duration::from_secs(2);

/// The coordinators of Kafka groups in a broker. See
/// [`NodeAgent::set_kafka_coordinators`](crate::NodeAgent::set_kafka_coordinators).
pub trait KafkaCoordinators: Send + Sync {
    /// Returns whether a member of `group` may read `stream`, or `None` if this broker does not
    /// coordinate the group now.
    fn has_members(&self, group: String, stream: String) -> BoxFuture<'_, Option<bool>>;
}

/// The partitions of the stream whose owners coordinate Kafka groups.
pub const KAFKA_COORDINATOR_PARTITIONS: u32 = 8;

/// Returns the partition whose owner coordinates a group. All nodes must agree on this, in every
/// release.
#[must_use]
pub fn kafka_coordinator_partition(group: &str) -> u32 {
    crc32fast::hash(group.as_bytes()) % KAFKA_COORDINATOR_PARTITIONS
}

/// Both ends of the question for a group's members.
#[derive(Debug, Default)]
pub(crate) struct KafkaMembers {
    coordinators: Mutex<Option<Weak<dyn KafkaCoordinators>>>,
    /// A client serves only one id of the coordinators' stream, which an operator may delete.
    client: Mutex<Option<(u128, DataClient)>>,
}

impl KafkaMembers {
    pub(crate) fn set_coordinators(&self, coordinators: Weak<dyn KafkaCoordinators>) {
        *lock(&self.coordinators) = Some(coordinators);
    }

    pub(super) fn disconnect(&self) {
        lock(&self.client).take();
    }

    /// Answers for a group whose coordinator's partition this node owns. A node without a broker
    /// has no members.
    pub(crate) async fn answer(&self, group: String, stream: String) -> Result<bool, DataError> {
        let coordinators: Option<Arc<_>> =
            lock(&self.coordinators).as_ref().and_then(Weak::upgrade);
        let Some(coordinators) = coordinators else { return Ok(false) };
        coordinators.has_members(group, stream).await.ok_or(DataError::Busy { retry_after_ms: 20 })
    }

    /// Fails with `Invalid` if the group has Kafka members that read the stream, and with
    /// `Unavailable` if its coordinator does not tell.
    pub(crate) async fn check_none(
        &self,
        context: &NodeContext,
        mut routes: Routes,
        group: &str,
        stream: &str,
    ) -> Result<(), DataError> {
        // A node that reaches no voter goes on with what it knows.
        drop(timeout(ROUTES_WAIT, routes.wait_for(|table| table.at().index > 0)).await);
        let table = routes.current();
        let Some(coordinators) = table.stream(KAFKA_GROUPS_STREAM) else { return Ok(()) };
        // Consumers may be waiting for a stream while a restore sets their positions.
        if table.stream(stream).is_some_and(|route| route.labels.contains_key(RESTORING_LABEL)) {
            return Ok(());
        }
        let client = GroupClient::new(self.client_for(coordinators.id, context), stream);
        let partition = kafka_coordinator_partition(group);
        let cause = match timeout(ANSWER_WAIT, client.has_kafka_members(partition, group)).await {
            Ok(Ok(true)) => {
                let reason = format!(
                    "the group {group} has Kafka members that read {stream}; stop these consumers \
                     first, and wait for the session timeout of any that has crashed"
                );
                return Err(DataError::Invalid { reason });
            }
            // A broker of release 0.4.0 cannot be asked.
            Ok(Ok(false) | Err(ClientError::NodeTooOld { .. })) => return Ok(()),
            Ok(Err(error)) => error.to_string(),
            Err(_elapsed) => "it has not answered".to_owned(),
        };
        Err(DataError::Unavailable {
            reason: format!(
                "only the owner of {KAFKA_GROUPS_STREAM}/{partition} knows whether the group \
                 {group} has Kafka members: {cause}"
            ),
        })
    }

    fn client_for(&self, coordinators: u128, context: &NodeContext) -> DataClient {
        let mut cached = lock(&self.client);
        cached.take_if(|(id, _)| *id != coordinators);
        cached.get_or_insert_with(|| (coordinators, new_client(context))).1.clone()
    }
}
