//! Converts the members of a running group between the two protocols. They keep their partitions.
//! No I/O.

use std::collections::BTreeSet;

use super::member::ClassicSettings;
use super::{ConsumerGroup, FindTopics, StoredConsumer};
use crate::api::join_group::GroupProtocol;
use crate::cluster::millis;
use crate::groups::consumer_protocol::{
    ClassicAssignment, ClassicSubscription, PROTOCOL_TYPE, decode,
};
use crate::groups::record::{StoredGroup, StoredMember};
use crate::lists::each;

/// Returns the members of a classic group, or the reason why the coordinator cannot assign for
/// them. A member that has never had an assignment is left out, and joins again.
pub(crate) fn from_classic(
    group: StoredGroup,
    find: FindTopics<'_>,
) -> Result<Vec<(String, StoredConsumer)>, &'static str> {
    if group.protocol_type != PROTOCOL_TYPE {
        return Err("its members are no consumers");
    }
    let assigned = group.members.into_iter().filter(|member| !member.assignment.is_empty());
    assigned.map(|it| Ok((it.id.clone(), convert(it, group.generation, find)?))).collect()
}

fn convert(
    member: StoredMember,
    epoch: i32,
    find: FindTopics<'_>,
) -> Result<StoredConsumer, &'static str> {
    let wanted = member.protocols.first().and_then(|protocol| decode(&protocol.metadata));
    let wanted: ClassicSubscription = wanted.ok_or("a member's subscription is malformed")?;
    let given: ClassicAssignment =
        decode(&member.assignment).ok_or("a member's assignment is malformed")?;
    if !given.user_data.is_empty() {
        return Err("its assignor sends data of its own to the members");
    }
    let held =
        find(given.assigned.iter().chain(&wanted.owned).map(|it| it.topic.clone()).collect());
    let assigned = held.partitions_of(&given.assigned);
    // A cooperative member may not have released the partitions that its assignment lacks.
    let owned = held.partitions_of(&wanted.owned);
    Ok(StoredConsumer {
        epoch,
        instance_id: member.instance_id,
        client_id: member.client_id,
        client_host: member.client_host,
        rebalance_timeout: millis(member.rebalance_timeout_ms),
        subscription: find(BTreeSet::from_iter(wanted.topics)),
        revoking: owned.difference(&assigned).map(|partition| (*partition, epoch)).collect(),
        assigned: assigned.into_iter().map(|partition| (partition, epoch)).collect(),
        classic: Some(ClassicSettings::new(member.session_timeout_ms, &member.protocols)),
        ..Default::default()
    })
}

/// Returns the group as a classic one, if it has only classic members. It waits until they have
/// all partitions and the same epoch, which becomes their generation.
pub(crate) fn to_classic(group: &ConsumerGroup) -> Option<StoredGroup> {
    let (leader, first) = group.members.first_key_value()?;
    let offered = &first.stored.classic.as_ref()?.protocols;
    let is_ready = group.members.values().all(|member| member.is_classic() && !member.must_rejoin)
        && group.target_epoch == Some(group.epoch)
        && group.is_stable();
    if !is_ready {
        return None;
    }
    let (protocol, _) = offered.iter().find(|(name, _)| group.all_classic_support(name))?;
    let members = group.members.iter().map(|(id, member)| {
        let stored = &member.stored;
        let classic = stored.classic.as_ref()?;
        Some(StoredMember {
            id: id.clone(),
            instance_id: stored.instance_id.clone(),
            client_id: stored.client_id.clone(),
            client_host: stored.client_host.clone(),
            session_timeout_ms: classic.session_timeout_ms,
            rebalance_timeout_ms: stored.rebalance_timeout.as_millis().try_into().ok()?,
            protocols: each(&classic.protocols, |(name, metadata)| GroupProtocol {
                name: name.clone(),
                metadata: metadata.clone().into(),
            }),
            assignment: stored.classic_assignment(),
        })
    });
    Some(StoredGroup {
        generation: group.epoch,
        protocol_type: PROTOCOL_TYPE.to_owned(),
        protocol: protocol.clone(),
        leader: leader.clone(),
        members: members.collect::<Option<_>>()?,
    })
}
