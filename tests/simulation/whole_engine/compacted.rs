//! The actions on a compacted log. A method returns `None` if the disk is full.

use std::sync::Arc;

use fastrand::Rng;
use palisade_engine::compaction::CompactionError;
use palisade_engine::error::ChangeError;
use palisade_engine::{Engine, Offset, PartitionName, Setting};
use palisade_tests::KeyedLog;
use palisade_tests::keyed_log::{Triples, draw_compaction};

use super::context::Context;
use super::plan::{draw_settings, one_of};

pub(super) struct Compacted {
    name: PartitionName,
    random: Rng,
    keys: u8,
    value_bytes: usize,
    log: KeyedLog,
    /// The end of the acknowledged records.
    end: Offset,
}

impl Compacted {
    pub(super) fn new(name: PartitionName, mut random: Rng) -> Compacted {
        let keys = random.u8(1..60);
        let value_bytes = one_of(&mut random, &[1, 300, 5000]);
        Compacted {
            name,
            random,
            keys,
            value_bytes,
            log: KeyedLog::new(value_bytes),
            end: Offset::ZERO,
        }
    }

    pub(super) async fn act(&mut self, cx: &Context, engine: &Engine) -> Option<()> {
        engine.set_opaque_format(Arc::new(Triples));
        // Any action may be followed by a roll and a pass.
        cx.budget.add_change();
        let partition = cx.accept(engine.open_partition(&self.name).await)?;
        let random = &mut self.random;
        let watermarks = partition.watermarks();
        let action = random.u8(..20);
        assert!(watermarks.committed >= self.end, "{} has lost records", self.name);
        cx.trace(format_args!("{} takes action {action} at {watermarks:?}", self.name));
        let offset = Offset(random.u64(watermarks.log_start.0..=watermarks.committed.0));
        match action {
            0 => cx.accept(partition.set(Setting::Compaction(None)).await)?,
            1..4 => cx.accept(partition.set(draw_compaction(random)).await)?,
            4 => cx.accept(partition.alter(draw_settings(random)).await)?,
            5 => _ = cx.accept(partition.trim(offset).await)?,
            6 => {
                self.end = self.end.min(offset);
                match partition.truncate(offset).await {
                    Err(ChangeError::OutOfRange { .. } | ChangeError::Compacted { .. }) => {}
                    truncated => _ = cx.accept(truncated)?,
                }
            }
            7..12 => match partition.compact().await {
                Err(CompactionError::NotEnabled) => {}
                Err(CompactionError::Interrupted)
                    if partition.watermarks().log_start > watermarks.log_start => {}
                compacted => _ = cx.accept(compacted)?,
            },
            _ => {
                for _ in 0..random.u8(1..12) {
                    cx.budget.add_append(4 * self.value_bytes);
                    cx.accept(self.log.append_random(&partition, random, self.keys).await)?;
                    self.end = partition.watermarks().committed;
                }
            }
        }
        self.log.check(&partition).await.expect("the log is readable");
        Some(())
    }
}
