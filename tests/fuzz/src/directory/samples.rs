//! The intact data directories that the fuzzer damages.

use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use palisade_engine::{AppendOptions, EngineConfig, Offset, Partition, Producer};
use palisade_tests::slow_partitions::{FEW_PARTITIONS, medium_journal, small_journal};
use palisade_tests::world::name;
use palisade_tests::{SimulatedWorld, SlowPartitions, World, batch};

use super::structures::Structure;

/// The first has segment files, and the others are packed.
pub(super) const PARTITIONS: usize = 3;

/// The records of a sample, and with them the kinds of its files.
#[derive(Clone, Copy, Debug)]
pub(super) enum Workload {
    /// Short records go through the circular journal, and are copied into packs.
    Short,
    /// Long records go to bulk files, which become packs.
    Long,
}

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

impl Workload {
    /// Returns a directory after a clean close, or after a kill.
    pub(super) fn sample(self, is_killed: bool) -> &'static [SampleFile] {
        static SAMPLES: [[OnceLock<Vec<SampleFile>>; 2]; 2] =
            [const { [const { OnceLock::new() }; 2] }; 2];
        SAMPLES[self as usize][usize::from(is_killed)].get_or_init(|| build(self, is_killed))
    }

    pub(super) fn configure(self, config: &mut EngineConfig) {
        small_engine(config);
        if let Workload::Long = self {
            medium_journal(config);
            config.arena_bytes = 8 << 20;
        }
    }

    /// The record that a partition has at `offset`.
    pub(super) fn record(self, partition: &Partition, offset: Offset) -> Bytes {
        let is_long = matches!(self, Workload::Long) && partition.id().index.0 > 0;
        format!("{}@{offset};", partition.name()).repeat(if is_long { 2_800 } else { 100 }).into()
    }
}

fn build(workload: Workload, is_killed: bool) -> Vec<SampleFile> {
    let world = SimulatedWorld::new(1);
    let engine = world.open_as(|config| workload.configure(config)).expect("the engine opens");
    let partitions = world.run(async {
        let open = async |name| engine.open_partition(&name).await.expect("it opens");
        let mut partitions = vec![open(SlowPartitions::name(0)).await];
        append_rounds(workload, &partitions, 3).await;
        partitions[0].roll().await.expect("no fault occurs");
        append_rounds(workload, &partitions, 2).await;
        join_all((1..FEW_PARTITIONS).map(|index| open(name(&format!("empty/{index}"))))).await;
        partitions.extend(join_all((1..PARTITIONS).map(SlowPartitions::name).map(open)).await);
        partitions
    });
    match workload {
        Workload::Short => world.run(append_rounds(workload, &partitions, 20)),
        Workload::Long => {
            // The pauses let the simulated disk create the bulk files.
            let has_pack = (0..100).any(|_| {
                world.run(append_rounds(workload, &partitions[1..], 1));
                world.runtime().run_for(Duration::from_millis(5));
                engine.metrics().shards[0].in_place_bytes > 0
            });
            assert!(has_pack, "{:?}", engine.metrics().shards);
        }
    }
    world.run(partitions[1].trim(Offset(2))).expect("no fault occurs");
    world.run(append_rounds(workload, &partitions, 3));
    if is_killed {
        world.kill(engine)
    } else {
        world.close(engine)
    }
    files_of(&world)
}

pub(super) fn files_of(world: &SimulatedWorld) -> Vec<SampleFile> {
    let read = |path: PathBuf| {
        let bytes = world.read_file(&path);
        SampleFile { path, structures: Structure::find_all(&bytes), bytes }
    };
    world.files().into_iter().map(read).collect()
}

async fn append_rounds(workload: Workload, partitions: &[Partition], rounds: usize) {
    let append = async |partition: &Partition| {
        let offset = partition.watermarks().log_end;
        let producer = Producer { id: 1, epoch: 1, sequence: offset.0 };
        let options = AppendOptions { producer, ..AppendOptions::default() };
        let record = workload.record(partition, offset);
        partition.append(batch(&[record]), options).await.expect("no fault occurs");
    };
    for _ in 0..rounds {
        join_all(partitions.iter().map(append)).await;
    }
}
