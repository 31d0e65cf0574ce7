//! The coordinator as a cluster's node hosts it: with users, retries, and remote participants.

use std::error::Error;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use palisade_engine::error::AppendError;
use palisade_engine::io::runtime::Runtime;
use palisade_engine::keyed::StateError;
use palisade_engine::transactions::coordinator::{
    Joining, Participants, Requester, SessionRule, TransactionCoordinator,
};
use palisade_engine::transactions::{
    Decision, Participant, Phase, Session, TIMEOUT_DEFAULT, TransactionError, TransactionId,
};
use palisade_engine::{Partition, PartitionId, id};
use palisade_engine_simulation::SimulatedClockKind::Wall;
use palisade_tests::world::name;
use palisade_tests::{SimulatedWorld, World};

/// Records the ends that arrive. Partition 1 can be down.
#[derive(Default)]
struct Remote {
    is_down: AtomicBool,
    ends: Mutex<Vec<(u32, TransactionId, Decision)>>,
}

impl Participants for Remote {
    fn end<'a>(
        &'a self,
        participant: &'a Participant,
        id: TransactionId,
        decision: Decision,
    ) -> BoxFuture<'a, Result<(), Box<dyn Error + Send + Sync>>> {
        let index = participant.id.index.0;
        Box::pin(async move {
            if index == 1 && self.is_down.load(Ordering::Relaxed) {
                return Err("it is down".into());
            }
            self.ends.lock().expect("no test has panicked").push((index, id, decision));
            Ok(())
        })
    }
}

fn partitions(indexes: &[u32]) -> Vec<Participant> {
    let participant = |index: &u32| {
        let id = PartitionId { stream: id::StreamId(9), index: id::PartitionIndex(*index) };
        Participant::new(id, name("remote/0").stream, false)
    };
    indexes.iter().map(participant).collect()
}

fn by(user: &str) -> Requester {
    Requester { name: "billing".to_owned(), user: Some(user.to_owned()) }
}

/// Opens a coordinator, and starts a producer for the user "ann".
fn start(world: &SimulatedWorld) -> (TransactionCoordinator, Arc<Remote>, Session) {
    start_on(world, world.partition(&world.open()))
}

fn start_on(
    world: &SimulatedWorld,
    log: Partition,
) -> (TransactionCoordinator, Arc<Remote>, Session) {
    let remote = Arc::new(Remote::default());
    let coordinator =
        world.run(TransactionCoordinator::open(log, remote.clone())).expect("it opens");
    let started = world.run(coordinator.start_producer(
        by("ann"),
        TIMEOUT_DEFAULT,
        None,
        "ann".into(),
        |_| false,
    ));
    (coordinator, remote, started.expect("the producer starts").0)
}

/// Begins a transaction on one partition, and commits it.
async fn commit(
    coordinator: &TransactionCoordinator,
    requester: Requester,
    session: Session,
) -> Result<(), TransactionError> {
    coordinator.join(requester.clone(), session, partitions(&[0]), Joining::Begin).await?;
    let ended = coordinator.end(requester, session, Decision::Commit, SessionRule::KeepSession);
    ended.await?.1.wait().await
}

#[test]
fn id_belongs_to_its_first_user() {
    let world = SimulatedWorld::new(1);
    let (coordinator, _, session) = start(&world);

    let started = world.run(coordinator.start_producer(
        by("bob"),
        TIMEOUT_DEFAULT,
        None,
        "bob".into(),
        |_| false,
    ));
    let joined = world.run(coordinator.join(by("bob"), session, partitions(&[0]), Joining::Begin));

    assert!(matches!(started, Err(TransactionError::OtherUser)));
    assert!(matches!(joined, Err(TransactionError::OtherUser)));
}

#[test]
fn only_participants_of_an_open_transaction_are_confirmed() {
    let world = SimulatedWorld::new(1);
    let (coordinator, _, session) = start(&world);
    let join = |indexes, joining| {
        world.run(coordinator.join(by("ann"), session, partitions(indexes), joining))
    };
    assert!(matches!(join(&[0], Joining::Extend), Err(TransactionError::NotOpen)));

    let id = join(&[0], Joining::Begin).unwrap();

    assert_eq!(join(&[0], Joining::Verify).unwrap(), id);
    assert!(matches!(join(&[0, 1], Joining::Verify), Err(TransactionError::NotOpen)));
    world
        .run(coordinator.end(by("ann"), session, Decision::Commit, SessionRule::KeepSession))
        .unwrap();
    assert!(matches!(join(&[0], Joining::Verify), Err(TransactionError::NotOpen)));
    assert_eq!(join(&[0], Joining::Begin).unwrap().number, id.number + 1);
}

#[test]
fn decision_holds_for_retries_and_reaches_each_participant_once() {
    for renewal in [SessionRule::KeepSession, SessionRule::NewSession] {
        let world = SimulatedWorld::new(1);
        let (coordinator, remote, session) = start(&world);
        let join = coordinator.join(by("ann"), session, partitions(&[0, 1]), Joining::Begin);
        let id = world.run(join).unwrap();
        let end = |decision| world.run(coordinator.end(by("ann"), session, decision, renewal));
        remote.is_down.store(true, Ordering::Relaxed);

        let (outcome, delivery) = end(Decision::Commit).unwrap();
        assert!(world.run(delivery.wait()).unwrap_err().may_have_committed());
        assert_eq!(end(Decision::Abort).unwrap().0, outcome);
        // Not even the timeout changes the decision.
        world.runtime().run_for(2 * TIMEOUT_DEFAULT);
        remote.is_down.store(false, Ordering::Relaxed);
        world.runtime().run_for(Duration::from_secs(1));

        assert_eq!(*remote.ends.lock().unwrap(), [0, 1].map(|at| (at, id, Decision::Commit)));
        let status = world.run(coordinator.describe("billing".to_owned())).unwrap().unwrap();
        assert_eq!((status.phase, status.participants), (Phase::Ended(Decision::Commit), vec![]));
        assert_eq!(end(Decision::Commit).unwrap().0, outcome);
    }
}

#[test]
fn completion_shares_the_next_write_or_waits_for_a_tick() {
    let world = SimulatedWorld::new(1);
    let log = world.partition(&world.open());
    let (coordinator, _, session) = start_on(&world, log.clone());
    let before = log.watermarks().committed;
    let writes = || log.watermarks().committed.0 - before.0;

    for _ in 0..3 {
        world.run(commit(&coordinator, by("ann"), session)).unwrap();
        // An idle coordinator would have written the completion by now.
        world.runtime().run_for(Duration::from_millis(10));
    }

    assert_eq!(writes(), 3 * 2, "each transaction needs a registration and a decision");
    world.runtime().run_for(Duration::from_secs(1));
    assert_eq!(writes(), 3 * 2 + 1);
}

#[test]
fn full_disk_refuses_the_next_transaction_and_all_end_once_there_is_space() {
    for seed in 0..20 {
        let world = SimulatedWorld::new(seed);
        let (coordinator, _, _) = start(&world);
        let commit_until_refused = async |number: u32| -> Result<(), TransactionError> {
            let requester = Requester { name: number.to_string(), user: None };
            let started = coordinator.start_producer(
                requester.clone(),
                TIMEOUT_DEFAULT,
                None,
                String::new(),
                |_| false,
            );
            let (session, _) = started.await?;
            loop {
                commit(&coordinator, requester.clone(), session).await?;
                world.runtime().sleep(Duration::from_micros(37) * number).await;
            }
        };
        let space = world.storage().space();
        let used_bytes = space.total_bytes - space.available_bytes;
        world.storage().set_capacity_bytes(used_bytes + (seed << 14));

        let refusals = world.run(join_all((0..16).map(commit_until_refused)));
        world.storage().set_capacity_bytes(1 << 30);
        world.runtime().run_for(2 * TIMEOUT_DEFAULT);

        for refusal in refusals {
            let Err(TransactionError::State(error)) = refusal else { panic!("{refusal:?}") };
            assert!(matches!(error, StateError::Append(AppendError::DiskFull { .. })), "{error}");
        }
        assert_eq!(world.run(coordinator.list(false, String::new(), 100)).unwrap(), []);
    }
}

#[test]
fn id_is_forgotten_after_an_idle_week() {
    let world = SimulatedWorld::new(1);
    let (coordinator, _, session) = start(&world);
    let ids_after = |days: u64| {
        world.machine().clock().jump(Wall, Duration::from_hours(24 * days));
        world.runtime().run_for(Duration::from_mins(70));
        world.run(coordinator.list(true, String::new(), 10)).unwrap().len()
    };

    assert_eq!([ids_after(6), ids_after(1)], [1, 0]);

    let joined = world.run(coordinator.join(by("ann"), session, partitions(&[0]), Joining::Begin));
    assert!(matches!(joined, Err(TransactionError::Fenced)));
}
