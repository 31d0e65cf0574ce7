//! The state machine of one consumer group of KIP-848. It does no I/O and reads no clock.
//!
//! A change of members or topics raises the group's epoch, and gives each member a new target. Each
//! member approaches its target in its own heartbeats, and a partition never has two holders. The
//! targets are not stored: a new coordinator computes them from the assigned partitions.

mod assignor;
mod classic_members;
pub(super) mod conversion;
mod member;
mod subscription;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

pub(crate) use self::assignor::Assignor;
pub(super) use self::classic_members::ClassicMembers;
pub(crate) use self::member::{ClassicSettings, Member, StoredConsumer};
pub(crate) use self::subscription::{FindTopics, Subscription};
use super::record::Record;
use super::{Caller, Client, EMPTY_RETENTION, MEMBERS_MAX};
use crate::lists::each;
use crate::wire::ErrorCode;

/// The epochs with which a member joins, leaves, and, if it is static, leaves to come back.
pub(crate) const JOINING: i32 = 0;
pub(crate) const LEAVING: i32 = -1;
pub(crate) const RESTARTING: i32 = -2;

/// The index sorts first, so a member that gives up its last partitions gives up some of each
/// topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct TopicPartition {
    pub(crate) index: u32,
    pub(crate) topic: u128,
}

pub(crate) type Partitions = BTreeSet<TopicPartition>;

pub(crate) fn by_topic<'a>(
    partitions: impl IntoIterator<Item = &'a TopicPartition>,
) -> BTreeMap<u128, Vec<i32>> {
    let mut topics = BTreeMap::<_, Vec<_>>::new();
    for partition in partitions {
        topics.entry(partition.topic).or_default().push(partition.index.cast_signed());
    }
    topics
}

/// For each regular expression in a group, the names of the new topics that it matches.
pub(crate) type PatternMatches = BTreeMap<String, BTreeSet<String>>;

/// `None` means that a value has not changed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Heartbeat {
    pub(crate) member_id: String,
    pub(crate) epoch: i32,
    pub(crate) instance_id: Option<String>,
    pub(crate) rack_id: Option<String>,
    pub(crate) client: Client,
    pub(crate) rebalance_timeout: Option<Duration>,
    pub(crate) assignor: Option<Assignor>,
    pub(crate) subscription: Subscription,
    pub(crate) owned: Option<Partitions>,
    pub(crate) matches: PatternMatches,
    /// Only the join of a classic member has these.
    pub(crate) classic: Option<ClassicSettings>,
}

/// The answer to a heartbeat.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Standing {
    pub(crate) epoch: i32,
    /// The member's partitions, unless it knows them.
    pub(crate) assignment: Option<Partitions>,
    /// Whether the member has yet to get or release a partition.
    pub(crate) is_reconciling: bool,
}

#[derive(Debug)]
pub(crate) struct ConsumerGroup {
    /// It is 0 if the group does not exist.
    epoch: i32,
    /// The epoch of the targets, unless they were only copied from the stored assignments.
    target_epoch: Option<i32>,
    members: BTreeMap<String, Member>,
    session_timeout: Duration,
    last_removal: Duration,
    stored_epoch: i32,
    changed_members: BTreeSet<String>,
}

impl ConsumerGroup {
    pub(super) fn new(
        epoch: i32,
        members: Vec<(String, StoredConsumer)>,
        session_timeout: Duration,
        now: Duration,
    ) -> ConsumerGroup {
        ConsumerGroup {
            epoch,
            target_epoch: None,
            members: members.into_iter().map(|(id, it)| (id, Member::new(it, now))).collect(),
            session_timeout,
            last_removal: now,
            stored_epoch: epoch,
            changed_members: BTreeSet::new(),
        }
    }

    pub(crate) fn exists(&self) -> bool {
        self.epoch > 0
    }

    pub(crate) fn epoch(&self) -> i32 {
        self.epoch
    }

    pub(crate) fn target_epoch(&self) -> i32 {
        self.target_epoch.unwrap_or(self.epoch)
    }

    pub(crate) fn members(&self) -> &BTreeMap<String, Member> {
        &self.members
    }

    /// Takes over the members of a classic group.
    pub(super) fn adopt(
        &mut self,
        epoch: i32,
        members: Vec<(String, StoredConsumer)>,
        now: Duration,
    ) {
        self.clear();
        self.epoch = epoch.max(1);
        self.last_removal = now;
        for (id, stored) in members {
            self.changed_members.insert(id.clone());
            self.members.insert(id, Member::new(stored, now));
        }
    }

    /// Returns whether any member has found this topic.
    pub(crate) fn knows_topic(&self, name: &str, id: u128) -> bool {
        let mut found =
            self.members.values().filter_map(|it| it.stored.subscription.topics.get(name));
        found.any(|(known, _)| *known == id)
    }

    fn all_classic_support(&self, protocol: &str) -> bool {
        let mut classic = self.members.values().filter_map(|it| it.stored.classic.as_ref());
        classic.all(|it| it.protocols.iter().any(|(name, _)| name == protocol))
    }

    fn is_stable(&self) -> bool {
        self.members.values().all(|it| it.stored.epoch == self.epoch && it.has_reached_target())
    }

    pub(crate) fn state_name(&self) -> &'static str {
        if self.members.is_empty() {
            "Empty"
        } else if self.target_epoch() < self.epoch {
            "Assigning"
        } else if self.is_stable() {
            "Stable"
        } else {
            "Reconciling"
        }
    }

    /// Returns the assignor that most members have asked for.
    pub(crate) fn assignor(&self) -> Assignor {
        let votes = |assignor| {
            self.members.values().filter(|it| it.stored.assignor == Some(assignor)).count()
        };
        if votes(Assignor::Range) > votes(Assignor::Uniform) {
            Assignor::Range
        } else {
            Assignor::Uniform
        }
    }

    /// Returns the records that must be stored before any response is sent.
    pub(super) fn take_changes(&mut self) -> Vec<Record> {
        let mut records = each(std::mem::take(&mut self.changed_members), |id| {
            let stored = self.members.get(&id).map(|member| Box::new(member.stored.clone()));
            Record::Consumer(id, stored)
        });
        if std::mem::replace(&mut self.stored_epoch, self.epoch) != self.epoch {
            records.push(Record::Epoch(self.exists().then_some(self.epoch)));
        }
        records
    }

    pub(super) fn heartbeat(
        &mut self,
        heartbeat: &Heartbeat,
        now: Duration,
    ) -> Result<Standing, ErrorCode> {
        let id = &heartbeat.member_id;
        let instance_id = heartbeat.instance_id.as_deref();
        if heartbeat.epoch < JOINING {
            match heartbeat.epoch {
                RESTARTING => self.suspend(id, instance_id, now)?,
                _ => self.leave(id, instance_id, now)?,
            }
            return Ok(Standing {
                epoch: heartbeat.epoch,
                assignment: None,
                is_reconciling: false,
            });
        }
        let is_new = heartbeat.epoch == JOINING && self.admit(heartbeat, now)?;
        let member = self.member(id, instance_id.filter(|_| heartbeat.epoch != JOINING))?;
        member.check_epoch(heartbeat)?;
        let before = member.stored.clone();
        self.share_new_topics(id, &heartbeat.subscription, &heartbeat.matches);
        if self.member(id, None)?.update(heartbeat, now) || is_new {
            self.start_epoch();
        }
        self.assign();
        let epoch = self.epoch;
        let free = self.free_for(id);
        let member = self.member(id, None)?;
        member.reconcile(heartbeat, epoch, free, now);

        // After an error, a client repeats all of its settings.
        let may_have_missed_response = heartbeat.epoch != before.epoch
            || (heartbeat.rebalance_timeout.is_some() && heartbeat.owned.is_some());
        let assigned = &member.stored.assigned;
        let is_news = may_have_missed_response || *assigned != before.assigned;
        let standing = Standing {
            epoch: member.stored.epoch,
            assignment: is_news.then(|| assigned.keys().copied().collect()),
            is_reconciling: !member.has_reached_target(),
        };
        if member.stored != before {
            self.changed_members.insert(id.clone());
        }
        Ok(standing)
    }

    /// Updates the topics of a classic member, whose heartbeats carry no settings.
    fn resubscribe(&mut self, id: &str, found: Subscription) {
        self.share_new_topics(id, &found, &PatternMatches::new());
        if self.members.get_mut(id).is_some_and(|it| it.stored.subscription.update(found)) {
            self.changed_members.insert(id.to_owned());
            self.start_epoch();
        }
        self.assign();
    }

    /// Gives the topics that a member is the first to find to their other subscribers too. The
    /// finder would otherwise get all partitions, and lose most of them again. A member gets
    /// nothing before its own heartbeat, which checks its rights.
    fn share_new_topics(&mut self, finder: &str, found: &Subscription, matches: &PatternMatches) {
        let own = &self.members[finder].stored.subscription;
        if found.topics == own.topics || found.found_at < own.found_at {
            return;
        }
        let new = found.topics.iter().filter(|(name, (id, _))| !self.knows_topic(name, *id));
        for (name, topic) in Vec::from_iter(new) {
            for (id, member) in self.members.iter_mut().filter(|(id, _)| *id != finder) {
                let other = &mut member.stored.subscription;
                let is_matched = matches.get(&other.pattern).is_some_and(|it| it.contains(name));
                if (is_matched || other.names.contains(name)) && other.found_at <= found.found_at {
                    other.topics.insert(name.clone(), *topic);
                    other.found_at = found.found_at;
                    self.changed_members.insert(id.clone());
                }
            }
        }
    }

    /// Returns whether the member is new. A static member inherits from its predecessor.
    fn admit(&mut self, heartbeat: &Heartbeat, now: Duration) -> Result<bool, ErrorCode> {
        let id = heartbeat.member_id.as_str();
        let previous = self.static_member(heartbeat.instance_id.as_deref());
        match previous.filter(|previous| previous != id) {
            Some(previous) => {
                // In the classic protocol, a static member restarts without leaving.
                let is_released = self.members[&previous].stored.epoch == RESTARTING
                    || self.members[&previous].is_classic()
                    || heartbeat.classic.is_some();
                if !is_released || self.members.contains_key(id) {
                    return Err(ErrorCode::UNRELEASED_INSTANCE_ID);
                }
                let member = self.members.remove(&previous).expect("it was just found");
                self.members.insert(id.to_owned(), member);
                self.changed_members.extend([previous, id.to_owned()]);
                Ok(false)
            }
            None if self.members.contains_key(id) => Ok(false),
            None if self.members.len() >= MEMBERS_MAX => Err(ErrorCode::GROUP_MAX_SIZE_REACHED),
            None => {
                self.members.insert(id.to_owned(), Member::new(StoredConsumer::default(), now));
                Ok(true)
            }
        }
    }

    /// Keeps a static member's partitions for its successor, for one session timeout.
    fn suspend(
        &mut self,
        id: &str,
        instance_id: Option<&str>,
        now: Duration,
    ) -> Result<(), ErrorCode> {
        let member = self.member(id, instance_id)?;
        (member.stored.epoch, member.heard_at) = (RESTARTING, now);
        member.stored.revoking.clear();
        self.changed_members.insert(id.to_owned());
        Ok(())
    }

    /// An administrator removes a static member by its instance id alone.
    pub(super) fn leave(
        &mut self,
        id: &str,
        instance_id: Option<&str>,
        now: Duration,
    ) -> Result<(), ErrorCode> {
        let by_instance = self.static_member(instance_id).filter(|_| id.is_empty());
        let id = by_instance.as_deref().unwrap_or(id);
        self.member(id, instance_id)?;
        self.remove_where(|other, _| other == id, now);
        Ok(())
    }

    /// Makes a member give up its partitions and join again, so that it reloads their offsets.
    pub(super) fn fence(&mut self, id: &str) {
        if let Some(member) = self.members.get_mut(id) {
            member.must_rejoin = true;
        }
    }

    /// An earlier epoch is good for the partitions that the member has held ever since (KIP-1251).
    pub(super) fn check_commit(
        &mut self,
        caller: Caller<'_>,
        partitions: &[TopicPartition],
    ) -> Result<(), ErrorCode> {
        if caller.generation < 0 && self.members.is_empty() {
            return Ok(());
        }
        let is_classic = self.members.get(caller.member_id).is_none_or(Member::is_classic);
        let member = self.member(caller.member_id, caller.instance_id.filter(|_| is_classic))?;
        let epoch = caller.generation;
        let is_kept = |partition| member.held_since(partition).is_some_and(|since| since <= epoch);
        let is_valid = epoch == member.stored.epoch
            || (epoch < member.stored.epoch && partitions.iter().all(is_kept));
        match (is_valid, member.is_classic()) {
            (true, _) => Ok(()),
            (false, true) => Err(ErrorCode::ILLEGAL_GENERATION),
            (false, false) => Err(ErrorCode::STALE_MEMBER_EPOCH),
        }
    }

    /// Deletes the group with any members.
    pub(super) fn clear(&mut self) {
        self.changed_members.extend(std::mem::take(&mut self.members).into_keys());
        (self.epoch, self.target_epoch) = (0, None);
    }

    /// Applies the timeouts.
    pub(super) fn tick(&mut self, now: Duration) {
        let timeout = self.session_timeout;
        self.remove_where(|_, member| member.is_expired(timeout, now), now);
        if self.members.is_empty() && now >= self.last_removal + EMPTY_RETENTION {
            self.clear();
        }
    }

    fn remove_where(&mut self, is_gone: impl Fn(&str, &Member) -> bool, now: Duration) {
        let gone = each(self.members.extract_if(.., |id, it| is_gone(id, it)), |(id, _)| id);
        if !gone.is_empty() {
            self.changed_members.extend(gone);
            self.last_removal = now;
            self.start_epoch();
        }
    }

    fn start_epoch(&mut self) {
        self.target_epoch = Some(self.target_epoch());
        self.epoch = self.epoch.wrapping_add(1).max(1);
    }

    /// Computes the targets, unless they are current.
    fn assign(&mut self) {
        if self.target_epoch == Some(self.epoch) {
            return;
        }
        let assignor = self.assignor();
        let mut members: Vec<_> = self.members.values_mut().collect();
        // A static member keeps its range when it comes back with another id.
        members.sort_by(|a, b| a.stored.instance_id.cmp(&b.stored.instance_id));
        let targets = assignor.assign(&each(&members, |it| {
            (it.stored.subscription.topics.values().copied().collect(), &it.target)
        }));
        let mut is_changed = false;
        for (member, target) in members.into_iter().zip(targets) {
            is_changed |= member.target != target;
            member.target = target;
        }
        // The previous coordinator may have had other targets in this epoch.
        if is_changed && self.target_epoch.is_none() {
            self.start_epoch();
        }
        self.target_epoch = Some(self.epoch);
    }

    /// Returns the partitions that a member lacks, and that no other member holds.
    fn free_for(&self, id: &str) -> Partitions {
        let mut free = self.members[id].missing();
        if !free.is_empty() {
            for partition in self.members.iter().filter(|it| it.0 != id).flat_map(|it| it.1.held())
            {
                free.remove(partition);
            }
        }
        free
    }

    fn static_member(&self, instance_id: Option<&str>) -> Option<String> {
        let wanted = Some(instance_id?);
        let mut members = self.members.iter();
        Some(members.find(|(_, it)| it.stored.instance_id.as_deref() == wanted)?.0.clone())
    }

    fn member(&mut self, id: &str, instance_id: Option<&str>) -> Result<&mut Member, ErrorCode> {
        match self.static_member(instance_id) {
            Some(current) if current != id => Err(ErrorCode::FENCED_INSTANCE_ID),
            None if instance_id.is_some() => Err(ErrorCode::UNKNOWN_MEMBER_ID),
            _ => self.members.get_mut(id).ok_or(ErrorCode::UNKNOWN_MEMBER_ID),
        }
    }
}

#[cfg(test)]
mod tests;
