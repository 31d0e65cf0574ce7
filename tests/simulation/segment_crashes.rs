//! One segment with groups in flight, crashed at every operation. The recovery scan must find every
//! durable group, accept nothing else as a group, and report no damage.

use std::cell::{Cell, RefCell};
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{Either, select};
use palisade_engine::id::{NodeId, PartitionIndex, SegmentId, StreamId};
use palisade_engine::io::arena::{Arena, Extent};
use palisade_engine::io::disk::{Disk, DiskFile, OpenMode, WriteMode};
use palisade_engine::io::runtime::Runtime;
use palisade_engine::{Epoch, Offset, PartitionId, RecordBatch, WallTime};
use palisade_engine_format::{
    BatchStamp, Chain, DurableMark, GROUP_HEADER_BYTES, NextSegment, SegmentHeader, SegmentPoint,
};
use palisade_engine_simulation::{
    PowerLoss, SimulatedDisk, SimulatedFile, SimulatedRuntime, SimulatedStorage,
};
use palisade_engine_store::{
    ReservedWrite, ScanRange, ScanReport, SegmentWriter, Tail, make_segment, open_segment,
    scan_segment, segment_path,
};

const PARTITION: PartitionId = PartitionId { stream: StreamId(7), index: PartitionIndex(0) };
const SEGMENT: SegmentId = SegmentId(0x5e6);
const FILE_BYTES: u64 = 512 << 10;
const GROUPS: usize = 24;
const DEPTH_MAX: usize = 6;
const SEEDS: u64 = 150;

/// The writer's progress, shared with its writes in flight.
#[derive(Default)]
struct Progress {
    /// Every group framed, and whether its write has resolved.
    groups: RefCell<Vec<(ReservedWrite, bool)>>,
    in_flight: Cell<usize>,
}

impl Progress {
    /// The end of the durable prefix.
    fn durable(&self) -> DurableMark {
        let groups = self.groups.borrow();
        let last = groups.iter().take_while(|(_, is_durable)| *is_durable).last();
        last.map_or(DurableMark::default(), |(reserved, _)| DurableMark {
            offset: reserved.after.offset,
            position: reserved.after.position,
        })
    }
}

struct Fixture {
    runtime: SimulatedRuntime,
    storage: SimulatedStorage,
    random: fastrand::Rng,
    progress: Rc<Progress>,
}

impl Fixture {
    fn new(seed: u64) -> Fixture {
        let runtime = SimulatedRuntime::new(seed);
        let storage = SimulatedStorage::new(&runtime);
        let random = runtime.fork_random();
        Fixture { runtime, storage, random, progress: Rc::default() }
    }

    fn disk(&self) -> SimulatedDisk {
        self.storage.disk(Arena::new(8 << 20))
    }

    fn directory() -> &'static Path {
        Path::new("/")
    }

    fn make(&self) {
        let header = SegmentHeader {
            partition: PARTITION,
            segment: SEGMENT,
            file_bytes: FILE_BYTES,
            created: WallTime(1),
        };
        let disk = self.disk();
        let made = make_segment(&disk, Fixture::directory(), &header);
        drop(self.runtime.block_on(made).expect("an empty device"));
    }

    fn writer() -> SegmentWriter {
        let made = NextSegment { segment: SEGMENT, file_bytes: FILE_BYTES };
        SegmentWriter::begin(made, Offset::ZERO, Chain::default())
    }

    /// Writes groups, several in flight, until all are written or the planned crash comes.
    fn write(&mut self, group: &Rc<dyn Runtime>) {
        let disk = self.disk();
        let crashed = self.storage.crashed();
        let mut random = self.random.fork();
        let progress = self.progress.clone();
        let write = Box::pin(async move {
            let opened =
                open_segment(&disk, Fixture::directory(), PARTITION, SEGMENT, OpenMode::Write)
                    .await;
            let (file, _) = opened.expect("it was created");
            let mut writer = Fixture::writer();
            for _ in 0..GROUPS {
                let mut extent = disk.arena().allocate(64 << 10).expect("room");
                let start = writer.point().offset;
                let filled = gather(&mut extent, start, &mut random);
                let durable = progress.durable();
                let Ok(reserved) = writer.frame(&mut extent, filled, durable) else { break };
                submit(group, &file, extent, reserved, &progress);
                let depth = random.usize(1..=DEPTH_MAX);
                while progress.in_flight.get() >= depth {
                    group.sleep(Duration::from_micros(10)).await;
                }
            }
            while progress.in_flight.get() > 0 {
                group.sleep(Duration::from_micros(10)).await;
            }
        });
        match self.runtime.block_on(select(crashed, write)) {
            Either::Left(_) | Either::Right(_) => {}
        }
    }

    /// Opens the segment in a new process and scans it.
    fn scan(&self, durable: DurableMark) -> (ScanReport, SimulatedFile) {
        let disk = self.disk();
        self.runtime.block_on(async {
            let opened =
                open_segment(&disk, Fixture::directory(), PARTITION, SEGMENT, OpenMode::Write)
                    .await;
            let (file, _) = opened.expect("it was made durable");
            let range = ScanRange {
                segment: SEGMENT,
                start: Fixture::writer().point(),
                is_chain_known: true,
                durable,
                end: None,
            };
            let mut expected = Offset::ZERO;
            let report = scan_segment(&disk, &file, range, |batch| {
                assert_eq!(batch.stamp.base_offset, expected);
                expected = batch.next_offset();
            });
            (report.await.expect("verification runs"), file)
        })
    }

    /// Checks a scan's report, and returns where the scan ended.
    fn check(&self, report: &ScanReport) -> SegmentPoint {
        let durable = self.progress.durable();
        assert!(report.corrupt.is_empty(), "{:?}", report.corrupt);
        assert!(!matches!(report.tail, Tail::CutShort { .. }), "{:?}", report.tail);
        assert!(report.end.offset >= durable.offset, "{} < {durable:?}", report.end.offset);
        let groups = self.progress.groups.borrow();
        let is_end_of_group = report.end == Fixture::writer().point()
            || groups.iter().any(|(reserved, _)| reserved.after == report.end);
        assert!(is_end_of_group, "{:?} is not the end of a group", report.end);
        report.end
    }
}

/// Fills an extent with a few batches, leaving space for the group header.
fn gather(extent: &mut Extent, start: Offset, random: &mut fastrand::Rng) -> usize {
    let mut filled = GROUP_HEADER_BYTES;
    let mut offset = start;
    for _ in 0..random.usize(1..4) {
        let mut builder = RecordBatch::builder();
        for _ in 0..random.usize(1..4) {
            let record: Vec<u8> = (0..random.usize(0..4_000)).map(|_| random.u8(..)).collect();
            builder.push(&record).expect("the records fit in a batch");
        }
        let batch = builder.finish();
        let stamp = BatchStamp {
            base_offset: offset,
            epoch: Epoch::named(1, NodeId::STANDALONE),
            append_time: WallTime(1_000 + offset.0),
            ..BatchStamp::default()
        };
        filled += batch.write_into(&mut extent.as_mut_slice()[filled..], &stamp);
        offset = Offset(offset.0 + u64::from(batch.records()));
    }
    filled
}

fn submit(
    group: &Rc<dyn Runtime>,
    file: &SimulatedFile,
    extent: Extent,
    reserved: ReservedWrite,
    progress: &Rc<Progress>,
) {
    let number = progress.groups.borrow().len();
    progress.groups.borrow_mut().push((reserved, false));
    progress.in_flight.set(progress.in_flight.get() + 1);
    let file = file.clone();
    let progress = progress.clone();
    group.spawn(Box::pin(async move {
        let write = file.write(extent.freeze(), reserved.position, WriteMode::Durable).await;
        write.expect("no fault is planned");
        progress.groups.borrow_mut()[number].1 = true;
        progress.in_flight.set(progress.in_flight.get() - 1);
    }));
}

/// Runs `check` on crashes spread over every operation, three kinds of crash each.
fn crash_everywhere(check: impl Fn(u64, Fixture)) {
    for seed in 0..SEEDS {
        let mut fixture = Fixture::new(seed);
        fixture.make();
        // The operations are the open, the header read and the group writes.
        let operations = GROUPS as u64 + 2;
        fixture.storage.crash_at(fixture.storage.operations() + 1 + seed % operations);
        let group = fixture.runtime.group();
        let writers: Rc<dyn Runtime> = Rc::new(group.clone());
        fixture.write(&writers);
        group.kill();
        match fixture.random.u8(..3) {
            0 => fixture.storage.kill_process(),
            1 => fixture.storage.lose_power(PowerLoss::Random),
            _ => {
                fixture.storage.kill_process();
                let delay = Duration::from_micros(fixture.random.u64(0..1_000));
                fixture.runtime.run_for(delay);
                fixture.storage.lose_power(PowerLoss::Random);
            }
        }
        check(seed, fixture);
    }
}

#[test]
fn scan_finds_every_durable_group_and_no_damage() {
    crash_everywhere(|_, fixture| {
        let (report, _) = fixture.scan(DurableMark::default());
        fixture.check(&report);
    });
}

#[test]
fn scan_with_a_known_durable_mark_finds_the_same_end() {
    crash_everywhere(|seed, fixture| {
        // Let late writes land first, because the file must not change between the scans.
        fixture.runtime.run_for(Duration::from_secs(1));
        let (without, _) = fixture.scan(DurableMark::default());
        let (with, _) = fixture.scan(fixture.progress.durable());

        fixture.check(&with);
        assert_eq!(with.end, without.end, "seed {seed}");
    });
}

/// L6: the tail is synced before it is served, so it survives a later power loss.
#[test]
fn synced_end_is_never_lost_again() {
    crash_everywhere(|seed, fixture| {
        let (before, file) = fixture.scan(DurableMark::default());
        fixture.runtime.block_on(file.sync()).expect("no fault is planned");
        fixture.storage.lose_power(PowerLoss::Random);
        let (after, _) = fixture.scan(DurableMark::default());

        let before = fixture.check(&before);
        let after = fixture.check(&after);
        // Late writes may have added groups, but none may be lost.
        assert!(after.position >= before.position, "seed {seed}: {after:?} < {before:?}");
    });
}

#[test]
fn scans_end_before_torn_and_missing_groups() {
    let clean = Cell::new(0);
    let torn = Cell::new(0);
    let short = Cell::new(0);
    crash_everywhere(|_, fixture| {
        let (report, _) = fixture.scan(DurableMark::default());
        let count = match report.tail {
            Tail::Clean => &clean,
            _ => &torn,
        };
        count.set(count.get() + 1);
        let framed = fixture.progress.groups.borrow().len() as u64;
        short.set(short.get() + u32::from(report.end.group < framed));
    });

    // Check that the crashes really interrupt writes.
    assert!(clean.get() > 10 && torn.get() > 10 && short.get() > 30);
}

#[test]
#[should_panic(expected = "< DurableMark")]
fn check_fails_when_a_durable_group_is_gone() {
    let mut fixture = Fixture::new(1);
    fixture.make();
    let group: Rc<dyn Runtime> = Rc::new(fixture.runtime.group());
    fixture.write(&group);
    let position = fixture.progress.groups.borrow().last().expect("groups were written").0.position;
    let path = segment_path(Fixture::directory(), SEGMENT);
    fixture.storage.corrupt(&path, position, &[0; GROUP_HEADER_BYTES]).expect("the file exists");

    let (report, _) = fixture.scan(DurableMark::default());
    fixture.check(&report);
}
