//! AddOffsetsToTxn: a client from before KIP-890 is about to commit offsets. This only begins its
//! transaction, because the offsets are stored beside their topics, which TxnOffsetCommit names.

use palisade_sidecar::security::Action;

use crate::api::{Call, Handler};
use crate::transactions::{for_version, join, session_of};
use crate::wire::{ErrorCode, Failure, api, messages};

const FENCED_SINCE: i16 = 2;

api! {
    AddOffsetsToTxn = 25, versions 0..=4, flexible since 3;
    AddOffsetsToTxnRequest => AddOffsetsToTxnResponse
}

messages! {
    AddOffsetsToTxnRequest {
        transactional_id: String;
        producer_id: i64;
        producer_epoch: i16;
        group_id: String;
    }
    AddOffsetsToTxnResponse {
        throttle_time_ms: i32;
        error_code: ErrorCode;
    }
}

impl Handler for AddOffsetsToTxnRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        call.require(Action::Transact).and(call.require(Action::JoinGroup))
    }

    fn refuse(&self, failure: &Failure) -> AddOffsetsToTxnResponse {
        AddOffsetsToTxnResponse { error_code: failure.code, ..Default::default() }
    }

    async fn answer(&self, call: &Call<'_>) -> Result<AddOffsetsToTxnResponse, Failure> {
        let session = session_of(self.producer_id, self.producer_epoch)?;
        let requester = call.requester(&self.transactional_id);
        let begun = join(call.cluster, requester, session, Vec::new());
        begun.await.map_err(|code| for_version(code, call.header.version, FENCED_SINCE))?;
        Ok(AddOffsetsToTxnResponse::default())
    }
}
