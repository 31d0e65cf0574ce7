//! What all parts of a run share: the machine, the errors that are acceptable now, and the budget.

use std::cell::Cell;
use std::fmt::{Arguments, Debug};
use std::time::Duration;

use palisade_engine::compaction::CompactionError;
use palisade_engine::error::{AppendError, ChangeError, CreateError, OpenError};
use palisade_engine::groups::GroupError;
use palisade_engine::keyed::StateError;
use palisade_engine::queue::QueueError;
use palisade_engine::status::SetAsideReason;

use super::costs::{WriteBudget, used_bytes};
use super::machine::Machine;

/// The engine must notice free space within this time.
const RESUME_AFTER: Duration = Duration::from_secs(5);

pub(super) struct Context {
    pub(super) machine: Machine,
    pub(super) budget: WriteBudget,
    is_disk_limited: Cell<bool>,
    was_disk_full: Cell<bool>,
    is_traced: bool,
}

impl Context {
    pub(super) fn new(machine: Machine, is_traced: bool) -> Context {
        let (budget, is_disk_limited, was_disk_full) = Default::default();
        Context { machine, budget, is_disk_limited, was_disk_full, is_traced }
    }

    pub(super) fn trace(&self, line: Arguments<'_>) {
        if let Some(world) = self.machine.simulation().filter(|_| self.is_traced) {
            eprintln!("{:.4?} {line}", world.runtime().now());
        }
    }

    /// Shrinks a simulated disk, as if another program had taken all but `free_bytes`.
    pub(super) fn limit_disk(&self, free_bytes: u64) {
        if let Some(world) = self.machine.simulation() {
            self.trace(format_args!("{} bytes used, {free_bytes} free", used_bytes(world)));
            world.storage().set_capacity_bytes(used_bytes(world) + free_bytes);
            self.is_disk_limited.set(true);
        }
    }

    pub(super) async fn restore_disk(&self) {
        if let Some(world) = self.machine.simulation().filter(|_| self.is_disk_limited.get()) {
            self.trace(format_args!("the disk has space again"));
            world.storage().set_capacity_bytes(1 << 40);
            self.machine.pause(RESUME_AFTER).await;
            self.is_disk_limited.set(false);
        }
    }

    pub(super) fn was_disk_full(&self) -> bool {
        self.was_disk_full.get()
    }

    /// Returns `None` if a call was refused because a limited disk is full. Any other error fails
    /// the run.
    #[track_caller]
    pub(super) fn accept<T>(&self, result: Result<T, impl Refusal>) -> Option<T> {
        if let Err(error) = &result {
            self.trace(format_args!("refused: {error:?}"));
            assert!(error.is_disk_full(), "unexpected error: {error:?}");
            assert!(self.is_disk_limited.get(), "the disk has space, but: {error:?}");
            self.was_disk_full.set(true);
        }
        result.ok()
    }
}

/// An error that may report a full disk.
pub(super) trait Refusal: Debug {
    fn is_disk_full(&self) -> bool;
}

macro_rules! refusals {
    ($($error:ty: $($pattern:pat => $is_full:expr),+;)*) => {$(
        impl Refusal for $error {
            fn is_disk_full(&self) -> bool {
                match self { $($pattern => $is_full,)+ _ => false }
            }
        }
    )*};
}

refusals! {
    AppendError: Self::DiskFull { .. } => true;
    ChangeError: Self::DiskFull { .. } => true;
    CompactionError: Self::Change(it) => it.is_disk_full(), Self::Disk(it) => it.is_full();
    OpenError: Self::DiskFull { .. } => true;
    CreateError: Self::Disk(it) => it.is_full();
    SetAsideReason: Self::Disk(it) => it.is_full();
    StateError: Self::Append(it) => it.is_disk_full();
    GroupError: Self::State(it) => it.is_disk_full();
    QueueError: Self::State(it) => it.is_disk_full(), Self::Send(it) => it.is_disk_full();
}
