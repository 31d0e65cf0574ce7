//! The intact data directories that the fuzzer damages.

use std::path::PathBuf;
use std::sync::LazyLock;

use bytes::Bytes;
use futures_util::future::join_all;
use palisade_engine::{AppendOptions, EngineConfig, Offset, Partition, Producer};
use palisade_tests::slow_partitions::{FEW_PARTITIONS, small_journal};
use palisade_tests::world::name;
use palisade_tests::{SimulatedWorld, SlowPartitions, World, batch};

use super::structures::Structure;

/// The first has segment files, and the others are packed.
pub(super) const PARTITIONS: usize = 3;

/// A directory after a clean close, and one after a kill.
pub(super) static SAMPLES: LazyLock<[Vec<SampleFile>; 2]> =
    LazyLock::new(|| [false, true].map(build));

pub(super) struct SampleFile {
    pub(super) path: PathBuf,
    pub(super) bytes: Vec<u8>,
    pub(super) structures: Vec<Structure>,
}

/// Keeps the files and the memory small, because each input pays for them.
pub(crate) fn small_engine(config: &mut EngineConfig) {
    small_journal(config);
    config.arena_bytes = 2 << 20;
    config.settings.segment_bytes = config.settings.first_segment_bytes;
}

/// The record that a partition has at `offset`.
pub(super) fn record(partition: &Partition, offset: Offset) -> Bytes {
    format!("{}@{offset};", partition.name()).repeat(100).into()
}

fn build(is_killed: bool) -> Vec<SampleFile> {
    let world = SimulatedWorld::new(1);
    let engine = world.open_as(small_engine).expect("the engine opens");
    world.run(async {
        let open = async |name| engine.open_partition(&name).await.expect("it opens");
        let mut partitions = vec![open(SlowPartitions::name(0)).await];
        append_rounds(&partitions, 3).await;
        partitions[0].roll().await.expect("no fault occurs");
        append_rounds(&partitions, 2).await;
        join_all((1..FEW_PARTITIONS).map(|index| open(name(&format!("empty/{index}"))))).await;
        partitions.extend(join_all((1..PARTITIONS).map(SlowPartitions::name).map(open)).await);
        append_rounds(&partitions, 20).await;
        partitions[1].trim(Offset(2)).await.expect("no fault occurs");
        append_rounds(&partitions, 3).await;
    });
    match is_killed {
        true => world.kill(engine),
        false => world.close(engine),
    }
    let read = |path: PathBuf| {
        let bytes = world.read_file(&path);
        SampleFile { path, structures: Structure::find_all(&bytes), bytes }
    };
    world.files().into_iter().map(read).collect()
}

async fn append_rounds(partitions: &[Partition], rounds: usize) {
    let append = async |partition: &Partition| {
        let offset = partition.watermarks().log_end;
        let producer = Producer { id: 1, epoch: 1, sequence: offset.0 };
        let options = AppendOptions { producer, ..AppendOptions::default() };
        let appended = partition.append(batch(&[record(partition, offset)]), options).await;
        appended.expect("no fault occurs");
    };
    for _ in 0..rounds {
        join_all(partitions.iter().map(append)).await;
    }
}
