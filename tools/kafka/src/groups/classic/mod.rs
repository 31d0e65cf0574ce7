//! The state machine of one classic consumer group. It does no I/O and reads no clock.
//!
//! A rebalance has two phases. All members join, and one of them is made the leader. The leader
//! then sends an assignment, which all members collect with SyncGroup.

mod member;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::RangeInclusive;
use std::time::Duration;

use tokio::sync::oneshot::{self, Receiver, Sender};

use self::member::Member;
pub(super) use self::member::{new_member_id, rebalance_timeout_ms};
use super::consumer_protocol::subscribed_topics;
use super::record::{StoredGroup, StoredMember};
use super::{Caller, Client, EMPTY_RETENTION, MEMBERS_MAX};
use crate::api::describe_groups::{DescribedGroup, DescribedMember};
use crate::api::join_group::{JoinGroupRequest, JoinGroupResponse, JoinedMember};
use crate::api::sync_group::{SyncGroupRequest, SyncGroupResponse};
use crate::cluster::millis;
use crate::wire::ErrorCode;

const SESSION_TIMEOUTS_MS: RangeInclusive<i32> = 1_000..=1_800_000;
const PROTOCOLS_MAX: usize = 32;
const PROTOCOL_BYTES_MAX: usize = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// The group does not exist.
    Dead,
    Empty {
        since: Duration,
    },
    /// The members are joining. The phase lasts at least until `earliest`.
    PreparingRebalance {
        earliest: Duration,
        deadline: Duration,
    },
    /// The members wait for the leader's assignment.
    CompletingRebalance {
        deadline: Duration,
    },
    Stable,
}

/// What must happen after a call, in this order.
#[derive(Default)]
pub(crate) struct Effects {
    pub(crate) must_store: bool,
    pub(crate) responses: Vec<Box<dyn FnOnce() + Send>>,
}

impl Effects {
    pub(crate) fn respond<T: Send + 'static>(&mut self, to: Option<Sender<T>>, response: T) {
        // The receiver is gone if the client is.
        self.responses.extend(to.map(|to| Box::new(move || drop(to.send(response))) as Box<_>));
    }
}

pub(crate) struct ClassicGroup {
    state: State,
    generation: i32,
    protocol_type: String,
    protocol: String,
    leader: String,
    members: BTreeMap<String, Member>,
    /// The ids that were handed out and have not joined yet, with their deadlines.
    offered_ids: HashMap<String, Duration>,
    initial_delay: Duration,
    pub(crate) effects: Effects,
}

impl ClassicGroup {
    /// Restores a group that an earlier coordinator has stored, or makes one that does not exist.
    pub(crate) fn new(
        stored: Option<StoredGroup>,
        initial_delay: Duration,
        now: Duration,
    ) -> ClassicGroup {
        let state = match &stored {
            None => State::Dead,
            Some(stored) if stored.members.is_empty() => State::Empty { since: now },
            Some(_) => State::Stable,
        };
        let StoredGroup { generation, protocol_type, protocol, leader, members } =
            stored.unwrap_or_default();
        let members = members.into_iter().map(|it| (it.id.clone(), Member::new(it, now))).collect();
        let offered_ids = HashMap::new();
        let effects = Effects::default();
        ClassicGroup {
            state,
            generation,
            protocol_type,
            protocol,
            leader,
            members,
            offered_ids,
            initial_delay,
            effects,
        }
    }

    pub(crate) fn stored(&self) -> Option<StoredGroup> {
        self.exists().then(|| StoredGroup {
            generation: self.generation,
            protocol_type: self.protocol_type.clone(),
            protocol: self.protocol.clone(),
            leader: self.leader.clone(),
            members: self.members.values().map(|member| member.stored.clone()).collect(),
        })
    }

    pub(crate) fn exists(&self) -> bool {
        self.state != State::Dead
    }

    pub(crate) fn protocol_type(&self) -> &str {
        &self.protocol_type
    }

    pub(crate) fn has_members(&self) -> bool {
        !self.members.is_empty()
    }

    pub(crate) fn generation(&self) -> i32 {
        self.generation
    }

    /// Returns `None` if the members are no consumers, and so might use any topic.
    pub(crate) fn subscribed_topics(&self) -> Option<BTreeSet<&str>> {
        let mut topics = BTreeSet::new();
        for protocol in self.members.values().flat_map(|member| &member.stored.protocols) {
            topics.extend(subscribed_topics(&self.protocol_type, &protocol.metadata)?);
        }
        Some(topics)
    }

    pub(crate) fn join(
        &mut self,
        request: JoinGroupRequest,
        client: Client,
        now: Duration,
    ) -> Result<Receiver<JoinGroupResponse>, ErrorCode> {
        self.check_join(&request)?;
        let (sender, receiver) = oneshot::channel();
        let mut id = request.member_id.clone();
        let leader = self.leader.clone();
        let can_skip_assignment = client.can_skip_assignment;
        let mut is_replacement = false;
        if id.is_empty() {
            id = new_member_id(&request, &client);
            let previous = self.static_member(request.group_instance_id.as_deref());
            let previous = previous.map(str::to_owned);
            if let Some(previous) = previous {
                self.replace(&previous, &id);
                is_replacement = true;
            } else if self.members.len() + self.offered_ids.len() >= MEMBERS_MAX {
                return Err(ErrorCode::GROUP_MAX_SIZE_REACHED);
            } else if client.takes_member_id && request.group_instance_id.is_none() {
                self.offered_ids.insert(id.clone(), now + millis(request.session_timeout_ms));
                if !self.exists() {
                    self.state = State::Empty { since: now };
                }
                let error_code = ErrorCode::MEMBER_ID_REQUIRED;
                let response =
                    JoinGroupResponse { error_code, member_id: id, ..Default::default() };
                self.effects.respond(Some(sender), response);
                return Ok(receiver);
            }
        } else if self.offered_ids.remove(&id).is_none() {
            self.member(&id, request.group_instance_id.as_deref())?;
        }

        self.protocol_type.clone_from(&request.protocol_type);
        let new = || Member::new(StoredMember { id: id.clone(), ..Default::default() }, now);
        let member = self.members.entry(id.clone()).or_insert_with(new);
        let is_new = member.stored.protocols.is_empty();
        let is_unchanged = member.stored.protocols == request.protocols;
        member.update(request, client, now);
        let superseded = member.joining.replace(sender);
        self.effects.respond(superseded, refused_join(ErrorCode::REBALANCE_IN_PROGRESS));
        match self.state {
            // A static member has restarted, and keeps its assignment. Only a leader watches for
            // new partitions, but an old client would compute an assignment if it learned that it
            // leads.
            State::Stable if is_replacement && self.choose_protocol() == self.protocol => {
                self.effects.must_store = true;
                let leader = if can_skip_assignment { self.leader.clone() } else { leader };
                self.answer_join(&id, &leader, now);
            }
            // The leader joins again to ask for a rebalance. Any other member has lost a response.
            State::Stable if is_unchanged && id != leader => self.answer_join(&id, &leader, now),
            State::CompletingRebalance { .. } if is_unchanged && !is_replacement => {
                self.answer_join(&id, &leader, now);
            }
            State::PreparingRebalance { earliest, deadline } if is_new && now < earliest => {
                let earliest = deadline.min(now + self.initial_delay);
                self.state = State::PreparingRebalance { earliest, deadline };
            }
            _ => self.rebalance(now),
        }
        Ok(receiver)
    }

    fn check_join(&self, request: &JoinGroupRequest) -> Result<(), ErrorCode> {
        check_limits(request)?;
        let is_same_type = self.members.is_empty() || request.protocol_type == self.protocol_type;
        let is_shared = request.protocols.iter().any(|protocol| self.is_supported(&protocol.name));
        let is_valid = is_same_type && is_shared && !request.protocol_type.is_empty();
        if is_valid { Ok(()) } else { Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL) }
    }

    pub(crate) fn sync(
        &mut self,
        request: SyncGroupRequest,
        now: Duration,
    ) -> Result<Receiver<SyncGroupResponse>, ErrorCode> {
        let member_id = &request.member_id;
        self.heartbeat(request.caller(), now)?;
        if request.protocol_type.is_some_and(|it| it != self.protocol_type)
            || request.protocol_name.is_some_and(|it| it != self.protocol)
        {
            return Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
        }
        let (sender, receiver) = oneshot::channel();
        let superseded = self.member(member_id, None)?.syncing.replace(sender);
        self.effects.respond(superseded, refused_sync(ErrorCode::REBALANCE_IN_PROGRESS));
        if self.state != State::Stable && *member_id == self.leader {
            let assignments = request.assignments.into_iter();
            let mut by_id: HashMap<_, _> =
                assignments.map(|it| (it.member_id, it.assignment)).collect();
            for (id, member) in &mut self.members {
                member.stored.assignment = by_id.remove(id).unwrap_or_default();
            }
            (self.state, self.effects.must_store) = (State::Stable, true);
        }
        if self.state == State::Stable {
            for member in self.members.values_mut().filter(|member| member.syncing.is_some()) {
                let assignment = member.stored.assignment.clone();
                let response = SyncGroupResponse {
                    assignment,
                    protocol_type: Some(self.protocol_type.clone()),
                    protocol_name: Some(self.protocol.clone()),
                    ..Default::default()
                };
                self.effects.respond(member.syncing.take(), response);
                member.heard_at = now;
            }
        }
        Ok(receiver)
    }

    pub(crate) fn heartbeat(&mut self, caller: Caller<'_>, now: Duration) -> Result<(), ErrorCode> {
        if self.member(caller.member_id, caller.instance_id)?.must_rejoin {
            return Err(ErrorCode::ILLEGAL_GENERATION);
        }
        self.hear(caller, now)?;
        match self.state {
            State::PreparingRebalance { .. } => Err(ErrorCode::REBALANCE_IN_PROGRESS),
            _ => Ok(()),
        }
    }

    /// Makes a member give up its partitions and join again, so that it reloads their offsets. Some
    /// clients do that only when a heartbeat fails.
    pub(crate) fn fence(&mut self, id: &str) {
        if let Some(member) = self.members.get_mut(id) {
            member.must_rejoin = member.joining.is_none();
        }
    }

    /// Ends the group, because its members move to a group of KIP-848.
    pub(crate) fn dissolve(&mut self) {
        for member in std::mem::take(&mut self.members).into_values() {
            self.effects.respond(member.joining, refused_join(ErrorCode::REBALANCE_IN_PROGRESS));
            self.effects.respond(member.syncing, refused_sync(ErrorCode::REBALANCE_IN_PROGRESS));
        }
        self.effects.must_store |= self.exists();
        self.state = State::Dead;
    }

    /// Takes over the members of a group of KIP-848. They rebalance, so that one becomes the
    /// leader.
    pub(crate) fn adopt(&mut self, stored: StoredGroup, now: Duration) {
        let effects = Effects { must_store: true, ..std::mem::take(&mut self.effects) };
        *self =
            ClassicGroup { effects, ..ClassicGroup::new(Some(stored), self.initial_delay, now) };
        self.rebalance(now);
    }

    /// A member may still commit while the others join. A client that is no member may commit only
    /// while the group has none.
    pub(crate) fn check_commit(
        &mut self,
        caller: Caller<'_>,
        now: Duration,
    ) -> Result<(), ErrorCode> {
        if caller.generation < 0 && self.members.is_empty() {
            return Ok(());
        }
        self.hear(caller, now)?;
        match self.state {
            State::CompletingRebalance { .. } => Err(ErrorCode::REBALANCE_IN_PROGRESS),
            _ => Ok(()),
        }
    }

    /// An administrator removes a static member by its instance id alone.
    pub(crate) fn leave(
        &mut self,
        member_id: &str,
        instance_id: Option<&str>,
        now: Duration,
    ) -> Result<(), ErrorCode> {
        let by_instance = self.static_member(instance_id).filter(|_| member_id.is_empty());
        let id = by_instance.unwrap_or(member_id).to_owned();
        if self.offered_ids.remove(&id).is_none() {
            self.member(&id, instance_id)?;
            self.remove_where(|member| member.stored.id == id, now);
        }
        Ok(())
    }

    /// Returns whether the group existed.
    pub(crate) fn delete(&mut self) -> Result<bool, ErrorCode> {
        if !self.members.is_empty() {
            return Err(ErrorCode::NON_EMPTY_GROUP);
        }
        self.effects.must_store = self.exists();
        Ok(std::mem::replace(&mut self.state, State::Dead) != State::Dead)
    }

    /// Applies the timeouts.
    pub(crate) fn tick(&mut self, now: Duration) {
        self.offered_ids.retain(|_, deadline| now < *deadline);
        self.remove_where(|member| member.is_expired(now), now);
        match self.state {
            State::Empty { since }
                if now >= since + EMPTY_RETENTION && self.offered_ids.is_empty() =>
            {
                (self.state, self.effects.must_store) = (State::Dead, true);
            }
            State::CompletingRebalance { deadline } if now >= deadline => {
                self.remove_where(|member| member.syncing.is_none(), now);
            }
            _ => self.finish_joining(now),
        }
    }

    pub(crate) fn state_name(&self) -> &'static str {
        match self.state {
            State::Dead => "Dead",
            State::Empty { .. } => "Empty",
            State::PreparingRebalance { .. } => "PreparingRebalance",
            State::CompletingRebalance { .. } => "CompletingRebalance",
            State::Stable => "Stable",
        }
    }

    pub(crate) fn describe(&self) -> DescribedGroup {
        let protocol = Some(&self.protocol).filter(|_| self.state == State::Stable);
        let describe = |member: &Member| DescribedMember {
            member_id: member.stored.id.clone(),
            group_instance_id: member.stored.instance_id.clone(),
            client_id: member.stored.client_id.clone(),
            client_host: member.stored.client_host.clone(),
            member_metadata: protocol.and_then(|it| member.metadata(it)).unwrap_or_default(),
            member_assignment: protocol
                .map(|_| member.stored.assignment.clone())
                .unwrap_or_default(),
        };
        DescribedGroup {
            group_state: self.state_name().to_owned(),
            protocol_type: self.protocol_type.clone(),
            protocol_data: protocol.cloned().unwrap_or_default(),
            members: self.members.values().map(describe).collect(),
            ..Default::default()
        }
    }

    fn static_member(&self, instance_id: Option<&str>) -> Option<&str> {
        let wanted = Some(instance_id?);
        let mut members = self.members.values();
        Some(&members.find(|member| member.stored.instance_id.as_deref() == wanted)?.stored.id)
    }

    fn member(&mut self, id: &str, instance_id: Option<&str>) -> Result<&mut Member, ErrorCode> {
        match self.static_member(instance_id) {
            Some(current) if current != id => Err(ErrorCode::FENCED_INSTANCE_ID),
            None if instance_id.is_some() => Err(ErrorCode::UNKNOWN_MEMBER_ID),
            _ => self.members.get_mut(id).ok_or(ErrorCode::UNKNOWN_MEMBER_ID),
        }
    }

    fn hear(&mut self, caller: Caller<'_>, now: Duration) -> Result<(), ErrorCode> {
        let is_current = caller.generation == self.generation;
        let member = self.member(caller.member_id, caller.instance_id)?;
        is_current.then(|| member.heard_at = now).ok_or(ErrorCode::ILLEGAL_GENERATION)
    }

    /// Gives a static member a new id, which fences the process that has the old one.
    fn replace(&mut self, old_id: &str, id: &str) {
        let Some(mut member) = self.members.remove(old_id) else { return };
        self.effects.respond(member.joining.take(), refused_join(ErrorCode::FENCED_INSTANCE_ID));
        self.effects.respond(member.syncing.take(), refused_sync(ErrorCode::FENCED_INSTANCE_ID));
        id.clone_into(&mut member.stored.id);
        self.members.insert(id.to_owned(), member);
        if self.leader == old_id {
            id.clone_into(&mut self.leader);
        }
    }

    fn remove_where(&mut self, is_gone: impl Fn(&Member) -> bool, now: Duration) {
        let before = self.members.len();
        for (_, member) in self.members.extract_if(.., |_, member| is_gone(member)) {
            self.effects.respond(member.joining, refused_join(ErrorCode::UNKNOWN_MEMBER_ID));
            self.effects.respond(member.syncing, refused_sync(ErrorCode::UNKNOWN_MEMBER_ID));
        }
        if self.members.len() < before {
            self.rebalance(now);
        }
    }

    /// Starts a rebalance, unless the members are joining already.
    fn rebalance(&mut self, now: Duration) {
        let deadline = self.rebalance_deadline(now);
        self.state = match self.state {
            State::Dead | State::Empty { .. } => State::PreparingRebalance {
                earliest: deadline.min(now + self.initial_delay),
                deadline,
            },
            preparing @ State::PreparingRebalance { .. } => preparing,
            _ => State::PreparingRebalance { earliest: now, deadline },
        };
        for member in self.members.values_mut().filter(|member| member.syncing.is_some()) {
            let refusal = refused_sync(ErrorCode::REBALANCE_IN_PROGRESS);
            self.effects.respond(member.syncing.take(), refusal);
            member.heard_at = now;
        }
        self.finish_joining(now);
    }

    fn rebalance_deadline(&self, now: Duration) -> Duration {
        now + millis(
            self.members.values().map(|it| it.stored.rebalance_timeout_ms).max().unwrap_or(0),
        )
    }

    /// Starts the next generation once all members have joined, or the others are too late.
    fn finish_joining(&mut self, now: Duration) {
        let State::PreparingRebalance { earliest, deadline } = self.state else { return };
        let has_joined = |member: &Member| member.joining.is_some();
        if now >= deadline {
            // Only its session timeout removes a static member.
            self.members.retain(|_, it| has_joined(it) || it.stored.instance_id.is_some());
        } else if now < earliest || !self.members.values().all(has_joined) {
            return;
        }
        if self.members.is_empty() {
            self.generation = self.generation.wrapping_add(1).max(1);
            (self.state, self.effects.must_store) = (State::Empty { since: now }, true);
            return;
        }
        let joined = self.members.iter().filter(|(_, member)| has_joined(member));
        let joined: Vec<_> = joined.map(|(id, _)| id.clone()).collect();
        let Some(leader) = joined.iter().find(|id| **id == self.leader).or(joined.first()) else {
            self.state =
                State::PreparingRebalance { earliest, deadline: self.rebalance_deadline(now) };
            return;
        };
        self.generation = self.generation.wrapping_add(1).max(1);
        (self.leader, self.protocol) = (leader.clone(), self.choose_protocol());
        self.state = State::CompletingRebalance { deadline: self.rebalance_deadline(now) };
        for id in &joined {
            self.answer_join(id, leader, now);
        }
    }

    fn is_supported(&self, protocol: &str) -> bool {
        self.members.values().all(|member| member.metadata(protocol).is_some())
    }

    /// Each member votes for its first protocol that all members support.
    fn choose_protocol(&self) -> String {
        let offered = self.members.values().take(1).flat_map(|member| &member.stored.protocols);
        let candidates = offered.filter(|protocol| self.is_supported(&protocol.name));
        let mut votes: BTreeMap<_, usize> = candidates.map(|it| (it.name.as_str(), 0)).collect();
        for member in self.members.values() {
            let mut names = member.stored.protocols.iter().map(|protocol| protocol.name.as_str());
            if let Some(name) = names.find(|name| votes.contains_key(name)) {
                *votes.entry(name).or_default() += 1;
            }
        }
        votes.into_iter().max_by_key(|(_, count)| *count).unwrap_or_default().0.to_owned()
    }

    /// Only the leader learns the members, because it computes their assignment.
    fn answer_join(&mut self, id: &str, leader: &str, now: Duration) {
        let describe = |member: &Member| JoinedMember {
            member_id: member.stored.id.clone(),
            group_instance_id: member.stored.instance_id.clone(),
            metadata: member.metadata(&self.protocol).unwrap_or_default(),
        };
        let members = (id == leader).then(|| self.members.values().map(describe).collect());
        let response = JoinGroupResponse {
            generation_id: self.generation,
            protocol_type: Some(self.protocol_type.clone()),
            protocol_name: self.protocol.clone(),
            leader: leader.to_owned(),
            skip_assignment: id == leader && self.state == State::Stable,
            member_id: id.to_owned(),
            members: members.unwrap_or_default(),
            ..Default::default()
        };
        let member = self.members.get_mut(id).expect("only a member joins");
        member.heard_at = now;
        self.effects.respond(member.joining.take(), response);
    }
}

pub(super) fn check_limits(request: &JoinGroupRequest) -> Result<(), ErrorCode> {
    let protocols = &request.protocols;
    let bytes: usize = protocols.iter().map(|it| it.name.len() + it.metadata.len()).sum();
    if !SESSION_TIMEOUTS_MS.contains(&request.session_timeout_ms) {
        Err(ErrorCode::INVALID_SESSION_TIMEOUT)
    } else if protocols.len() > PROTOCOLS_MAX || bytes > PROTOCOL_BYTES_MAX {
        Err(ErrorCode::INVALID_REQUEST)
    } else {
        Ok(())
    }
}

fn refused_join(error_code: ErrorCode) -> JoinGroupResponse {
    JoinGroupResponse { error_code, ..Default::default() }
}

fn refused_sync(error_code: ErrorCode) -> SyncGroupResponse {
    SyncGroupResponse { error_code, ..Default::default() }
}

#[cfg(test)]
mod tests;
