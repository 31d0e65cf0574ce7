//! Follows all logs through one subscription. It often stops halfway, so that trims, truncations
//! and merges meet what it has read ahead.

use fastrand::Rng;
use palisade_engine::error::ReadError;
use palisade_engine::{Delivery, Engine, Offset, Partition, Read, StoredBatch, Subscription};
use palisade_tests::world::name;

use super::plan::one_of;

pub(super) struct Subscriber {
    random: Rng,
    subscription: Subscription,
    /// Each subscribed log, with the offset that must come next.
    positions: Vec<Option<(Partition, Offset)>>,
}

impl Subscriber {
    pub(super) fn new(random: Rng, logs: usize) -> Subscriber {
        Subscriber { random, subscription: Subscription::new(), positions: vec![None; logs] }
    }

    pub(super) fn detach(&mut self) {
        *self = Subscriber::new(self.random.fork(), self.positions.len());
    }

    /// Only retention may change the logs meanwhile.
    pub(super) async fn act(&mut self, engine: &Engine) {
        self.seek_some(engine);
        for _ in 0..one_of(&mut self.random, &[0, 1, 1, 3, usize::MAX]) {
            let is_behind = |(log, next): &(Partition, Offset)| *next < log.watermarks().committed;
            let has_more = self.positions.iter().flatten().any(is_behind);
            let deliveries = self.subscription.read().await;
            if deliveries.is_empty() {
                return assert!(!has_more, "the subscription has left out committed records");
            }
            for delivery in deliveries {
                self.check(delivery).await;
            }
        }
    }

    fn seek_some(&mut self, engine: &Engine) {
        let share = one_of(&mut self.random, &[0, 0, 1, 8]);
        for (token, position) in self.positions.iter_mut().enumerate() {
            let is_due = position.is_none() || self.random.u8(..8) < share;
            let Some(log) = engine.find(&name(&format!("s/{token}"))).filter(|_| is_due) else {
                continue;
            };
            let marks = log.watermarks();
            let any = Offset(self.random.u64(marks.log_start.0..=marks.committed.0));
            let from = one_of(&mut self.random, &[marks.log_start, any]);
            self.subscription.insert_sized(
                token,
                &log,
                from,
                one_of(&mut self.random, &[1, 1 << 20]),
            );
            *position = Some((log, from));
        }
    }

    async fn check(&mut self, Delivery { token, result, .. }: Delivery) {
        let (log, mut next) = self.positions[token].take().expect("the log is subscribed");
        match result {
            Ok(answer) => {
                for batch in &answer.batches {
                    assert!(
                        (batch.base_offset()..batch.next_offset()).contains(&next),
                        "s/{token}"
                    );
                    check_stored(&log, next, batch).await;
                    next = batch.next_offset();
                }
                self.positions[token] = Some((log, next));
            }
            Err(ReadError::BelowLogStart { .. }) => assert!(next < log.watermarks().log_start),
            Err(ReadError::Truncated { from, to }) => assert!(to < from && from == next),
            Err(ReadError::Closed) => assert!(log.is_closed()),
            Err(error) => panic!("s/{token} at {next}: {error}"),
        }
    }
}

async fn check_stored(log: &Partition, from: Offset, batch: &StoredBatch) {
    match log.read(Read { bytes_max: 1, ..Read::from(from) }).await {
        Ok(answer) => {
            assert!(answer.batches[0].bytes() == batch.bytes(), "{} at {from}", log.name())
        }
        Err(ReadError::BelowLogStart { .. } | ReadError::Closed) => {}
        Err(error) => panic!("{} at {from}: {error}", log.name()),
    }
}
