//! Fills the disk with records, and checks that deleting some of them makes room for more.

use std::time::Duration;

use fastrand::Rng;
use futures_util::future::join_all;
use palisade_engine::Engine;

use super::context::Context;
use super::costs::{SETTLE_AFTER, used_bytes};
use super::log::{Log, LogAction};

/// The space for the new records, of which a third is deleted again.
const FREE_BYTES: u64 = 6 << 20;

pub(super) async fn fill_and_free(cx: &Context, engine: &Engine, mut random: Rng) {
    let Some(world) = cx.machine.simulation() else { return };
    cx.restore_disk().await;
    let count = 12 * engine.shards();
    let new = |index| Log::new(&format!("fill/{index}"), random.fork(), 8_000..=24_000);
    let mut logs: Vec<_> = (0..count).map(new).collect();
    assert_eq!(act(cx, engine, &mut logs, LogAction::Append).await, count);

    // Packed partitions leave an eighth of the disk free.
    cx.limit_disk(FREE_BYTES + used_bytes(world) / 7);
    // The engine measures the free space at least this often.
    cx.machine.pause(Duration::from_secs(31)).await;
    while act(cx, engine, &mut logs, LogAction::Append).await > 0 {
        while act(cx, engine, &mut logs, LogAction::Append).await > 0 {}
        cx.machine.pause(Duration::from_secs(3)).await;
    }
    let (deleted, kept) = logs.split_at_mut(count / 3);
    let deletions = act(cx, engine, deleted, LogAction::Delete).await;
    assert_eq!(deletions, deleted.len(), "a full disk keeps logs from being deleted");
    cx.machine.pause(SETTLE_AFTER).await;

    let accepted = act(cx, engine, kept, LogAction::Append).await;
    let space = world.storage().space();
    assert!(accepted > 0, "the disk stays full after a third of the logs was deleted: {space:?}");
    cx.restore_disk().await;
    act(cx, engine, kept, LogAction::Read).await;
    assert_eq!(cx.accept(engine.delete_stream("fill").await), Some(kept.len()));
}

/// Returns how many of the logs have accepted the action.
async fn act(cx: &Context, engine: &Engine, logs: &mut [Log], action: LogAction) -> usize {
    let answers = join_all(logs.iter_mut().map(|log| log.act(cx, engine, action))).await;
    answers.into_iter().flatten().count()
}
