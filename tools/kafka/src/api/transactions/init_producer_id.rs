//! InitProducerId: ids are random, so they need no coordination, no majority and no right.

use crate::api::{Call, Handler};
use crate::wire::{ErrorCode, Failure, api, messages};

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
    fn authorize(&self, _: &Call<'_>) -> Result<(), ErrorCode> {
        match self.transactional_id {
            Some(_) => Err(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED),
            None => Ok(()),
        }
    }

    fn refuse(&self, failure: &Failure) -> InitProducerIdResponse {
        InitProducerIdResponse { error_code: failure.code, ..Default::default() }
    }

    async fn answer(&self, _: &Call<'_>) -> Result<InitProducerIdResponse, Failure> {
        if (self.producer_id == -1) != (self.producer_epoch == -1) {
            return Err(ErrorCode::INVALID_REQUEST.into());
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
