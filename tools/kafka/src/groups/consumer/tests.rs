//! The rules of KIP-848, with clients that follow the protocol and the time as an argument.

use super::{
    Assignor, BTreeMap, Caller, ConsumerGroup, Duration, ErrorCode, Heartbeat, JOINING, LEAVING,
    Partitions, RESTARTING, Record, Subscription, each,
};
use crate::groups::GroupName;

const SESSION: Duration = Duration::from_secs(45);
const REBALANCE: Duration = Duration::from_secs(10);

/// A coordinator with its store, and the partition count of each topic.
struct World {
    group: ConsumerGroup,
    store: BTreeMap<String, Vec<u8>>,
    writes: usize,
    topics: Vec<u32>,
    table_index: u64,
    now: Duration,
}

/// A client is its next heartbeat. The topics are named by their ids.
fn client(id: &str, topics: &[usize]) -> Heartbeat {
    let names = topics.iter().map(usize::to_string).collect();
    Heartbeat {
        member_id: id.to_owned(),
        rebalance_timeout: Some(REBALANCE),
        subscription: Subscription { names, ..Default::default() },
        owned: Some(Partitions::new()),
        ..Default::default()
    }
}

fn owned(client: &Heartbeat) -> &Partitions {
    client.owned.as_ref().unwrap()
}

impl World {
    fn new(topics: &[u32]) -> World {
        let now = Duration::ZERO;
        let store = BTreeMap::new();
        let group = ConsumerGroup::new(0, Vec::new(), SESSION, now);
        World { group, store, writes: 0, topics: topics.to_vec(), table_index: 1, now }
    }

    fn beat(&mut self, client: &mut Heartbeat) -> Result<(), ErrorCode> {
        let all =
            (0..).zip(&self.topics).map(|(id, count): (u128, _)| (id.to_string(), (id, *count)));
        let wanted = &mut client.subscription;
        wanted.topics = all.filter(|(name, _)| wanted.names.contains(name)).collect();
        wanted.found_at = (0, self.table_index);
        self.group.tick(self.now);
        let standing = self.group.heartbeat(client, self.now);
        for record in self.group.take_changes() {
            self.store.extend([record.encode(&GroupName::of("g").unwrap())]);
            self.writes += 1;
        }
        standing.map(|it| {
            (client.epoch, client.owned) = (it.epoch, it.assignment.or(client.owned.take()))
        })
    }

    fn settle(&mut self, clients: &mut [Heartbeat]) {
        for _ in 0..5 {
            clients.iter_mut().for_each(|client| self.beat(client).unwrap());
        }
        assert_eq!(self.group.state_name(), "Stable");
    }

    fn fail_over(&mut self) {
        let mut epoch = 0;
        let mut members = Vec::new();
        for (key, value) in self.store.iter().filter(|(_, value)| !value.is_empty()) {
            match Record::decode(key, value.clone().into()).unwrap().1 {
                Record::Epoch(Some(stored)) => epoch = stored,
                Record::Consumer(id, Some(stored)) => members.push((id, *stored)),
                other => panic!("{other:?}"),
            }
        }
        self.group = ConsumerGroup::new(epoch, members, SESSION, self.now);
    }
}

#[test]
fn partitions_never_have_two_holders_and_all_end_up_assigned() {
    let seeds = std::env::var("PALISADE_FUZZ_SEEDS").map_or(200, |it| it.parse().unwrap());
    for seed in 0..seeds {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut world = World::new(&[3, 7]);
        let assignor = random.choice([Assignor::Uniform, Assignor::Range]);
        let new =
            |id: String, instance_id| Heartbeat { assignor, instance_id, ..client(&id, &[0, 1]) };
        let mut clients = each(0..4, |at| new(at.to_string(), (at < 2).then(|| at.to_string())));
        for step in 4..100 {
            let one = &mut clients[random.usize(..4)];
            match random.u8(..12) {
                0 => world.fail_over(),
                1 => {
                    world.topics[random.usize(..2)] += 1;
                    world.table_index += 1;
                }
                2 => {
                    one.subscription =
                        client("", &[random.usize(..2), random.usize(..2)]).subscription
                }
                3 if one.epoch > 0 => {
                    one.epoch = if one.instance_id.is_some() { RESTARTING } else { LEAVING };
                    assert_eq!(world.beat(one), Ok(()), "seed {seed}");
                    *one = new(step.to_string(), one.instance_id.clone());
                }
                // The response is lost.
                4 | 5 => assert_eq!(world.beat(&mut one.clone()), Ok(()), "seed {seed}"),
                _ => assert_eq!(world.beat(one), Ok(()), "seed {seed}"),
            }
            let mut seen = Partitions::new();
            assert!(clients.iter().flat_map(owned).all(|it| seen.insert(*it)), "seed {seed}");
        }
        clients.iter_mut().for_each(|it| it.subscription = client("", &[0, 1]).subscription);
        world.settle(&mut clients);

        let mut loads = each(&clients, |it| u32::try_from(owned(it).len()).unwrap());
        loads.sort_unstable();
        assert_eq!(loads.iter().sum::<u32>(), world.topics.iter().sum::<u32>(), "seed {seed}");
        assert!(
            loads[3] - loads[0] <= 1 + u32::from(assignor == Some(Assignor::Range)),
            "seed {seed}"
        );
    }
}

#[test]
fn new_member_moves_only_its_own_share_and_old_epochs_commit_the_rest() {
    let mut world = World::new(&[6, 6]);
    let mut clients = ["a", "b", "c"].map(|id| client(id, &[0, 1]));
    world.settle(&mut clients[..2]);
    let before = clients.clone();

    world.settle(&mut clients);

    for (old, new) in before.iter().zip(&clients).take(2) {
        assert!(owned(new).len() == 4 && owned(new).is_subset(owned(old)));
        let caller = Caller { member_id: &old.member_id, instance_id: None, generation: old.epoch };
        let mut commit = |of| world.group.check_commit(caller, &each(owned(of), |it| *it));
        assert_eq!((commit(new), commit(old)), (Ok(()), Err(ErrorCode::STALE_MEMBER_EPOCH)));
    }
}

#[test]
fn first_assignment_of_a_new_topic_includes_every_subscriber() {
    let mut world = World::new(&[2]);
    let mut clients = ["a", "b", "c"].map(|id| client(id, &[0, 1]));
    clients[2].subscription.names.clear();
    clients[2].subscription.pattern = "1".to_owned();
    world.settle(&mut clients);

    world.topics.push(6);
    world.table_index += 1;
    clients[0].matches = [("1".to_owned(), ["1".to_owned()].into())].into();
    world.beat(&mut clients[0]).unwrap();

    let shares = each(world.group.members().values(), |member| member.target.len());
    assert!(shares.iter().all(|share| (2..=3).contains(share)), "{shares:?}");
}

#[test]
fn successor_with_an_older_routing_table_changes_and_writes_nothing() {
    let mut world = World::new(&[4, 2]);
    let mut clients = ["a", "b"].map(|id| client(id, &[0, 1]));
    world.settle(&mut clients);
    let writes = world.writes;

    (world.topics, world.table_index) = (vec![1], 0);
    world.fail_over();
    world.settle(&mut clients);

    assert_eq!((world.writes, owned(&clients[0]).len()), (writes, 3));
    world.table_index = 2;
    world.settle(&mut clients);
    assert_eq!(clients.iter().flat_map(owned).count(), 1);
}

#[test]
fn member_that_is_silent_or_does_not_release_is_removed() {
    for timeout in [SESSION, REBALANCE] {
        let mut world = World::new(&[2]);
        let [mut old, mut new] = ["a", "b"].map(|id| client(id, &[0]));
        world.beat(&mut old).and(world.beat(&mut new)).unwrap();
        if timeout == REBALANCE {
            world.beat(&mut old.clone()).unwrap();
        }

        for (now, count) in [(timeout - Duration::from_secs(1), 0), (timeout, 2)] {
            world.now = now;
            world.beat(&mut new).unwrap();
            assert_eq!(owned(&new).len(), count);
        }

        assert_eq!(world.beat(&mut old), Err(ErrorCode::UNKNOWN_MEMBER_ID));
    }
}

#[test]
fn static_member_inherits_only_after_its_predecessor_has_left() {
    let new = |id| Heartbeat { instance_id: Some("i".into()), ..client(id, &[0]) };
    let mut world = World::new(&[2]);
    let mut old = new("a");
    let mut new = new("b");
    world.beat(&mut old).unwrap();

    assert_eq!(world.beat(&mut new), Err(ErrorCode::UNRELEASED_INSTANCE_ID));
    world.beat(&mut Heartbeat { epoch: RESTARTING, ..old.clone() }).unwrap();
    world.beat(&mut new).unwrap();

    assert_eq!((new.epoch, &new.owned), (old.epoch, &old.owned));
    assert_eq!(world.beat(&mut old), Err(ErrorCode::FENCED_INSTANCE_ID));
    world.group.fence("b");
    assert_eq!(world.beat(&mut new), Err(ErrorCode::FENCED_MEMBER_EPOCH));
    assert_eq!(world.beat(&mut Heartbeat { epoch: JOINING, ..new }), Ok(()));
}

#[test]
fn records_keep_their_bytes() {
    let mut world = World::new(&[1]);

    world.beat(&mut Heartbeat { assignor: Some(Assignor::Range), ..client("a", &[0]) }).unwrap();

    assert_eq!(world.store["/g/e"], b"\0\0\0\x03\0\x01\x02");
    let member = b"\x02\0\0\0\0\0\x0a\0\x01\x01\x01\x010\0\x01\x010\0\x01\0\x01\x01\0\0\x02\0";
    assert_eq!(&world.store["/g/m/a"][6..], member);
}
