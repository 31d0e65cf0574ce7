//! Crashes a collector, without a store or a log, at every disk operation of a merge and a
//! collection. The table must then lead to every batch that its rows need.

use std::collections::BTreeMap;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{Either, LocalBoxFuture, select};
use palisade_engine_format::id::{
    Epoch, NodeId, Offset, PartitionId, PartitionIndex, PartitionName, Position, SegmentId,
    StorageId, StreamId,
};
use palisade_engine_format::producers::ProducerList;
use palisade_engine_format::rules::{Rules, StorageRule};
use palisade_engine_format::{
    BatchStamp, Checkpoint, DirectoryMode, IDENTITY, Identity, PackedSegment, RecordBatch,
    SuspectFlags, WallTime,
};
use palisade_engine_io::disk::{Disk, DiskError, DiskFile, OpenMode};
use palisade_engine_io::runtime::Runtime;
use palisade_engine_io::{AnyDisk, Environment};
use palisade_engine_simulation::{PowerLoss, SimulatedMachine, SimulatedRuntime};

use super::Pack;
use super::collector::{PackCollector, PackOwner};
use super::packs::Packs;
use super::writer::{PackWriter, describe_batches};
use crate::environment::{ShardEnv, StoreSetup};
use crate::limits::ShardLimits;
use crate::parts::files::layout::Layout;
use crate::parts::table::load::load_table;
use crate::parts::table::state::{Row, TableChange};
use crate::settings::PartitionSettings;

const DIRECTORY: &str = "/data";
const ARENA_BYTES: usize = 1 << 20;
const SEGMENT: SegmentId = SegmentId(7);

/// Each pack has one batch. The first two are garbage, and the others are enough for a merge.
const PACKS: u64 = 35;
const LOG_START: Offset = Offset(2);

/// An owner whose rows are always saved, and which reuses no file.
struct SavedRows;

impl PackOwner for SavedRows {
    fn unsaved_rows(&self) -> usize {
        0
    }

    fn save_rows(&self) -> LocalBoxFuture<'_, Result<(), DiskError>> {
        Box::pin(async { Ok(()) })
    }

    fn offer_file(&self, _: &Pack) -> bool {
        false
    }
}

fn new_packs(machine: &SimulatedMachine, rules: Rules) -> Rc<Packs> {
    let Environment { disk, runtime, clock, .. } = machine.environment(ARENA_BYTES);
    let setup = StoreSetup {
        disk: AnyDisk::new(disk),
        runtime,
        clock,
        directory: DIRECTORY.into(),
        shard: Layout::first(1).shard(Path::new(DIRECTORY), 0),
        is_standalone: true,
        rules,
        limits: ShardLimits::default(),
        counters: Arc::default(),
        waker: Arc::default(),
        seed: 1,
    };
    Packs::new(ShardEnv::new(&setup, None), setup.shard, 1)
}

fn batch_at(offset: u64) -> Vec<u8> {
    let batch = RecordBatch::single(&offset.to_le_bytes()).unwrap();
    let append_time = WallTime(offset + 1);
    let stamp = BatchStamp { base_offset: Offset(offset), append_time, ..BatchStamp::default() };
    let mut bytes = vec![0; batch.bytes()];
    batch.write_into(&mut bytes, &stamp);
    bytes
}

fn row_with(segment: &PackedSegment) -> TableChange {
    let partition = PartitionId { stream: StreamId(1), index: PartitionIndex(0) };
    let checkpoint = Checkpoint {
        sequence: 1,
        partition,
        stream_name: "s/0".parse::<PartitionName>().unwrap().stream,
        clean: true,
        log_start: LOG_START,
        next_offset: segment.end_offset,
        committed: segment.end_offset,
        promise: Epoch::NONE,
        descriptor: None,
        loss_generation: 0,
        epochs: Vec::new(),
        producers: ProducerList::default(),
        closed: vec![segment.as_closed()],
        quarantined: Vec::new(),
        active: None,
        next: None,
        settings: PartitionSettings::default().to_stored(),
        journal: None,
        doubt: SuspectFlags::default(),
        committed_generation: 0,
        boot: None,
    };
    TableChange::Row(partition, Row::of(&checkpoint))
}

async fn fill(packs: &Packs) -> Result<(), DiskError> {
    let io = &packs.reader.io;
    let mode = DirectoryMode::Standalone;
    let identity = Identity { mode, node: NodeId::STANDALONE, storage: StorageId(1) };
    io.disk.create_directory(Path::new(DIRECTORY)).await?;
    io.disk.sync_directory(Path::new("/")).await?;
    let file = io.open(&Path::new(DIRECTORY).join(IDENTITY), OpenMode::CreateNew).await?;
    io.write(&file, Position::ZERO, &identity.encode()).await?;
    file.sync().await?;
    packs.table.write_snapshot().await?;

    let mut segment = PackedSegment::empty(SEGMENT, Offset::ZERO);
    let mut changes = Vec::new();
    for batch in (0..PACKS).map(batch_at) {
        let pack = packs.new_pack();
        let (first_time, run) = describe_batches(SEGMENT, &batch);
        let mut writer = PackWriter::create(io, &pack, 1, batch.len() as u64).await?;
        writer.push(&run, &batch);
        changes.push(TableChange::Pack(writer.finish(true).await?));
        segment.extend(pack.sequence, first_time, &run);
    }
    changes.push(row_with(&segment));
    packs.commit(changes, None).await
}

/// Returns whether the packs that the table on disk names have all batches from the log start on.
async fn has_live_batches(packs: &Packs) -> bool {
    let directory = packs.table.directory();
    let table = load_table(&packs.reader.io, directory).await.unwrap().expect("it was written");
    let mut found = BTreeMap::new();
    for pack in table.packs.into_iter().map(|entry| Pack::new(directory, entry)) {
        let mut runs = Vec::new();
        if packs.reader.for_each_run(&pack, |run| runs.push(run)).await.is_err() {
            return false;
        }
        for run in runs.iter().filter(|run| run.next_offset > LOG_START) {
            found.insert(run.base_offset, packs.reader.run(&pack, run).await.unwrap());
        }
    }
    found.into_values().flatten().eq((LOG_START.0..PACKS).flat_map(batch_at))
}

/// Returns whether the live batches survive a crash at `operation`, or `None` if the collector has
/// ended before it.
fn survives_crash_at(operation: u64, rules: Rules) -> Option<bool> {
    let runtime = SimulatedRuntime::new(operation);
    let machine = SimulatedMachine::alone(&runtime);
    let packs = new_packs(&machine, rules);
    runtime.block_on(fill(&packs)).unwrap();
    let owner: Rc<dyn PackOwner> = Rc::new(SavedRows);
    let collector = PackCollector::new(packs.clone(), Rc::downgrade(&owner));

    machine.storage().crash_at(machine.storage().operations() + operation);
    collector.request_erasure();
    collector.collect_if_due();
    let ended = select(machine.storage().crashed(), runtime.sleep(Duration::from_secs(5)));
    let has_crashed = matches!(runtime.block_on(ended), Either::Left(_));
    assert!(
        has_crashed || packs.table.state().packs().len() == 2,
        "one merge leaves one pack over"
    );
    machine.storage().cancel_crash();
    machine.lose_power(PowerLoss::Mixed);

    let survives = runtime.block_on(has_live_batches(&new_packs(&machine, rules)));
    assert!(has_crashed || survives);
    has_crashed.then_some(survives)
}

#[test]
fn crash_at_any_operation_loses_no_live_batch() {
    let outcomes = (1..).map_while(|operation| survives_crash_at(operation, Rules::default()));

    assert_eq!(outcomes.enumerate().find(|(_, survives)| !survives), None);
}

#[test]
fn deleting_a_pack_before_its_commit_is_caught() {
    let rules = Rules::without_storage_rule(StorageRule::CommitBeforeDelete);

    assert!((1..).map_while(|operation| survives_crash_at(operation, rules)).any(|it| !it));
}
