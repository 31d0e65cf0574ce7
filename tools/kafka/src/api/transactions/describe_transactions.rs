//! DescribeTransactions: the last transaction of each transactional id.

use palisade_engine::transactions::{Phase, TransactionStatus};
use palisade_sidecar::security::Action;

use crate::api::{Call, Handler};
use crate::lists::{distinct, each};
use crate::transactions::{coordinate, producer_of, state_of};
use crate::wire::{ErrorCode, Failure, api, messages};

api! {
    DescribeTransactions = 65, versions 0..=0, flexible since 0;
    DescribeTransactionsRequest => DescribeTransactionsResponse
}

messages! {
    DescribeTransactionsRequest {
        transactional_ids: Vec<String>;
    }
    DescribeTransactionsResponse {
        throttle_time_ms: i32;
        transaction_states: Vec<DescribedTransaction>;
    }
    DescribedTransaction {
        error_code: ErrorCode;
        transactional_id: String;
        transaction_state: String;
        transaction_timeout_ms: i32;
        transaction_start_time_ms: i64, or -1;
        producer_id: i64, or -1;
        producer_epoch: i16, or -1;
        topics: Vec<TransactionTopic>;
    }
    TransactionTopic {
        topic: String;
        partitions: Vec<i32>;
    }
}

impl Handler for DescribeTransactionsRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        call.require_or_view(Action::Transact)
    }

    fn refuse(&self, failure: &Failure) -> DescribeTransactionsResponse {
        let transaction_states = each(&self.transactional_ids, |id| refused(id, failure.code));
        DescribeTransactionsResponse { transaction_states, ..Default::default() }
    }

    async fn answer(&self, call: &Call<'_>) -> Result<DescribeTransactionsResponse, Failure> {
        let mut transaction_states = Vec::new();
        for id in distinct(&self.transactional_ids) {
            let found = coordinate(call.cluster, id, |coordinator| async move {
                Ok(coordinator.describe(id.clone()).await?)
            });
            transaction_states.push(match found.await {
                Ok(Some(status)) if call.may_see_ids_of(&status.user) => described(call, status),
                Ok(Some(_)) => refused(id, ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED),
                Ok(None) => refused(id, ErrorCode::TRANSACTIONAL_ID_NOT_FOUND),
                Err(code) => refused(id, code),
            });
        }
        Ok(DescribeTransactionsResponse { transaction_states, ..Default::default() })
    }
}

fn refused(id: &str, error_code: ErrorCode) -> DescribedTransaction {
    DescribedTransaction { error_code, transactional_id: id.to_owned(), ..Default::default() }
}

fn described(call: &Call<'_>, mut status: TransactionStatus) -> DescribedTransaction {
    let is_shown = |name: &str| call.may(Action::Describe(name));
    status.participants.retain(|it| !it.holds_positions && is_shown(it.stream.as_str()));
    let topics = status.participants.chunk_by(|one, next| one.stream == next.stream);
    let topics = each(topics, |all| TransactionTopic {
        topic: all[0].stream.to_string(),
        partitions: each(all, |it| it.id.index.0.cast_signed()),
    });
    let (producer_id, producer_epoch) = producer_of(status.session);
    let began_ms = (status.since.0 / 1000).cast_signed();
    DescribedTransaction {
        error_code: ErrorCode::NONE,
        transactional_id: status.name,
        transaction_state: state_of(status.phase).to_owned(),
        transaction_timeout_ms: status.timeout.as_millis().try_into().unwrap_or(i32::MAX),
        transaction_start_time_ms: if status.phase == Phase::Idle { -1 } else { began_ms },
        producer_id,
        producer_epoch,
        topics,
    }
}
