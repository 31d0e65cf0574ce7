//! Starts a [`ShardMain`] on a running shard, with that shard's disk, transport and runtime.
//!
//! The shard stores its environment type-erased, so the task must be instantiated for that type
//! before it is sent.

use std::any::{Any, TypeId};
use std::rc::Rc;
use std::time::Duration;

use palisade_engine_io::blocking::{BlockingDisk, TokioTransport};
use palisade_engine_io::disk::Disk;
use palisade_engine_io::ring::{RingDisk, RingTransport};
use palisade_engine_io::runtime::{LocalFuture, Runtime, Turn};
use palisade_engine_io::transport::Transport;
use palisade_engine_io::{Environment, ShardMain};
#[cfg(feature = "simulation")]
use palisade_engine_simulation::{SimulatedDisk, SimulatedTransport};

use super::replica_port::ReplicaTask;
use crate::shard::Task;

/// Creates the task that runs an `M` on one type of environment.
type MakeTask<M> = fn(M) -> Task;

/// The type of the environments that an engine's shards run on.
#[derive(Clone, Copy, Debug)]
pub(super) struct EnvironmentType {
    id: TypeId,
    /// Instantiated while the type is known, so that the replica port works on any disk and
    /// transport.
    replica: MakeTask<ReplicaTask>,
    runtime: fn(&dyn Any) -> Rc<dyn Runtime>,
}

impl EnvironmentType {
    pub(super) fn of<D: Disk, T: Transport>() -> EnvironmentType {
        EnvironmentType {
            id: TypeId::of::<Environment<D, T>>(),
            replica: task::<_, D, T>,
            runtime: runtime_of::<D, T>,
        }
    }

    /// Returns the environment type of an engine that starts its own threads.
    pub(super) fn of_threads(is_ring: bool) -> EnvironmentType {
        if is_ring {
            EnvironmentType::of::<RingDisk, RingTransport>()
        } else {
            EnvironmentType::of::<BlockingDisk, TokioTransport>()
        }
    }

    /// Returns the task constructor for `M` if the shards use this disk and transport.
    pub(super) fn exactly<M, D, T>(self) -> Option<MakeTask<M>>
    where
        M: ShardMain + Send + 'static,
        D: Disk,
        T: Transport,
    {
        (self.id == TypeId::of::<Environment<D, T>>()).then_some(task::<M, D, T>)
    }

    /// Returns the task constructor for `M` if the shards use a disk and transport of this crate.
    pub(super) fn built_in<M: ShardMain + Send + 'static>(self) -> Option<MakeTask<M>> {
        #[cfg(feature = "simulation")]
        if let Some(task) = self.exactly::<M, SimulatedDisk, SimulatedTransport>() {
            return Some(task);
        }
        self.exactly::<M, RingDisk, RingTransport>()
            .or(self.exactly::<M, BlockingDisk, TokioTransport>())
    }

    /// Creates a task that accepts or serves connections of other replicas.
    pub(super) fn replica_task(self, task: ReplicaTask) -> Task {
        (self.replica)(task)
    }

    /// Creates a task that needs only the shard's runtime.
    pub(super) fn runtime_task<F: Future<Output = ()> + 'static>(
        self,
        main: impl FnOnce(Rc<dyn Runtime>) -> F + Send + 'static,
    ) -> Task {
        Box::new(move |environment: &dyn Any| Box::pin(main((self.runtime)(environment))))
    }
}

fn runtime_of<D: Disk, T: Transport>(environment: &dyn Any) -> Rc<dyn Runtime> {
    let environment: &Environment<D, T> =
        environment.downcast_ref().expect("the task was made for the type of its shard");
    Rc::new(CallerRuntime(environment.runtime.clone()))
}

fn task<M: ShardMain + Send + 'static, D: Disk, T: Transport>(main: M) -> Task {
    Box::new(move |environment: &dyn Any| {
        let environment: &Environment<D, T> =
            environment.downcast_ref().expect("the task was made for the type of its shard");
        let runtime = Rc::new(CallerRuntime(environment.runtime.clone()));
        let environment = Environment { runtime, ..environment.clone() };
        Box::pin(async { main.run(environment).await })
    })
}

/// The shard's runtime as callers' tasks see it. A panic in a task that they spawn does not end the
/// shard.
#[derive(Debug)]
struct CallerRuntime(Rc<dyn Runtime>);

impl Runtime for CallerRuntime {
    fn spawn(&self, task: LocalFuture<()>) {
        self.0.spawn_guest(task);
    }

    fn sleep(&self, duration: Duration) -> LocalFuture<()> {
        self.0.sleep(duration)
    }

    fn turn(&self) -> Turn {
        self.0.turn()
    }
}
