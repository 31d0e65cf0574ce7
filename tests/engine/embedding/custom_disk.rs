//! An engine on a custom `Disk`, and an engine with a safety rule disabled.

use std::cell::RefCell;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use palisade_engine::error::SpawnError;
use palisade_engine::id::BootId;
use palisade_engine::io::arena::Arena;
use palisade_engine::io::disk::{DirectoryEntry, Disk, DiskError, DiskSpace, Listed, OpenMode};
use palisade_engine::io::transport::Transport;
use palisade_engine::io::{Environment, FailedSyncs, ShardMain};
use palisade_engine::{Engine, EngineConfig, ShardIndex};
use palisade_engine_format::rules::{Rule, Rules};
use palisade_engine_simulation::{SimulatedDisk, SimulatedTransport};
use palisade_tests::{RealWorld, SimulatedWorld, World};
use tokio::sync::oneshot;
use tracing::span;

use crate::TARGET;
use crate::names::put;

#[derive(Clone, Debug)]
struct OwnDisk(SimulatedDisk, Rc<RefCell<Listings>>);

/// The number of directories in each call that has listed some.
type Listings = Vec<usize>;

macro_rules! forward {
    ($($name:ident($($argument:ident: $kind:ty),*) -> $answer:ty;)*) => {$(
        async fn $name(&self, $($argument: $kind),*) -> Result<$answer, DiskError> {
            self.0.$name($($argument),*).await
        }
    )*};
}

impl Disk for OwnDisk {
    type File = <SimulatedDisk as Disk>::File;

    fn arena(&self) -> &Arena {
        self.0.arena()
    }

    fn failed_syncs(&self) -> &FailedSyncs {
        self.0.failed_syncs()
    }

    fn boot(&self) -> Option<BootId> {
        self.0.boot()
    }

    async fn list(&self, path: &Path) -> Result<Vec<DirectoryEntry>, DiskError> {
        self.1.borrow_mut().push(1);
        self.0.list(path).await
    }

    async fn list_all(&self, directories: Vec<PathBuf>) -> Result<Vec<Listed>, DiskError> {
        self.1.borrow_mut().push(directories.len());
        self.0.list_all(directories).await
    }

    forward! {
        wait_for_writes(path: &Path) -> ();
        open(path: &Path, mode: OpenMode) -> Self::File;
        create_directory(path: &Path) -> ();
        read_file(path: &Path) -> Vec<u8>;
        rename(from: &Path, to: &Path) -> ();
        remove(path: &Path) -> ();
        remove_directory(path: &Path) -> ();
        sync_directory(path: &Path) -> ();
        sync_all(files: Vec<PathBuf>) -> ();
        space(path: &Path) -> DiskSpace;
    }
}

/// Reports the type of the disk that it runs on.
struct NamesItsDisk(oneshot::Sender<&'static str>);

impl ShardMain for NamesItsDisk {
    async fn run<D: Disk, T: Transport>(self, _: Environment<D, T>) {
        self.0.send(std::any::type_name::<D>()).expect("the test waits");
    }
}

#[test]
fn servers_run_on_a_custom_disk_or_are_refused_with_an_error() {
    let world = SimulatedWorld::new(1);
    let Environment { disk, transport, runtime, clock } = world.machine().environment(8 << 20);
    let environment = Environment { disk: OwnDisk(disk, Rc::default()), transport, runtime, clock };
    let engine = world.run(Engine::open_on(vec![environment], EngineConfig::new("/data")));
    let engine = engine.expect("the engine opens");
    let (told, answer) = oneshot::channel();

    let refused = engine.spawn_main(ShardIndex(0), NamesItsDisk(oneshot::channel().0));
    let started =
        engine.spawn_main_as::<OwnDisk, SimulatedTransport>(ShardIndex(0), NamesItsDisk(told));
    let listening = world.run(engine.listen_for_replicas(([0, 0, 0, 0], 7000).into()));

    assert!(matches!(refused, Err(SpawnError::OtherEnvironment)), "{refused:?}");
    started.expect("the types match");
    assert!(world.run(answer).expect("it ran").ends_with("OwnDisk"));
    assert_eq!(listening.expect("it listens").port(), 7000);
    put(&world, &engine, "s/0", "still serving");
}

/// On a real disk, each call wakes a helper thread and then the shard.
#[test]
fn idle_shard_lists_all_its_directories_in_one_call_every_five_seconds() {
    let world = SimulatedWorld::new(1);
    let Environment { disk, transport, runtime, clock } = world.machine().environment(64 << 20);
    let listings = Rc::new(RefCell::new(Listings::new()));
    let environment =
        Environment { disk: OwnDisk(disk, listings.clone()), transport, runtime, clock };
    let engine = world.run(Engine::open_on(vec![environment], EngineConfig::new("/data")));
    let engine = engine.expect("the engine opens");
    let record: &str = "enough for a segment".repeat(40_000).leak();
    let fill = |index| put(&world, &engine, &format!("s/{index}"), record);
    let _open: Vec<_> = (0..8).map(fill).collect();
    world.runtime().run_for(Duration::from_secs(120));
    listings.take();

    world.runtime().run_for(Duration::from_secs(60));

    let listings = listings.take();
    assert!(listings.len() <= 13, "{listings:?}");
    // The journal and the packs have two directories, and the others are those of partitions.
    assert!(listings.iter().any(|directories| *directories > 2), "{listings:?}");
}

/// Counts the errors that are logged about a rule.
#[derive(Default)]
struct RuleErrors(AtomicUsize);

impl tracing::Subscriber for RuleErrors {
    fn enabled(&self, metadata: &tracing::Metadata<'_>) -> bool {
        *metadata.level() == tracing::Level::ERROR && metadata.fields().field("rule").is_some()
    }

    fn event(&self, _: &tracing::Event<'_>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }

    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}
    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}
    fn enter(&self, _: &span::Id) {}
    fn exit(&self, _: &span::Id) {}
}

#[test]
fn open_logs_an_error_when_a_safety_rule_is_switched_off() {
    for (rules, expected) in [(Rules::default(), 0), (Rules::without(Rule::MarkerFirst), 1)] {
        let world = RealWorld::new(TARGET);
        let errors = Arc::new(RuleErrors::default());

        let open = || world.open_as(|config| config.rules = rules).expect("the engine opens");
        drop(tracing::subscriber::with_default(errors.clone(), open));

        assert_eq!(errors.0.load(Ordering::Relaxed), expected);
    }
}
