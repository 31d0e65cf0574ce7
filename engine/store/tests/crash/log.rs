//! The smallest log that can drive a store: it has one replica, and appends one batch at a time.

use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};

use palisade_engine_format::id::{Epoch, NodeId, Offset, StorageId};
use palisade_engine_format::{
    BatchStamp, Descriptor, EpochStart, LogPoint, Member, Policy, RecordBatch, ReplicaSet,
    WallTime, Watermarks,
};
use palisade_engine_store::{
    Activity, AppendBatch, Demand, LogListener, LogSummary, OpenedLog, PayloadCheck, ReadBound,
    StartCause, StoreEvent, StoredLog, Truncation,
};

pub(crate) struct Log {
    pub(crate) stored: Rc<StoredLog>,
    summary: RefCell<LogSummary>,
    is_waiting: Cell<bool>,
}

impl LogListener for Log {
    fn demand(&self) -> Demand {
        let committed = self.watermarks().committed;
        let has_waiting = self.is_waiting.get();
        Demand { committed, has_waiting, awaits_durable: true, ..Demand::default() }
    }

    fn summary(&self, promise: Option<(Epoch, Descriptor)>) -> LogSummary {
        let summary = self.summary.borrow().clone();
        match promise {
            Some((promise, term)) => LogSummary { promise, descriptor: Some(term), ..summary },
            None => summary,
        }
    }

    fn notify(self: Rc<Self>, event: StoreEvent<'_>) {
        let summary = &mut *self.summary.borrow_mut();
        match event {
            StoreEvent::Durable(point) => {
                summary.watermarks.make_durable(point.end);
                summary.watermarks.commit(point.end);
            }
            StoreEvent::Promised(epoch, descriptor) => {
                (summary.promise, summary.descriptor) = (epoch, Some(descriptor.clone()));
            }
            StoreEvent::Failed(_) | StoreEvent::RepairDue => panic!("{event:?}"),
            _ => {}
        }
    }
}

impl Log {
    pub(crate) fn attach(OpenedLog { stored, mut summary, .. }: OpenedLog) -> Rc<Log> {
        summary.watermarks.committed = summary.watermarks.durable;
        let log = Rc::new(Log { stored, summary: summary.into(), is_waiting: Cell::new(false) });
        log.stored.attach(Rc::downgrade(&log) as Weak<dyn LogListener>);
        log
    }

    pub(crate) fn watermarks(&self) -> Watermarks {
        self.summary.borrow().watermarks
    }

    pub(crate) fn promise(&self) -> Epoch {
        self.summary.borrow().promise
    }

    pub(crate) fn next_term(&self) -> (Epoch, Descriptor) {
        let term = self.promise().term() + 1;
        let node = NodeId::STANDALONE;
        let members = vec![Member { node, storage: StorageId(1) }];
        let descriptor = Descriptor {
            term,
            set: ReplicaSet { members, ack_quorum: 1 },
            seal_sets: Vec::new(),
            policy: Policy::ServeSettled,
            loss_generation: 0,
            successors: Vec::new(),
        };
        (Epoch::named(term, node), descriptor)
    }

    /// Starts the log in a new epoch.
    pub(crate) async fn start(&self) {
        let change = self.stored.change().await;
        let (epoch, descriptor) = self.next_term();
        let start = self.watermarks().log_end;
        let activate = || {
            self.summary.borrow_mut().epochs.push(EpochStart { epoch, start });
            Some(self.stamp())
        };
        let started = change.start(StartCause::Appends, Some((epoch, descriptor)), activate).await;
        started.expect("the log starts");
    }

    fn stamp(&self) -> BatchStamp {
        let base_offset = self.watermarks().log_end;
        let epoch = self.promise();
        BatchStamp { base_offset, epoch, append_time: WallTime(1), ..BatchStamp::default() }
    }

    /// Resolves once the record is durable.
    pub(crate) async fn append(&self, record: &[u8]) {
        let stored = &self.stored;
        if stored.lifecycle().activity() == Activity::Idle {
            self.start().await;
        }
        let batch = AppendBatch::CallerOwned(RecordBatch::single(record).expect("it fits"));
        while !stored.has_space(batch.bytes()) {
            self.is_waiting.set(true);
            stored.want_space(batch.bytes());
            stored.schedule_submit();
            stored.progress().notified().await;
        }
        self.is_waiting.set(false);
        let space = stored.reserve(&batch).expect("memory is free");
        let stamp = self.stamp();
        self.summary.borrow_mut().watermarks.admit(1);
        stored.push(space, batch, &stamp);
        while self.watermarks().durable <= stamp.base_offset {
            stored.progress().notified().await;
        }
    }

    pub(crate) async fn trim(&self, to: Offset) {
        let change = self.stored.change().await;
        let apply = || self.summary.borrow_mut().watermarks.trim(to);
        change.trim(to, apply).await.expect("the trim succeeds");
    }

    /// Truncates the log within its last epoch.
    pub(crate) async fn truncate(&self, to: Offset) {
        let change = self.stored.change().await;
        let drained = change.drain().await.expect("the log drains");
        let end = LogPoint::new(self.promise(), to);
        let truncation =
            Truncation { end, is_matched: false, saves_records: false, producers: &[] };
        let apply = || self.summary.borrow_mut().watermarks.truncate(to);
        drained.truncate(truncation, apply).await.expect("the truncation succeeds");
    }

    pub(crate) async fn close(&self) {
        self.stored.change().await.close(|| {}).await.expect("the log closes");
    }

    pub(crate) async fn records(&self) -> Vec<Vec<u8>> {
        let mut from = self.watermarks().log_start;
        let mut records = Vec::new();
        while from < self.watermarks().committed {
            let read = self
                .stored
                .read_from_disk(from, 1 << 20, PayloadCheck::Now, ReadBound::Committed)
                .await;
            let read = read.expect("the log is readable");
            assert!(read.next_offset > from, "a read at {from} finds nothing");
            records.extend(read.runs.decode().iter().flatten().map(|(_, record)| record.to_vec()));
            from = read.next_offset;
        }
        records
    }
}
