//! InitProducerId. A transactional producer gets its id from its coordinator, which fences its
//! predecessor. Other ids are random, so they need no coordination, no majority and no right.

use palisade_sidecar::security::Action;

use crate::api::{Call, Handler};
use crate::cluster::millis;
use crate::transactions::{coordinate, for_version, producer_of, session_of};
use crate::wire::{ErrorCode, Failure, api, messages};

const FENCED_SINCE: i16 = 4;

api! {
    InitProducerId = 22, versions 0..=5, flexible since 2;
    InitProducerIdRequest => InitProducerIdResponse
}

messages! {
    InitProducerIdRequest {
        transactional_id: Option<String>;
        transaction_timeout_ms: i32;
        producer_id: i64, in 3.., or -1;
        producer_epoch: i16, in 3.., or -1;
    }
    InitProducerIdResponse {
        throttle_time_ms: i32;
        error_code: ErrorCode;
        producer_id: i64, or -1;
        producer_epoch: i16, or -1;
    }
}

impl Handler for InitProducerIdRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        match self.transactional_id {
            Some(_) => call.require(Action::Transact),
            None => Ok(()),
        }
    }

    fn refuse(&self, failure: &Failure) -> InitProducerIdResponse {
        InitProducerIdResponse { error_code: failure.code, ..Default::default() }
    }

    async fn answer(&self, call: &Call<'_>) -> Result<InitProducerIdResponse, Failure> {
        if (self.producer_id == -1) != (self.producer_epoch == -1) {
            return Err(ErrorCode::INVALID_REQUEST.into());
        }
        if let Some(name) = &self.transactional_id {
            let started = self.start(call, name).await;
            let (producer_id, producer_epoch) =
                started.map_err(|code| for_version(code, call.header.version, FENCED_SINCE))?;
            return Ok(InitProducerIdResponse {
                producer_id,
                producer_epoch,
                ..Default::default()
            });
        }
        // The low half of a version 4 uuid has 62 random bits.
        let random = palisade_sidecar::random_uuid().as_u64_pair().1 & (u64::MAX >> 2);
        Ok(InitProducerIdResponse {
            producer_id: random.cast_signed(),
            producer_epoch: 0,
            ..Default::default()
        })
    }
}

impl InitProducerIdRequest {
    async fn start(&self, call: &Call<'_>, name: &str) -> Result<(i64, i16), ErrorCode> {
        // A producer that recovers from an error names its session (KIP-360).
        let own =
            (self.producer_id != -1).then(|| session_of(self.producer_id, self.producer_epoch));
        let own = own.transpose()?;
        let timeout = millis(self.transaction_timeout_ms);
        let requester = call.requester(name);
        let owner = call.peer.permissions.transactional_owner();
        let access = call.cluster.access.clone();
        let is_deleted = move |owner: &str| access.is_deleted(owner);
        coordinate(call.cluster, name, |coordinator| async move {
            let (session, previous) =
                coordinator.start_producer(requester, timeout, own, owner, is_deleted).await?;
            previous.wait_for_previous().await.map(|()| producer_of(session))
        })
        .await
    }
}
