//! Handles the leader's requests for promises, and reports what the engine made durable or why it
//! refused.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use palisade_engine::cluster::{Member, PromiseError, PromiseRequest, ReplicaSet};
use palisade_engine::id::{Epoch, PartitionId};
use palisade_engine::{Engine, ShardIndex};
use palisade_sidecar_metadata::wire::session::{
    FromNode, GrantFrame, LogPlace, PromiseOutcome, PromiseReport, Replica, SealSet, TermFrame,
    TermReport,
};
use tokio::sync::mpsc;

use super::apply::{ApplyError, BUSY_ATTEMPTS_MAX, descriptor_of, name_of, settings_of};

/// The promises in flight in one session. Creating thousands of partitions takes seconds. If the
/// leader repeats a request meanwhile, the promise is still made and reported only once.
#[derive(Clone, Debug, Default)]
pub(crate) struct PromisesInFlight(Arc<Mutex<BTreeSet<(PartitionId, u64)>>>);

impl PromisesInFlight {
    /// Marks these terms as in flight, and removes from `terms` those that already were.
    fn begin(&self, terms: &mut Vec<GrantFrame>) {
        let mut in_flight = self.lock();
        terms.retain(|term| in_flight.insert((term.partition, term.epoch)));
    }

    fn end(&self, terms: impl Iterator<Item = (PartitionId, u64)>) {
        let mut in_flight = self.lock();
        for term in terms {
            in_flight.remove(&term);
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeSet<(PartitionId, u64)>> {
        // The set is valid at every step, so poisoning can be ignored.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Groups requests by shard, so that a stalled shard does not delay the others' responses.
pub(crate) fn by_shard<T>(
    engine: &Engine,
    asked: Vec<T>,
    partition: impl Fn(&T) -> PartitionId,
) -> impl Iterator<Item = Vec<T>> {
    let gate = engine.gate();
    let mut parts: BTreeMap<ShardIndex, Vec<T>> = BTreeMap::new();
    for one in asked {
        parts.entry(gate.shard_of(&partition(&one))).or_default().push(one);
    }
    parts.into_values()
}

/// Promises the requested terms and reports the results. Retries while a shard is busy.
pub(crate) async fn answer(
    engine: Engine,
    mut terms: Vec<GrantFrame>,
    in_flight: PromisesInFlight,
    outbox: mpsc::Sender<FromNode>,
) {
    let gate = engine.gate();
    in_flight.begin(&mut terms);
    if terms.is_empty() {
        return;
    }
    tracing::debug!(terms = terms.len(), "the leader requested promises");
    for _ in 0..BUSY_ATTEMPTS_MAX {
        let mut reports = Vec::with_capacity(terms.len());
        let mut asked = Vec::with_capacity(terms.len());
        let mut requests = Vec::with_capacity(terms.len());
        for term in terms {
            match request_of(&engine, &term) {
                Ok(request) => {
                    requests.push(request);
                    asked.push(term);
                }
                Err(error) => {
                    let outcome = PromiseOutcome::Unable { reason: error.to_string() };
                    reports.push(report(&term, outcome));
                }
            }
        }
        let mut pause = None;
        terms = Vec::new();
        for (term, promised) in asked.into_iter().zip(gate.promise(requests).await) {
            let outcome = match promised {
                Ok(promised) => PromiseOutcome::Given {
                    storage_id: promised.storage.0,
                    last: LogPlace {
                        epoch: promised.last.epoch.packed(),
                        end: promised.last.end.0,
                    },
                },
                Err(PromiseError::Busy { retry_after }) => {
                    pause = pause.max(Some(retry_after));
                    terms.push(term);
                    continue;
                }
                Err(PromiseError::Refused { promised, .. }) => {
                    PromiseOutcome::Refused { promised: promised.packed() }
                }
                Err(error) => PromiseOutcome::Unable { reason: error.to_string() },
            };
            reports.push(report(&term, outcome));
        }
        tracing::debug!(reports = reports.len(), "processed promise requests");
        in_flight.end(reports.iter().map(|report| (report.partition, report.epoch)));
        // If this session has ended, the leader asks again in the next one.
        if !reports.is_empty() && outbox.send(FromNode::Promised(reports)).await.is_err() {
            return;
        }
        let Some(pause) = pause else { return };
        tokio::time::sleep(pause).await;
    }
    in_flight.end(terms.iter().map(|term| (term.partition, term.epoch)));
}

/// Reports which terms these partitions have promised, and changes nothing. A partition whose state
/// is uncertain is left out, and the leader asks again.
pub(crate) async fn describe(
    engine: Engine,
    partitions: Vec<PartitionId>,
    outbox: mpsc::Sender<FromNode>,
) {
    let ids = partitions.clone();
    let held = engine.gate().terms(ids).await;
    let reports = partitions.into_iter().zip(held).filter_map(|(partition, held)| {
        let held = held?;
        Some(TermReport {
            partition,
            storage_id: held.storage.0,
            promised: held.promised.packed(),
            term: held.descriptor.map(|descriptor| TermFrame {
                term: descriptor.term,
                set: frame_of(&descriptor.set),
                seal_sets: descriptor.seal_sets.iter().map(frame_of).collect(),
                loss_generation: u32::try_from(descriptor.loss_generation).unwrap_or(u32::MAX),
            }),
        })
    });
    // If this session has ended, the leader asks again in the next one.
    drop(outbox.send(FromNode::Described(reports.collect())).await);
}

fn frame_of(set: &ReplicaSet) -> SealSet {
    let member = |member: &Member| Replica { node: member.node, storage_id: member.storage.0 };
    SealSet { replicas: set.members.iter().map(member).collect(), ack_quorum: set.ack_quorum }
}

fn report(term: &GrantFrame, outcome: PromiseOutcome) -> PromiseReport {
    PromiseReport { partition: term.partition, epoch: term.epoch, outcome }
}

pub(crate) fn request_of(engine: &Engine, term: &GrantFrame) -> Result<PromiseRequest, ApplyError> {
    Ok(PromiseRequest {
        partition: term.partition,
        name: name_of(term)?,
        epoch: Epoch::from_packed(term.epoch),
        descriptor: descriptor_of(term)?,
        settings: settings_of(engine.config().settings, term),
    })
}

#[cfg(test)]
mod tests {
    use palisade_sidecar_metadata::state::Policy;
    use palisade_sidecar_metadata::wire::session::Retention;

    use super::*;

    #[test]
    fn promise_in_flight_is_not_started_again() {
        let term = |index, epoch| GrantFrame {
            partition: PartitionId::new(1, index),
            stream_name: "s".to_owned(),
            epoch,
            replicas: vec![],
            ack_quorum: 1,
            policy: Policy::ServeSettled,
            loss_generation: 0,
            seal_sets: vec![],
            successors: vec![],
            retention: Retention::default(),
            start: None,
            joining: vec![],
        };
        let in_flight = PromisesInFlight::default();
        let begin = |mut terms: Vec<GrantFrame>| {
            in_flight.begin(&mut terms);
            terms.len()
        };

        assert_eq!(begin((0..1_000).map(|index| term(index, 1)).collect()), 1_000);
        assert_eq!(begin((0..1_001).map(|index| term(index, 1)).collect()), 1, "the new one");
        assert_eq!(begin(vec![term(0, 2)]), 1, "a later term is another promise");
        in_flight.end(std::iter::once((term(0, 1).partition, 1)));
        assert_eq!(begin(vec![term(0, 1), term(1, 1)]), 1, "a reported promise can be asked again");
    }
}
