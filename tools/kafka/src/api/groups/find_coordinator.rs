//! FindCoordinator: the broker that coordinates each group or transactional id.

use palisade_sidecar::client::TransactionCalls;
use palisade_sidecar::security::Action;

use crate::api::{Call, Handler};
use crate::cluster::{COORDINATOR_STREAM, Endpoint};
use crate::groups::GroupName;
use crate::lists::each;
use crate::transactions;
use crate::wire::{ErrorCode, Failure, api, messages};

/// The types of keys.
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;

api! {
    FindCoordinator = 10, versions 0..=6, flexible since 3;
    FindCoordinatorRequest => FindCoordinatorResponse
}

messages! {
    FindCoordinatorRequest {
        key: String, in ..=3;
        key_type: i8, in 1..;
        coordinator_keys: Vec<String>, in 4..;
    }
    FindCoordinatorResponse {
        throttle_time_ms: i32, in 1..;
        error_code: ErrorCode, in ..=3;
        error_message: Option<String>, in 1..=3;
        node_id: i32, in ..=3;
        host: String, in ..=3;
        port: i32, in ..=3;
        coordinators: Vec<Coordinator>, in 4..;
    }
    Coordinator {
        key: String;
        node_id: i32;
        host: String;
        port: i32;
        error_code: ErrorCode;
        error_message: Option<String>;
    }
}

impl Handler for FindCoordinatorRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        call.require_or_view(if self.key_type == TRANSACTION {
            Action::Transact
        } else {
            Action::JoinGroup
        })
    }

    fn refuse(&self, failure: &Failure) -> FindCoordinatorResponse {
        self.response(|_| Err(failure.clone()))
    }

    async fn answer(&self, call: &Call<'_>) -> Result<FindCoordinatorResponse, Failure> {
        let code = ErrorCode::COORDINATOR_NOT_AVAILABLE;
        let cluster = call.cluster;
        match self.key_type {
            GROUP => {
                call.groups.create_coordinators().await.map_err(|it| code.because(it.message))?
            }
            TRANSACTION if call.may(Action::Transact) => {
                transactions::create_coordinators(cluster).await?;
            }
            TRANSACTION => {}
            _ => {
                let rule = "only groups and transactions have coordinators";
                return Err(ErrorCode::INVALID_REQUEST.because(rule));
            }
        }
        let electing = || code.because("the coordinator is being elected");
        let table = cluster.table();
        let is_group = self.key_type == GROUP;
        let stream =
            if is_group { table.stream(COORDINATOR_STREAM) } else { transactions::stream(&table) };
        let stream = stream.ok_or_else(electing)?;
        cluster.find_successors(&table, &[stream]).await;
        Ok(self.response(|id| {
            let partition = if is_group {
                let name = GroupName::of(id);
                name.map_err(|code| code.because("the group id is too long"))?.partition()
            } else {
                TransactionCalls::partition_of(id)
            };
            let leader = cluster.leader(stream, partition);
            let node = leader.and_then(|it| table.node(it.leader_id.cast_unsigned()));
            node.and_then(|node| cluster.broker(node, &call.peer.listener)).ok_or_else(electing)
        }))
    }
}

impl FindCoordinatorRequest {
    /// Fills in both forms of the response. The version selects one.
    fn response(
        &self,
        find: impl Fn(&str) -> Result<Endpoint, Failure>,
    ) -> FindCoordinatorResponse {
        let coordinator = |key: &String| {
            let found = find(key);
            let (error_code, error_message) = Failure::fields_of(&found);
            let Endpoint { node_id, host, port, .. } = found.unwrap_or_default();
            Coordinator { key: key.clone(), node_id, host, port, error_code, error_message }
        };
        let Coordinator { node_id, host, port, error_code, error_message, .. } =
            coordinator(&self.key);
        let coordinators = each(&self.coordinator_keys, coordinator);
        FindCoordinatorResponse {
            throttle_time_ms: 0,
            error_code,
            error_message,
            node_id,
            host,
            port,
            coordinators,
        }
    }
}
