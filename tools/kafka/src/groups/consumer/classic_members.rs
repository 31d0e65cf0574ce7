//! Serves the classic members of a group of KIP-848, so that an application can change its protocol
//! one process at a time. No I/O.
//!
//! The coordinator assigns their partitions, and none of them leads. A JoinGroup counts as a
//! heartbeat of the new protocol, SyncGroup fetches its result, and the generation is the member's
//! epoch. A classic heartbeat tells the member to join again when it has a step to take.

use std::collections::BTreeSet;
use std::time::Duration;

use super::member::ClassicSettings;
use super::{ConsumerGroup, FindTopics, Heartbeat, JOINING, Member};
use crate::api::join_group::{JoinGroupRequest, JoinGroupResponse};
use crate::api::sync_group::{SyncGroupRequest, SyncGroupResponse};
use crate::cluster::millis;
use crate::groups::classic::{check_limits, new_member_id, rebalance_timeout_ms};
use crate::groups::consumer_protocol::{ClassicSubscription, PROTOCOL_TYPE, decode};
use crate::groups::{Caller, Client};
use crate::wire::ErrorCode;

/// The longest id that the coordinator hands out.
const ID_BYTES_MAX: usize = 255;

pub(crate) struct ClassicMembers<'a>(pub(crate) &'a mut ConsumerGroup);

impl ClassicMembers<'_> {
    pub(crate) fn join(
        &mut self,
        request: &JoinGroupRequest,
        client: Client,
        find: FindTopics<'_>,
        now: Duration,
    ) -> Result<JoinGroupResponse, ErrorCode> {
        let wanted = self.check_join(request)?;
        let instance_id = request.group_instance_id.as_deref();
        let mut member_id = request.member_id.clone();
        if member_id.is_empty() {
            member_id = new_member_id(request, &client);
            if client.takes_member_id && instance_id.is_none() {
                let error_code = ErrorCode::MEMBER_ID_REQUIRED;
                return Ok(JoinGroupResponse { error_code, member_id, ..Default::default() });
            }
        } else if instance_id.is_some() || self.0.members.contains_key(&member_id) {
            self.member(&member_id, instance_id)?;
        }
        let owned_topics = find(wanted.owned.iter().map(|it| it.topic.clone()).collect());
        let heartbeat = Heartbeat {
            member_id,
            epoch: JOINING,
            instance_id: request.group_instance_id.clone(),
            client,
            rebalance_timeout: Some(millis(rebalance_timeout_ms(request))),
            subscription: find(BTreeSet::from_iter(wanted.topics)),
            owned: Some(owned_topics.partitions_of(&wanted.owned)),
            classic: Some(ClassicSettings::new(request.session_timeout_ms, &request.protocols)),
            ..Default::default()
        };
        Ok(JoinGroupResponse {
            generation_id: self.0.heartbeat(&heartbeat, now)?.epoch,
            protocol_type: Some(PROTOCOL_TYPE.to_owned()),
            protocol_name: request.protocols[0].name.clone(),
            member_id: heartbeat.member_id,
            ..Default::default()
        })
    }

    /// The classic members must share a protocol, because they may be left alone again.
    fn check_join(&self, request: &JoinGroupRequest) -> Result<ClassicSubscription, ErrorCode> {
        check_limits(request)?;
        if request.member_id.len() > ID_BYTES_MAX {
            return Err(ErrorCode::UNKNOWN_MEMBER_ID);
        }
        let is_shared = request.protocols.iter().any(|it| self.0.all_classic_support(&it.name));
        let first = request.protocols.first().filter(|_| is_shared);
        let subscription = first.and_then(|protocol| decode(&protocol.metadata));
        subscription
            .filter(|_| request.protocol_type == PROTOCOL_TYPE)
            .ok_or(ErrorCode::INCONSISTENT_GROUP_PROTOCOL)
    }

    pub(crate) fn sync(
        &mut self,
        request: &SyncGroupRequest,
        now: Duration,
    ) -> Result<SyncGroupResponse, ErrorCode> {
        let member = self.hear(request.caller(), now)?;
        let protocols = member.stored.classic.iter().flat_map(|it| &it.protocols);
        let mut names = protocols.map(|(name, _)| name);
        let protocol_name =
            names.find(|name| request.protocol_name.as_ref().is_none_or(|it| it == *name));
        let is_consumer = request.protocol_type.as_ref().is_none_or(|it| it == PROTOCOL_TYPE);
        if protocol_name.is_none() || !is_consumer {
            return Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
        }
        Ok(SyncGroupResponse {
            assignment: member.stored.classic_assignment(),
            protocol_type: Some(PROTOCOL_TYPE.to_owned()),
            protocol_name: protocol_name.cloned(),
            ..Default::default()
        })
    }

    pub(crate) fn heartbeat(
        &mut self,
        caller: Caller<'_>,
        find: FindTopics<'_>,
        now: Duration,
    ) -> Result<(), ErrorCode> {
        let id = caller.member_id;
        let names = self.hear(caller, now)?.stored.subscription.names.clone();
        self.0.resubscribe(id, find(names));
        let can_take_more = !self.0.free_for(id).is_empty();
        let epoch = self.0.epoch;
        let member = self.member(id, None)?;
        if member.stored.epoch == epoch && member.stored.revoking.is_empty() && !can_take_more {
            return Ok(());
        }
        member.told_to_join_at.get_or_insert(now);
        Err(ErrorCode::REBALANCE_IN_PROGRESS)
    }

    fn member(&mut self, id: &str, instance_id: Option<&str>) -> Result<&mut Member, ErrorCode> {
        let member = self.0.member(id, instance_id)?;
        if member.is_classic() { Ok(member) } else { Err(ErrorCode::UNKNOWN_MEMBER_ID) }
    }

    fn hear(&mut self, caller: Caller<'_>, now: Duration) -> Result<&mut Member, ErrorCode> {
        let member = self.member(caller.member_id, caller.instance_id)?;
        if caller.generation != member.stored.epoch || member.must_rejoin {
            return Err(ErrorCode::ILLEGAL_GENERATION);
        }
        member.heard_at = now;
        Ok(member)
    }
}
