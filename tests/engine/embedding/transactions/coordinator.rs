//! The coordinator as a cluster's node hosts it: with users, retries, and remote participants.

use std::error::Error;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::BoxFuture;
use palisade_engine::io::simulated::SimulatedClockKind::Wall;
use palisade_engine::transactions::coordinator::{
    Coordinator, Joining, Participants, Renewal, Requester,
};
use palisade_engine::transactions::{
    Decision, Participant, Phase, Session, TIMEOUT_DEFAULT, TransactionError, TransactionId,
};
use palisade_engine::{PartitionId, id};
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
fn start(world: &SimulatedWorld) -> (Coordinator, Arc<Remote>, Session) {
    let log = world.partition(&world.open());
    let remote = Arc::new(Remote::default());
    let coordinator = world.run(Coordinator::open(log, remote.clone())).expect("it opens");
    let started = world.run(coordinator.start_producer(by("ann"), TIMEOUT_DEFAULT, None));
    (coordinator, remote, started.expect("the producer starts").0)
}

#[test]
fn id_belongs_to_its_first_user() {
    let world = SimulatedWorld::new(1);
    let (coordinator, _, session) = start(&world);

    let started = world.run(coordinator.start_producer(by("bob"), TIMEOUT_DEFAULT, None));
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
    world.run(coordinator.end(by("ann"), session, Decision::Commit, Renewal::KeepSession)).unwrap();
    assert!(matches!(join(&[0], Joining::Verify), Err(TransactionError::NotOpen)));
    assert_eq!(join(&[0], Joining::Begin).unwrap().number, id.number + 1);
}

#[test]
fn decision_holds_for_retries_and_reaches_each_participant_once() {
    for renewal in [Renewal::KeepSession, Renewal::NewSession] {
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
