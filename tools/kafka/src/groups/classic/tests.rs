//! The rules of a rebalance, with the time as an argument.

use super::{
    Caller, ClassicGroup, Client, Duration, ErrorCode, JoinGroupRequest, JoinGroupResponse,
    Receiver, SyncGroupRequest, SyncGroupResponse,
};
use crate::api::join_group::GroupProtocol;
use crate::api::sync_group::MemberAssignment;

const SESSION_S: u64 = 10;
const REBALANCE_S: u64 = 60;

fn at(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn request(member_id: &str, instance: Option<&str>, protocols: &[&str]) -> JoinGroupRequest {
    let protocol = |name: &&str| GroupProtocol { name: (*name).into(), metadata: "topics".into() };
    JoinGroupRequest {
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 60_000,
        member_id: member_id.into(),
        group_instance_id: instance.map(Into::into),
        protocol_type: "consumer".into(),
        protocols: protocols.iter().map(protocol).collect(),
        ..Default::default()
    }
}

fn join(
    group: &mut ClassicGroup,
    id: &str,
    instance: Option<&str>,
    now: u64,
) -> Receiver<JoinGroupResponse> {
    group.join(request(id, instance, &["range"]), Client::default(), at(now)).unwrap()
}

fn sync(
    group: &mut ClassicGroup,
    joined: &JoinGroupResponse,
    now: u64,
) -> Receiver<SyncGroupResponse> {
    let assign =
        |id: &String| MemberAssignment { member_id: id.clone(), assignment: id.clone().into() };
    let request = SyncGroupRequest {
        generation_id: joined.generation_id,
        member_id: joined.member_id.clone(),
        assignments: joined.members.iter().map(|member| assign(&member.member_id)).collect(),
        ..Default::default()
    };
    group.sync(request, at(now)).unwrap()
}

fn response<T>(group: &mut ClassicGroup, receiver: &mut Receiver<T>) -> Option<T> {
    group.effects.responses.drain(..).for_each(|respond| respond());
    receiver.try_recv().ok()
}

fn caller(joined: &JoinGroupResponse) -> Caller<'_> {
    Caller { member_id: &joined.member_id, instance_id: None, generation: joined.generation_id }
}

/// Returns a stable group at second 1, with its leader and another member.
fn stable(instances: [Option<&str>; 2]) -> (ClassicGroup, JoinGroupResponse, JoinGroupResponse) {
    let mut group = ClassicGroup::new(None, at(1), at(0));
    let mut waiting = instances.map(|instance| join(&mut group, "", instance, 0));
    assert!(response(&mut group, &mut waiting[0]).is_none(), "it waits for more members");
    group.tick(at(1));
    let mut joined = waiting.map(|mut receiver| response(&mut group, &mut receiver).unwrap());
    joined.sort_by_key(|member| member.members.is_empty());
    let [leader, other] = joined;
    let mut synced = sync(&mut group, &other, 1);
    assert!(response(&mut group, &mut synced).is_none(), "it waits for the leader");
    drop(sync(&mut group, &leader, 1));
    assert!(std::mem::take(&mut group.effects.must_store));
    assert_eq!(response(&mut group, &mut synced).unwrap().assignment, other.member_id);
    (group, leader, other)
}

#[test]
fn new_member_starts_a_generation_that_fences_the_old_one() {
    let (mut group, leader, other) = stable([None; 2]);

    let mut third = join(&mut group, "", None, 2);

    assert_eq!(group.heartbeat(caller(&other), at(2)), Err(ErrorCode::REBALANCE_IN_PROGRESS));
    assert_eq!(group.check_commit(caller(&other), at(2)), Ok(()));
    drop([&leader, &other].map(|member| join(&mut group, &member.member_id, None, 3)));
    let third = response(&mut group, &mut third).unwrap();
    assert_eq!((third.generation_id, &third.leader), (2, &leader.member_id));
    assert_eq!(group.check_commit(caller(&other), at(3)), Err(ErrorCode::ILLEGAL_GENERATION));
    assert_eq!(group.check_commit(caller(&third), at(3)), Err(ErrorCode::REBALANCE_IN_PROGRESS));
}

#[test]
fn silent_member_is_removed_after_its_session() {
    let (mut group, leader, other) = stable([None; 2]);

    group.tick(at(SESSION_S));
    group.heartbeat(caller(&other), at(SESSION_S)).unwrap();
    group.tick(at(SESSION_S + 1));

    assert_eq!(group.heartbeat(caller(&leader), at(12)), Err(ErrorCode::UNKNOWN_MEMBER_ID));
    let mut alone = join(&mut group, &other.member_id, None, 12);
    assert_eq!(response(&mut group, &mut alone).unwrap().members.len(), 1);
}

#[test]
fn member_that_only_sends_heartbeats_cannot_block_a_rebalance() {
    let (mut group, leader, other) = stable([None; 2]);
    let mut waiting = join(&mut group, &leader.member_id, None, 2);

    for now in 2..=2 + REBALANCE_S {
        assert!(response(&mut group, &mut waiting).is_none());
        assert_eq!(group.heartbeat(caller(&other), at(now)), Err(ErrorCode::REBALANCE_IN_PROGRESS));
        group.tick(at(now));
    }

    assert_eq!(response(&mut group, &mut waiting).unwrap().members.len(), 1);
}

#[test]
fn leader_that_never_assigns_is_removed() {
    let (mut group, leader, other) = stable([None; 2]);
    let [_, mut joined] = [&leader, &other].map(|it| join(&mut group, &it.member_id, None, 2));
    let joined = response(&mut group, &mut joined).unwrap();
    let mut waiting = sync(&mut group, &joined, 2);

    group.tick(at(2 + SESSION_S));

    let refusal = response(&mut group, &mut waiting).unwrap();
    assert_eq!(refusal.error_code, ErrorCode::REBALANCE_IN_PROGRESS);
}

#[test]
fn static_member_restarts_without_a_rebalance_and_fences_its_predecessor() {
    let (mut group, leader, other) = stable([Some("a"), Some("b")]);

    let mut restarted = join(&mut group, "", Some("a"), 5);

    let restarted = response(&mut group, &mut restarted).unwrap();
    assert!(restarted.generation_id == 1 && restarted.leader != restarted.member_id);
    let mut synced = sync(&mut group, &restarted, 5);
    assert_eq!(response(&mut group, &mut synced).unwrap().assignment, leader.member_id);
    assert_eq!(group.heartbeat(caller(&other), at(5)), Ok(()));
    let old = Caller { instance_id: Some("a"), ..caller(&leader) };
    assert_eq!(group.heartbeat(old, at(5)), Err(ErrorCode::FENCED_INSTANCE_ID));
}

#[test]
fn restarted_static_leader_leads_again_if_it_can_skip_the_assignment() {
    let (mut group, leader, _) = stable([Some("a"), Some("b")]);
    let own = leader.members.iter().find(|it| it.member_id == leader.member_id).unwrap();
    let request = request("", own.group_instance_id.as_deref(), &["range"]);
    let client = Client { can_skip_assignment: true, ..Client::default() };

    let mut joining = group.join(request, client, at(2)).unwrap();

    let joined = response(&mut group, &mut joining).unwrap();
    assert_eq!((&joined.leader, joined.members.len()), (&joined.member_id, 2));
    assert!(joined.skip_assignment && joined.generation_id == leader.generation_id);
}

#[test]
fn restored_group_needs_no_rebalance() {
    let (group, _, other) = stable([None; 2]);

    let mut restored = ClassicGroup::new(group.stored(), at(1), at(500));
    restored.tick(at(501));

    assert_eq!(restored.heartbeat(caller(&other), at(501)), Ok(()));
    assert_eq!(restored.describe(), group.describe());
}

#[test]
fn newer_client_first_gets_its_id() {
    let mut group = ClassicGroup::new(None, at(0), at(0));
    let client = Client { takes_member_id: true, ..Client::default() };

    let mut offer = group.join(request("", None, &["range"]), client, at(0)).unwrap();

    let offer = response(&mut group, &mut offer).unwrap();
    assert_eq!(offer.error_code, ErrorCode::MEMBER_ID_REQUIRED);
    let mut joined = join(&mut group, &offer.member_id, None, 1);
    assert_eq!(response(&mut group, &mut joined).unwrap().leader, offer.member_id);
}

#[test]
fn group_in_use_refuses_strangers() {
    let (mut group, leader, other) = stable([None; 2]);
    let mut refusal = |request| group.join(request, Client::default(), at(2)).err();
    let stranger = Caller { member_id: "", instance_id: None, generation: -1 };

    assert_eq!(
        refusal(request("", None, &["other"])),
        Some(ErrorCode::INCONSISTENT_GROUP_PROTOCOL)
    );
    assert_eq!(refusal(request("made-up", None, &["range"])), Some(ErrorCode::UNKNOWN_MEMBER_ID));
    assert_eq!(group.check_commit(stranger, at(2)), Err(ErrorCode::UNKNOWN_MEMBER_ID));
    assert_eq!(group.delete(), Err(ErrorCode::NON_EMPTY_GROUP));

    [leader, other].iter().for_each(|it| group.leave(&it.member_id, None, at(3)).unwrap());
    assert_eq!((group.check_commit(stranger, at(3)), group.delete()), (Ok(()), Ok(true)));
}
