//! A random workload on an open partition: appends, reads, trims, truncations, rolls and pauses,
//! all recorded in the model.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use palisade_engine::error::{AppendError, ChangeError, ReadError};
use palisade_engine::io::runtime::Runtime;
use palisade_engine::{
    AppendOptions, Durability, Engine, Offset, Partition, Read, RecordBatch, Wait,
};
use palisade_engine_simulation::FaultKind;

use crate::model::Model;
use crate::world::{NEIGHBOURS_RECORD, Opened, World, boundaries, read_all, seeds};

/// The virtual time after which an unanswered append counts as hung.
const TIMEOUT: Duration = Duration::from_secs(600);

/// The neighbours' groups must reach the journal within this time.
const JOURNAL_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a neighbour pauses between two appends.
const NEIGHBOURS_PAUSE: Duration = Duration::from_micros(100);

/// The maximum number of records in a batch.
const RECORDS_MAX: usize = 4;

/// A run in progress.
pub(crate) struct Workload<'a> {
    world: &'a World,
    engine: Engine,
    partition: Partition,
    runtime: Rc<dyn Runtime>,
    model: Rc<RefCell<Model>>,
    outstanding: Rc<Cell<usize>>,
    random: fastrand::Rng,
    /// Whether faults are injected, so that errors caused by them are expected.
    expects_faults: bool,
    /// A truncation refused on a full disk may be in effect until the next crash, which the model
    /// cannot express.
    may_truncate: bool,
    /// The tail reader stops when the run does.
    is_over: Rc<Cell<bool>>,
}

impl<'a> Workload<'a> {
    pub(crate) fn new(world: &'a World, opened: &Opened) -> Workload<'a> {
        Workload {
            world,
            engine: opened.engine.clone(),
            partition: opened.partition.clone(),
            runtime: Rc::new(world.machine.group()),
            model: world.model.clone(),
            outstanding: Rc::default(),
            random: world.random.borrow_mut().fork(),
            expects_faults: false,
            may_truncate: true,
            is_over: Rc::default(),
        }
    }

    /// Accepts the errors that this kind of fault causes.
    pub(crate) fn expecting(self, fault: FaultKind) -> Workload<'a> {
        Workload { expects_faults: true, may_truncate: fault != FaultKind::NoSpace, ..self }
    }

    /// Takes `steps` random steps, then waits for every answer.
    pub(crate) async fn run(&mut self, steps: usize) {
        let truncates = self.may_truncate && self.random.bool();
        if !truncates {
            self.start_tail_reader();
        }
        if self.random.u8(..3) > 0 {
            self.start_neighbours();
        }
        self.take_steps(steps, truncates).await;
    }

    /// Starts a tail reader and the neighbours, and waits until their groups use the journal.
    pub(crate) async fn crowd(&self, opened: &Opened) {
        self.start_tail_reader();
        self.start_neighbours();
        let deadline = self.world.runtime.now() + JOURNAL_TIMEOUT;
        while opened.journal_frames() == 0 {
            assert!(self.world.runtime.now() < deadline, "the journal is not used");
            self.runtime.sleep(NEIGHBOURS_PAUSE).await;
        }
    }

    /// Takes random steps alongside the tasks already started. `truncates` must be false if a tail
    /// reader is running.
    pub(crate) async fn take_steps(&mut self, steps: usize, truncates: bool) {
        for _ in 0..steps {
            match self.random.u8(..100) {
                0..60 => self.append(),
                60..70 => self.drain().await,
                70..78 => self.read().await,
                78..82 => self.trim().await,
                82..88 => self.roll().await,
                88..91 if truncates => self.truncate().await,
                91..93 => self.flood(),
                _ => self.pause().await,
            }
        }
        self.drain().await;
        self.is_over.set(true);
    }

    /// Takes each kind of step in a fixed order. The flood causes a roll with groups in flight.
    pub(crate) async fn run_each_kind(&mut self) {
        (0..6).for_each(|_| self.append());
        self.flood();
        self.drain().await;
        self.trim().await;
        (0..3).for_each(|_| self.append());
        self.roll().await;
        (0..3).for_each(|_| self.append());
        self.read().await;
        self.truncate().await;
        (0..3).for_each(|_| self.append());
        self.drain().await;
    }

    fn append(&mut self) {
        let records = (0..self.random.usize(1..=RECORDS_MAX)).map(|_| self.record()).collect();
        let durability = match self.random.u8(..4) {
            0 => Durability::Accepted,
            1 => Durability::Local,
            _ => Durability::Committed,
        };
        self.append_records(records, durability);
    }

    /// Appends enough `Accepted` data that several groups are written with a deferred sync.
    fn flood(&mut self) {
        for _ in 0..self.random.usize(2..6) {
            let records = (0..5).map(|_| self.random_bytes(15_000..40_000)).collect();
            self.append_records(records, Durability::Accepted);
        }
    }

    fn append_records(&mut self, records: Vec<Bytes>, durability: Durability) {
        let mut batch = RecordBatch::builder();
        for record in &records {
            batch.push(record).expect("the records fit in a batch");
        }
        let options = AppendOptions { durability, ..AppendOptions::default() };
        // Record it before the call, because the order of calls is the order of offsets.
        let number = self.model.borrow_mut().submit(records);
        let append = self.partition.append(batch.finish(), options);
        let model = self.model.clone();
        let outstanding = self.outstanding.clone();
        outstanding.set(outstanding.get() + 1);
        self.runtime.spawn(Box::pin(async move {
            let answer = append.await;
            outstanding.set(outstanding.get() - 1);
            let mut model = model.borrow_mut();
            match answer {
                Ok(appended) => {
                    let is_durable = durability != Durability::Accepted;
                    let base_offset = appended.base_offset.0;
                    let noted = model.acknowledge(number, base_offset, is_durable);
                    noted.expect("the offset is unused");
                }
                Err(AppendError::Unknown { .. }) => {}
                Err(_) => model.refuse(number),
            }
        }));
    }

    /// A random record: usually small, sometimes empty, sometimes large.
    fn record(&mut self) -> Bytes {
        match self.random.u8(..20) {
            0 => Bytes::new(),
            1 => self.random_bytes(8_000..40_000),
            _ => self.random_bytes(1..3_000),
        }
    }

    fn random_bytes(&mut self, lengths: std::ops::Range<usize>) -> Bytes {
        let mut bytes = vec![0; self.random.usize(lengths)];
        self.random.fill(&mut bytes);
        bytes.into()
    }

    /// Waits until every append has its answer, and those that were only accepted are committed,
    /// too.
    async fn drain(&mut self) {
        let deadline = self.world.runtime.now() + TIMEOUT;
        while self.outstanding.get() > 0 || !self.is_settled() {
            assert!(
                self.world.runtime.now() < deadline,
                "{} appends without an answer: {:?}, stopped {:?}",
                self.outstanding.get(),
                self.partition.watermarks(),
                self.partition.stopped(),
            );
            self.runtime.sleep(Duration::from_micros(50)).await;
        }
    }

    fn is_settled(&self) -> bool {
        let watermarks = self.partition.watermarks();
        watermarks.committed == watermarks.log_end || self.partition.stopped().is_some()
    }

    /// Reads a little from a random offset.
    async fn read(&mut self) {
        let watermarks = self.partition.watermarks();
        let from = self.draw_offset(watermarks.log_start, watermarks.committed);
        let read = Read { bytes_max: 16 << 10, ..Read::from(from) };
        match self.partition.read(read).await {
            Ok(answer) => {
                assert!(
                    answer.next_offset <= answer.watermarks.committed,
                    "an uncommitted record was served"
                );
                for batch in &answer.batches {
                    serve(&self.model, batch.iter(), watermarks.log_start);
                }
            }
            Err(ReadError::Disk(_)) if self.expects_faults => {}
            Err(error) => panic!("a read at {from}: {error}"),
        }
    }

    async fn trim(&mut self) {
        let watermarks = self.partition.watermarks();
        let to = self.draw_offset(watermarks.log_start, watermarks.committed);
        self.model.borrow_mut().submit_trim(to.0);
        match self.partition.trim(to).await {
            Ok(log_start) => self.model.borrow_mut().acknowledge_trim(log_start.0),
            Err(error) => self.expect_refusal("trim", &error),
        }
    }

    async fn roll(&mut self) {
        match self.partition.roll().await {
            Ok(_) => {}
            Err(error) => self.expect_refusal("roll", &error),
        }
    }

    fn expect_refusal(&self, change: &str, error: &ChangeError) {
        let is_expected = match error {
            ChangeError::Stopped { .. } | ChangeError::DiskFull { .. } => self.expects_faults,
            _ => false,
        };
        assert!(is_expected, "a {change}: {error}");
    }

    /// Truncates the log at a random batch boundary, with no append in flight.
    async fn truncate(&mut self) {
        self.drain().await;
        if self.partition.stopped().is_some() {
            return;
        }
        let found = match read_all(&self.partition).await {
            Ok(found) => found,
            Err(error) if self.expects_faults => {
                assert!(matches!(error, ReadError::Disk(_)), "{error}");
                return;
            }
            Err(error) => panic!("the whole log: {error}"),
        };
        self.world.check_found(&found);
        let candidates: Vec<Offset> = boundaries(&found)
            .into_iter()
            .filter(|offset| offset.0 >= found.log_start)
            .chain([Offset(found.committed)])
            .collect();
        let to = candidates[self.random.usize(..candidates.len())];
        self.model.borrow_mut().submit_truncation(to.0);
        let answer = self.partition.truncate(to).await;
        match answer {
            Ok(_) => self.model.borrow_mut().finish_truncation(true),
            // The truncation may or may not be durable. This run appends nothing more.
            Err(ChangeError::Stopped { .. }) if self.expects_faults => {}
            Err(error) => {
                self.expect_refusal("truncation", &error);
                self.model.borrow_mut().finish_truncation(false);
            }
        }
    }

    async fn pause(&mut self) {
        let pause = Duration::from_micros(self.random.u64(1..5_000));
        self.runtime.sleep(pause).await;
    }

    fn draw_offset(&mut self, start: Offset, end: Offset) -> Offset {
        Offset(self.random.u64(start.0..=end.0))
    }

    /// Starts other partitions appending, so that all small groups go through the journal.
    fn start_neighbours(&self) {
        for (number, known_end) in self.world.neighbours.iter().cloned().enumerate() {
            let engine = self.engine.clone();
            let name = self.world.neighbour(number);
            let runtime = self.runtime.clone();
            let is_over = self.is_over.clone();
            self.runtime.spawn(Box::pin(async move {
                let Ok(partition) = engine.open_partition(&name).await else { return };
                while !is_over.get() {
                    let batch = RecordBatch::single(NEIGHBOURS_RECORD).expect("a short record");
                    let appended = partition.append(batch, AppendOptions::default()).await;
                    let Ok(appended) = appended else { return };
                    known_end.set(known_end.get().max(appended.base_offset.0 + 1));
                    runtime.sleep(NEIGHBOURS_PAUSE).await;
                }
            }));
        }
    }

    /// Starts a reader that tails the log. The records that it is served must never be lost.
    fn start_tail_reader(&self) {
        let partition = self.partition.clone();
        let model = self.model.clone();
        let expects_faults = self.expects_faults;
        let is_over = self.is_over.clone();
        self.runtime.spawn(Box::pin(async move {
            let mut next = partition.watermarks().log_start;
            loop {
                let read = Read { bytes_max: 16 << 10, wait: Wait::Forever, ..Read::from(next) };
                match partition.read(read).await {
                    _ if is_over.get() => return,
                    Ok(answer) => {
                        for batch in &answer.batches {
                            assert!(batch.base_offset() <= next, "a gap before {next}");
                            serve(&model, batch.iter(), next);
                            next = batch.next_offset();
                        }
                    }
                    Err(ReadError::BelowLogStart { log_start, .. }) => next = log_start,
                    Err(ReadError::Closed) => return,
                    Err(ReadError::Disk(_)) if expects_faults => return,
                    Err(error) => panic!("a tail read at {next}: {error}"),
                }
            }
        }));
    }
}

/// Records the served records from `from` on in the model.
fn serve<'a>(
    model: &RefCell<Model>,
    records: impl Iterator<Item = (Offset, &'a [u8])>,
    from: Offset,
) {
    for (offset, record) in records.filter(|(offset, _)| *offset >= from) {
        let noted = model.borrow_mut().serve(offset.0, Bytes::copy_from_slice(record));
        noted.expect("served records never change");
    }
}

/// L11: every acknowledged offset stays readable while its group moves from memory to the journal
/// and to a segment.
#[test]
fn tail_is_read_without_a_gap_while_groups_move_from_journal_to_segment() {
    for seed in seeds(0..10) {
        let world = World::new(seed);
        world.run(async {
            let opened = world.open().await.expect("an empty device");
            let mut workload = Workload::new(&world, &opened);
            workload.crowd(&opened).await;
            let frames = opened.journal_frames();

            workload.take_steps(100, false).await;

            let shards = opened.engine.metrics().shards;
            assert!(opened.journal_frames() > frames, "seed {seed}: {shards:?}");
            let is_flushed = opened.engine.metrics().shards.iter().any(|shard| shard.flushes > 0);
            let is_stored = shards.iter().any(|shard| shard.stored_groups > 0);
            assert!(is_stored || is_flushed, "seed {seed}: {shards:?}");
            world.check(&opened.partition).await;
        });
    }
}
