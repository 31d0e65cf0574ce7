//! The simulated operator who deletes records: trims, changes of a stream's settings, and more
//! retention passes than an engine would start in a short run.

use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use fastrand::Rng;
use futures_util::future::{Either, select};
use palisade_engine::Offset;
use palisade_engine::io::runtime::Runtime;
use palisade_sidecar_metadata::state::{AlterStream, Command};

use super::clients::TIMEOUT;
use super::grants;
use super::history::{Event, Log};
use super::world::Cluster;

/// Trims one partition at random intervals.
pub(super) async fn trim(cluster: Rc<Cluster>, log: Log, mut random: Rng) {
    while !cluster.is_healed.get() {
        cluster.outside.sleep(Duration::from_millis(random.u64(500..4_000))).await;
        let Some(replica) = cluster.choose_replica(log) else { continue };
        let watermarks = replica.partition.watermarks();
        let to = random.u64(watermarks.log_start.0..=watermarks.committed.0);
        cluster.note(Event::TrimRequested { log, to });
        let trimming = pin!(replica.partition.trim(Offset(to)));
        if let Either::Left((Ok(_), _)) = select(trimming, cluster.outside.sleep(TIMEOUT)).await
            && let Some(epoch) = replica.partition.epoch()
        {
            cluster.note(Event::Deleted { log, epoch, to });
        }
    }
}

/// Applies retention to one partition at random intervals.
pub(super) async fn expire(cluster: Rc<Cluster>, log: Log, mut random: Rng) {
    while !cluster.is_healed.get() {
        cluster.outside.sleep(Duration::from_millis(random.u64(100..1_500))).await;
        let Some(replica) = cluster.choose_replica(log) else { continue };
        let partition = &replica.partition;
        let epoch = replica.partition.epoch();
        let served = epoch.filter(|epoch| cluster.is_ready(log, *epoch));
        let before = partition.watermarks().log_start;
        let pass = pin!(partition.apply_retention());
        if let Either::Left((Ok(to), _)) = select(pass, cluster.outside.sleep(TIMEOUT)).await
            && let Some(epoch) = served.filter(|_| to > before && partition.epoch() == served)
        {
            cluster.expirations.set(cluster.expirations.get() + 1);
            cluster.note(Event::Deleted { log, epoch, to: to.0 });
        }
    }
}

/// Sets and lifts the retention limits of random streams, and changes their segment size.
pub(super) async fn change_settings(cluster: Rc<Cluster>, mut random: Rng) {
    while !cluster.is_healed.get() {
        cluster.outside.sleep(Duration::from_millis(random.u64(1..800))).await;
        let logs = cluster.logs();
        let (chosen, _) = logs[random.usize(..logs.len())];
        let (bytes, ms) = match random.u8(..5) {
            0 => (random.u64(1..128 << 10), 0),
            1 => (0, random.u64(1..1_000)),
            _ => (0, 0),
        };
        let alter = AlterStream {
            stream: grants::listed(chosen).stream,
            expected_version: None,
            policy: None,
            segment_bytes: random.choice([0, 96 << 10, 256 << 10]),
            retention_bytes: Some(bytes),
            retention_ms: Some(ms),
        };
        if cluster.metadata().propose(Command::AlterStream(alter)).is_err() {
            continue;
        }
        for (_, known) in logs.iter().filter(|(id, _)| id.stream == chosen.stream) {
            cluster.note(Event::RetentionSet { log: known.log, is_limited: bytes + ms > 0 });
        }
        cluster.push_to_all();
    }
}
