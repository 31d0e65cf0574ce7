//! Groups with members of both protocols, through lost responses and changes of the coordinator.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::oneshot::Receiver;
use tokio::sync::oneshot::error::TryRecvError;

use super::Group;
use crate::api::join_group::{GroupProtocol, JoinGroupRequest, JoinGroupResponse};
use crate::api::sync_group::{MemberAssignment, SyncGroupRequest, SyncGroupResponse};
use crate::broker::BrokerConfig;
use crate::groups::consumer::{Heartbeat, LEAVING, Subscription, TopicPartition};
use crate::groups::consumer_protocol::{
    ClassicAssignment, ClassicSubscription, NamedPartitions, decode, encode_assignment,
};
use crate::groups::record::Record;
use crate::groups::usage::Retention;
use crate::groups::{Caller, Client, EMPTY_RETENTION, GroupName};
use crate::lists::each;
use crate::wire::{Encoder, ErrorCode};

const PARTITIONS: i32 = 7;
const TIMEOUT_MS: i32 = 45_000;

fn find(names: BTreeSet<String>) -> Subscription {
    let topics = names.iter().map(|name| (name.clone(), (1, PARTITIONS.unsigned_abs()))).collect();
    Subscription { names, topics, ..Default::default() }
}

fn named(partitions: impl IntoIterator<Item = i32>) -> Vec<NamedPartitions> {
    vec![NamedPartitions { topic: "t".into(), partitions: Vec::from_iter(partitions) }]
}

/// A coordinator with its store.
struct Coordinator {
    group: Group,
    store: BTreeMap<String, Vec<u8>>,
    now: Duration,
}

impl Coordinator {
    fn restore(store: BTreeMap<String, Vec<u8>>, now: Duration) -> Coordinator {
        let stored = store.iter().filter(|(_, value)| !value.is_empty());
        let records = each(stored, |(key, it)| Record::decode(key, it.clone().into()).unwrap().1);
        let config = BrokerConfig { initial_rebalance_delay: Duration::ZERO, ..Default::default() };
        Coordinator { group: Group::restore(records, &config, now), store, now }
    }

    fn call<T>(&mut self, work: impl FnOnce(&mut Group, Duration) -> T) -> T {
        self.group.tick(self.now);
        let result = work(&mut self.group, self.now);
        self.group.note_use(Some(Retention(Duration::from_hours(9))), self.now);
        let outcome = self.group.take_outcome();
        let name = GroupName::of("g").unwrap();
        self.store.extend(outcome.records.iter().map(|record| record.encode(&name)));
        outcome.responses.into_iter().for_each(|respond| respond());
        result
    }
}

enum Phase {
    Outside,
    Joining(Receiver<JoinGroupResponse>),
    Syncing(Receiver<SyncGroupResponse>),
    Stable,
}

#[derive(Clone, Copy, PartialEq)]
enum Protocol {
    Eager,
    Cooperative,
    Consumer,
}

struct Process {
    protocol: Protocol,
    id: String,
    generation: i32,
    owned: BTreeSet<i32>,
    phase: Phase,
}

impl Process {
    fn new(protocol: Protocol, id: String) -> Process {
        let id = if protocol == Protocol::Consumer { id } else { String::new() };
        Process { protocol, id, generation: 0, owned: BTreeSet::new(), phase: Phase::Outside }
    }

    fn caller(&self) -> Caller<'_> {
        Caller { member_id: &self.id, instance_id: None, generation: self.generation }
    }

    fn beat(&mut self, coordinator: &mut Coordinator, epoch: i32, loses_response: bool) {
        let owned =
            self.owned.iter().map(|it| TopicPartition { index: it.unsigned_abs(), topic: 1 });
        let heartbeat = Heartbeat {
            member_id: self.id.clone(),
            epoch,
            rebalance_timeout: Some(Duration::from_mins(1)),
            subscription: find(["t".to_owned()].into()),
            owned: Some(owned.collect()),
            ..Default::default()
        };
        let standing = coordinator.call(|it, now| it.consumer_heartbeat(&heartbeat, &find, now));
        let standing = standing.unwrap();
        if !loses_response {
            self.generation = standing.epoch;
            if let Some(assignment) = standing.assignment {
                self.owned = assignment.iter().map(|it| it.index.cast_signed()).collect();
            }
        }
    }

    fn step(&mut self, coordinator: &mut Coordinator, loses_response: bool) {
        if self.protocol == Protocol::Consumer {
            return self.beat(coordinator, self.generation, loses_response);
        }
        let next = match std::mem::replace(&mut self.phase, Phase::Outside) {
            Phase::Outside => self.join(coordinator),
            Phase::Stable => {
                let beat =
                    coordinator.call(|it, now| it.classic_heartbeat(self.caller(), &find, now));
                beat.map(|()| Phase::Stable)
            }
            Phase::Joining(mut waiting) => match waiting.try_recv() {
                Err(TryRecvError::Empty) => Ok(Phase::Joining(waiting)),
                Ok(joined) if !loses_response => self.sync(coordinator, &joined),
                _ => Ok(Phase::Outside),
            },
            Phase::Syncing(mut waiting) => match waiting.try_recv() {
                Err(TryRecvError::Empty) => Ok(Phase::Syncing(waiting)),
                Ok(synced) if !loses_response => self.take_assignment(&synced),
                _ => Ok(Phase::Outside),
            },
        };
        match next {
            Ok(phase) => self.phase = phase,
            Err(ErrorCode::REBALANCE_IN_PROGRESS) => {}
            Err(ErrorCode::ILLEGAL_GENERATION) => self.owned.clear(),
            Err(ErrorCode::UNKNOWN_MEMBER_ID) => *self = Process::new(self.protocol, String::new()),
            Err(code) => panic!("{code:?}"),
        }
    }

    fn join(&mut self, coordinator: &mut Coordinator) -> Result<Phase, ErrorCode> {
        if self.protocol == Protocol::Eager {
            self.owned.clear();
        }
        let mut encoder = Encoder::new(1);
        encoder.write(&1_i16);
        let owned = named(self.owned.iter().copied());
        encoder.write(&ClassicSubscription {
            topics: vec!["t".into()],
            owned,
            ..Default::default()
        });
        let metadata = Bytes::from(encoder.finish().concat()).slice(4..);
        let request = JoinGroupRequest {
            session_timeout_ms: TIMEOUT_MS,
            rebalance_timeout_ms: TIMEOUT_MS,
            member_id: self.id.clone(),
            protocol_type: "consumer".into(),
            protocols: vec![GroupProtocol { name: "p".into(), metadata }],
            ..Default::default()
        };
        let client = Client { takes_member_id: true, ..Client::default() };
        coordinator.call(|it, now| it.join_classic(request, client, &find, now)).map(Phase::Joining)
    }

    fn sync(
        &mut self,
        coordinator: &mut Coordinator,
        joined: &JoinGroupResponse,
    ) -> Result<Phase, ErrorCode> {
        match joined.error_code {
            ErrorCode::NONE => self.generation = joined.generation_id,
            ErrorCode::MEMBER_ID_REQUIRED => {
                self.id.clone_from(&joined.member_id);
                return Ok(Phase::Outside);
            }
            code => return Err(code),
        }
        let request = SyncGroupRequest {
            generation_id: self.generation,
            member_id: self.id.clone(),
            assignments: assign(joined),
            ..Default::default()
        };
        coordinator.call(|it, now| it.sync_classic(request, now)).map(Phase::Syncing)
    }

    fn take_assignment(&mut self, synced: &SyncGroupResponse) -> Result<Phase, ErrorCode> {
        if synced.error_code != ErrorCode::NONE {
            return Err(synced.error_code);
        }
        let given: ClassicAssignment = decode(&synced.assignment).unwrap();
        let assigned = given.assigned.into_iter().flat_map(|it| it.partitions).collect();
        let has_released = !self.owned.is_subset(&assigned);
        self.owned = assigned;
        Ok(if has_released { Phase::Outside } else { Phase::Stable })
    }

    fn leave(&mut self, coordinator: &mut Coordinator) {
        if self.protocol == Protocol::Consumer && self.generation > 0 {
            return self.beat(coordinator, LEAVING, false);
        }
        let left = coordinator.call(|it, now| it.leave(&self.id, None, now));
        assert!([Ok(()), Err(ErrorCode::UNKNOWN_MEMBER_ID)].contains(&left));
    }
}

/// A leader deals the partitions out, and withholds those that another member owns.
fn assign(joined: &JoinGroupResponse) -> Vec<MemberAssignment> {
    let owned = each(&joined.members, |member| {
        decode::<ClassicSubscription>(&member.metadata).unwrap().owned.remove(0).partitions
    });
    each(joined.members.iter().enumerate(), |(rank, member)| {
        let share = (0..PARTITIONS).skip(rank).step_by(owned.len());
        let is_free = |it: &i32| owned[rank].contains(it) || !owned.concat().contains(it);
        let assignment = encode_assignment(&named(share.filter(is_free)), &member.metadata);
        MemberAssignment { member_id: member.member_id.clone(), assignment }
    })
}

#[test]
fn partitions_never_have_two_holders_while_members_change_their_protocol() {
    let seeds = std::env::var("PALISADE_FUZZ_SEEDS").map_or(200, |it| it.parse().unwrap());
    for seed in 0..seeds {
        let mut random = fastrand::Rng::with_seed(seed);
        let classic = random.choice([Protocol::Eager, Protocol::Cooperative]).unwrap();
        let mut coordinator = Coordinator::restore(BTreeMap::new(), Duration::ZERO);
        let mut processes = each(0..3, |_| Process::new(classic, String::new()));
        for step in 0..900 {
            let is_calm = step >= 300;
            let one = &mut processes[random.usize(..3)];
            match random.u8(..30) {
                0 if !is_calm => {
                    coordinator = Coordinator::restore(coordinator.store, coordinator.now)
                }
                1 | 2 if !is_calm => {
                    one.leave(&mut coordinator);
                    let protocol = random.choice([classic, classic, Protocol::Consumer]).unwrap();
                    *one = Process::new(protocol, step.to_string());
                }
                chance => one.step(&mut coordinator, chance < 5 && !is_calm),
            }
            // A successor may know a member that has left, and waits for its session to end.
            if is_calm {
                coordinator.now += Duration::from_millis(200);
                coordinator.call(|_, _| ());
            }
            let mut seen = BTreeSet::new();
            let mut owned = processes.iter().flat_map(|it| &it.owned);
            assert!(owned.all(|it| seen.insert(*it)), "seed {seed}, step {step}");
        }

        let shares = each(&processes, |it| it.owned.len());
        assert!(shares.iter().all(|share| (2..=3).contains(share)), "seed {seed}: {shares:?}");
        let has_consumer = processes.iter().any(|it| it.protocol == Protocol::Consumer);
        assert_eq!(coordinator.group.consumer().is_some(), has_consumer, "seed {seed}");
    }
}

#[test]
fn forgotten_group_keeps_its_protocol_type() {
    let mut coordinator = Coordinator::restore(BTreeMap::new(), Duration::ZERO);
    let mut process = Process::new(Protocol::Consumer, "a".into());
    process.step(&mut coordinator, false);
    let topics = vec!["t".to_owned()];
    coordinator.call(|it, now| it.accept_commit(process.caller(), topics, &[], now)).unwrap();
    process.leave(&mut coordinator);

    coordinator.now += EMPTY_RETENTION;
    coordinator.call(|_, _| ());

    let group = Coordinator::restore(coordinator.store, coordinator.now).group;
    assert!(!group.exists());
    assert_eq!(group.describe_classic().protocol_type, "consumer");
}
