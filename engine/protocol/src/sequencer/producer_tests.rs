//! Which producers a log remembers, in random histories with transactions, crowds and pauses.

use std::collections::BTreeMap;

use palisade_engine_format::Producer;
use palisade_engine_format::id::NodeId;
use palisade_engine_format::producers::PRODUCER_IDLE_MIN;
use palisade_engine_format::transaction::{Decision, TransactionId};
use proptest::prelude::{prop, proptest};

use super::*;

const PRODUCERS_MAX: usize = 4;
const MINUTE_US: u64 = 60_000_000;

/// A batch of one record.
#[derive(Clone, Copy, Debug)]
struct Batch {
    producer: Producer,
    role: Option<Role>,
    time: WallTime,
}

impl Batch {
    fn terms(&self) -> AppendTerms {
        let data = TransactionTerms::Data { number: 0, ticket: 0 };
        AppendTerms {
            options: AppendOptions { producer: self.producer, ..AppendOptions::default() },
            sequences: Sequences::CountRecords,
            append_time_max: AppendTerms::NOW,
            epoch: Epoch::NONE,
            transaction: matches!(self.role, Some(Role::Data(_))).then_some(data),
        }
    }

    fn append_to(&self, log: &mut Sequencer) {
        let epoch = Epoch::named(1, NodeId::STANDALONE);
        let stamp = log.assign(epoch, 1, &self.terms().options, self.time);
        if let Some(role) = self.role {
            log.note_role(stamp.base_offset, role);
        }
    }
}

fn log_with(producers: &[ProducerEntry]) -> Sequencer {
    let producers = Producers::from_entries(producers, PRODUCERS_MAX);
    let mut log =
        Sequencer::new(Watermarks::default(), EpochHistory::default(), producers, WallTime(1));
    log.set_transactions(Some(Spans::default()));
    log
}

fn commit_up_to(log: &mut Sequencer, end: Offset) {
    log.mark_durable(log.points().last());
    log.commit(LogPoint::new(log.durable_point().epoch, end));
}

fn commit_all(log: &mut Sequencer) {
    commit_up_to(log, log.watermarks().log_end);
}

/// An owner, and the clients that send to it.
struct History {
    owner: Sequencer,
    batches: Vec<Batch>,
    last_sent: BTreeMap<u64, Batch>,
    /// The first offset of each open transaction, by producer.
    open: BTreeMap<u64, Offset>,
    now: WallTime,
}

impl History {
    fn append(&mut self, batch: Batch) {
        batch.append_to(&mut self.owner);
        commit_all(&mut self.owner);
        self.batches.push(batch);
    }

    fn end(&mut self, producer: u64) {
        let id = TransactionId::new(producer, 0);
        let first = self.open.remove(&producer);
        let role = first.map(|first| Role::End { id, decision: Decision::Commit, first });
        self.append(Batch { producer: Producer::default(), role, time: self.now });
    }

    /// Sends a producer's next batch. A forgotten producer starts a new epoch, as Kafka's do.
    fn send(&mut self, id: u64, begins: bool) {
        let last = self.last_sent.get(&id).map(|last| last.producer);
        let first = Producer { id, ..Producer::default() };
        let producer = last.map_or(first, |last| Producer { sequence: last.sequence + 1, ..last });
        let is_transactional = begins || self.open.contains_key(&id);
        let role = is_transactional.then_some(Role::Data(TransactionId::new(id, 0)));
        let mut batch = Batch { producer, role, time: self.now };
        let mut checked = self.owner.check_batch(1, &batch.terms(), self.now);
        if let Err(SequenceError::ProducerForgotten { .. }) = checked {
            batch.producer = Producer { id, epoch: producer.epoch + 1, sequence: 0 };
            checked = self.owner.check_batch(1, &batch.terms(), self.now);
        }
        if checked == Err(SequenceError::TooManyProducers) {
            assert!(self.owner.producers().is_unknown(id), "only a new producer waits");
            return;
        }
        assert_eq!(checked, Ok(None));
        if is_transactional {
            self.open.entry(id).or_insert(self.owner.watermarks().log_end);
        }
        self.last_sent.insert(id, batch);
        self.append(batch);
    }

    fn check_retries(&self) {
        let mut known = 0;
        for (id, last) in &self.last_sent {
            let is_recent = u128::from(self.now.0 - last.time.0) < PRODUCER_IDLE_MIN.as_micros();
            if is_recent || self.open.contains_key(id) {
                let retry = self.owner.check_batch(1, &last.terms(), self.now);
                assert!(matches!(retry, Ok(Some(_))), "{last:?}: {retry:?}");
            }
            known += usize::from(!self.owner.producers().is_unknown(*id));
        }
        assert!(known <= 2 * PRODUCERS_MAX, "{known} producers");
    }
}

proptest! {
    #[test]
    fn every_retry_is_recognised_and_replicas_agree_however_they_commit(
        steps in prop::collection::vec((1u64..12, 0u8..6, 0u64..5), 1..150),
        lags in prop::collection::vec(prop::option::weighted(0.2, 0u64..4), 150),
    ) {
        let mut history = History {
            owner: log_with(&[]),
            batches: Vec::new(),
            last_sent: BTreeMap::new(),
            open: BTreeMap::new(),
            now: WallTime(1),
        };
        for (id, action, minutes) in steps {
            history.now.0 += minutes * MINUTE_US;
            match action {
                0 | 1 => history.end(id),
                _ => history.send(id, action == 2),
            }
            history.check_retries();
        }

        let mut replica = log_with(&[]);
        for (batch, lag) in history.batches.iter().zip(lags) {
            batch.append_to(&mut replica);
            if let Some(lag) = lag {
                let Watermarks { committed, log_end, .. } = replica.watermarks();
                commit_up_to(&mut replica, Offset(log_end.0.saturating_sub(lag)).max(committed));
            }
        }
        commit_all(&mut replica);

        let end = replica.watermarks().log_end;
        let [own, copied] = [&history.owner, &replica].map(|log| log.producers().entries_below(end));
        assert_eq!(own, copied);
    }
}

#[test]
fn retry_in_a_transaction_whose_producer_an_earlier_release_has_forgotten_is_refused() {
    let producer = Producer { id: 7, epoch: 0, sequence: 0 };
    let role = Some(Role::Data(TransactionId::new(7, 0)));
    let batch = Batch { producer, role, time: WallTime(1) };
    let mut log = log_with(&[palisade_engine_format::producers::forgotten_entry(Offset(1))]);
    assert_eq!(log.check_batch(1, &batch.terms(), batch.time), Ok(None));

    Batch { producer: Producer::default(), ..batch }.append_to(&mut log);
    commit_all(&mut log);

    let refusal = SequenceError::ProducerForgotten { below: Offset(1) };
    assert_eq!(log.check_batch(1, &batch.terms(), batch.time), Err(refusal));
}
