//! ListTransactions: the transactional ids that this broker coordinates.

use std::collections::HashSet;

use palisade_engine::transactions::{Phase, TransactionStatus};
use palisade_sidecar::security::Action;
use palisade_sidecar::types::TRANSACTION_PARTITIONS;

use crate::api::{Call, Handler};
use crate::transactions::{STATES, in_partition, producer_of, state_of, stream};
use crate::wire::{ErrorCode, Failure, api, messages};

/// The ids that a coordinator lists in one step.
const PAGE_MAX: usize = 1024;

api! {
    ListTransactions = 66, versions 0..=1, flexible since 0;
    ListTransactionsRequest => ListTransactionsResponse
}

messages! {
    ListTransactionsRequest {
        state_filters: Vec<String>;
        producer_id_filters: Vec<i64>;
        duration_filter: i64, in 1.., or -1;
    }
    ListTransactionsResponse {
        throttle_time_ms: i32;
        error_code: ErrorCode;
        unknown_state_filters: Vec<String>;
        transaction_states: Vec<ListedTransaction>;
    }
    ListedTransaction {
        transactional_id: String;
        producer_id: i64;
        transaction_state: String;
    }
}

impl Handler for ListTransactionsRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        call.require_or_view(Action::Transact)
    }

    fn refuse(&self, failure: &Failure) -> ListTransactionsResponse {
        ListTransactionsResponse { error_code: failure.code, ..Default::default() }
    }

    async fn answer(&self, call: &Call<'_>) -> Result<ListTransactionsResponse, Failure> {
        let cluster = call.cluster;
        let table = cluster.table();
        let is_wanted = self.filter(call);
        let mut transaction_states = Vec::new();
        for partition in 0..TRANSACTION_PARTITIONS {
            let is_own = cluster.served(stream(&table), partition.cast_signed()).is_ok();
            let mut next = is_own.then(String::new);
            while let Some(after) = next {
                let page = in_partition(cluster, partition, |coordinator| async move {
                    Ok(coordinator.list(true, after, PAGE_MAX).await?)
                });
                let page = page.await.or(Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS))?;
                next = page.get(PAGE_MAX - 1).map(|last| last.name.clone());
                transaction_states.extend(page.into_iter().filter(&is_wanted).map(listed));
            }
        }
        let mut unknown_state_filters = self.state_filters.clone();
        unknown_state_filters.retain(|asked| !STATES.iter().any(|(_, state)| state == asked));
        Ok(ListTransactionsResponse {
            unknown_state_filters,
            transaction_states,
            ..Default::default()
        })
    }
}

impl ListTransactionsRequest {
    fn filter(&self, call: &Call<'_>) -> impl Fn(&TransactionStatus) -> bool {
        let states: HashSet<&str> = self.state_filters.iter().map(String::as_str).collect();
        let producers: HashSet<i64> = self.producer_id_filters.iter().copied().collect();
        let age_ms_min = u64::try_from(self.duration_filter).ok();
        let now = call.cluster.engine.clock().wall();
        move |status| {
            let age_ms = now.0.saturating_sub(status.since.0) / 1000;
            let is_running = matches!(status.phase, Phase::Open | Phase::Ending(_));
            call.may_see_ids_of(&status.user)
                && (states.is_empty() || states.contains(state_of(status.phase)))
                && (producers.is_empty() || producers.contains(&producer_of(status.session).0))
                && age_ms_min.is_none_or(|least| is_running && age_ms >= least)
        }
    }
}

fn listed(status: TransactionStatus) -> ListedTransaction {
    ListedTransaction {
        producer_id: producer_of(status.session).0,
        transaction_state: state_of(status.phase).to_owned(),
        transactional_id: status.name,
    }
}
