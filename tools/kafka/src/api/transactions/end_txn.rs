//! EndTxn: commits or aborts. As in Kafka, the response is sent once the decision is stored, and the
//! partitions learn it a moment later.

use palisade_engine::transactions::Decision;
use palisade_engine::transactions::coordinator::SessionRule;
use palisade_sidecar::security::Action;

use crate::api::{Call, Handler};
use crate::transactions::{coordinate, for_version, producer_of, session_of};
use crate::wire::{ErrorCode, Failure, api, messages};

const FENCED_SINCE: i16 = 2;
/// From this version on, each transaction has a producer epoch of its own (KIP-890).
const NEW_SESSION_SINCE: i16 = 5;

api! {
    EndTxn = 26, versions 0..=5, flexible since 3;
    EndTxnRequest => EndTxnResponse
}

messages! {
    EndTxnRequest {
        transactional_id: String;
        producer_id: i64;
        producer_epoch: i16;
        committed: bool;
    }
    EndTxnResponse {
        throttle_time_ms: i32;
        error_code: ErrorCode;
        producer_id: i64, in 5.., or -1;
        producer_epoch: i16, in 5.., or -1;
    }
}

impl Handler for EndTxnRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        call.require(Action::Transact)
    }

    fn refuse(&self, failure: &Failure) -> EndTxnResponse {
        EndTxnResponse { error_code: failure.code, ..Default::default() }
    }

    async fn answer(&self, call: &Call<'_>) -> Result<EndTxnResponse, Failure> {
        let version = call.header.version;
        self.end(call).await.map_err(|code| for_version(code, version, FENCED_SINCE).into())
    }
}

impl EndTxnRequest {
    async fn end(&self, call: &Call<'_>) -> Result<EndTxnResponse, ErrorCode> {
        let session = session_of(self.producer_id, self.producer_epoch)?;
        let wanted = if self.committed { Decision::Commit } else { Decision::Abort };
        let renews = call.header.version >= NEW_SESSION_SINCE;
        let renewal =
            if renews { SessionRule::NewSessionUnlessEmpty } else { SessionRule::KeepSession };
        let requester = call.requester(&self.transactional_id);
        let ended = coordinate(call.cluster, &self.transactional_id, |coordinator| async move {
            coordinator.end(requester, session, wanted, renewal).await
        });
        let (outcome, _delivery) = ended.await?;
        if outcome.decision == wanted {
            let (producer_id, producer_epoch) = producer_of(outcome.next);
            Ok(EndTxnResponse { producer_id, producer_epoch, ..Default::default() })
        } else if outcome.has_expired {
            Err(ErrorCode::PRODUCER_FENCED)
        } else {
            Err(ErrorCode::INVALID_TXN_STATE)
        }
    }
}
