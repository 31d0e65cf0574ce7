// The classic protocol, with an eager or a cooperative round-robin assignor.

package main

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"palisade/clients/internal/wire"
)

type classic struct {
	isCooperative bool
	hasJoined     bool
	// Only the leader has these: the partition counts for which it has assigned.
	watched map[string]int
}

func partitionCounts(m *member) map[string]int {
	counts := map[string]int{}
	for name, topic := range m.topics(m.group.topics) {
		counts[name] = len(topic.Partitions)
	}
	return counts
}

func (c *classic) step(m *member) bool {
	if !c.hasJoined {
		c.hasJoined = c.join(m)
		return c.hasJoined
	}
	request := &kmsg.HeartbeatRequest{
		Version: 4, Group: m.group.name, Generation: m.generation, MemberID: m.id,
		InstanceID: m.instance,
	}
	c.hasJoined = c.check(m, m.Call(request).(*kmsg.HeartbeatResponse).ErrorCode)
	// Real clients refresh their metadata rarely, so they miss a quick recreation of a topic.
	if c.hasJoined && c.watched != nil && m.group.topicsChange.TryRLock() {
		c.hasJoined = maps.Equal(c.watched, partitionCounts(m))
		m.group.topicsChange.RUnlock()
	}
	return c.hasJoined
}

// check reacts to an error code, and returns whether there is none.
func (c *classic) check(m *member, code int16) bool {
	switch {
	case code == 0 || code == rebalanceInProgress || isCoordinatorStarting(code):
	case code == unknownMember:
		m.id = ""
		m.hold(nil)
	case code == illegalGeneration:
		m.hold(nil)
	default:
		m.group.noteFault("a classic member gets error %d", code)
	}
	return code == 0
}

func (c *classic) join(m *member) bool {
	if !c.isCooperative {
		m.hold(nil)
	}
	subscription := kmsg.ConsumerMemberMetadata{Version: 1, Topics: m.group.topics}
	for p := range m.positions {
		owned := kmsg.ConsumerMemberMetadataOwnedPartition{Topic: p.topic, Partitions: []int32{p.index}}
		subscription.OwnedPartitions = append(subscription.OwnedPartitions, owned)
	}
	offered := kmsg.JoinGroupRequestProtocol{Name: "round-robin", Metadata: subscription.AppendTo(nil)}
	joined := m.Call(&kmsg.JoinGroupRequest{
		Version: 9, Group: m.group.name, MemberID: m.id, InstanceID: m.instance,
		SessionTimeoutMillis: timeoutMillis, RebalanceTimeoutMillis: timeoutMillis,
		ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{offered},
	}).(*kmsg.JoinGroupResponse)
	if joined.ErrorCode == memberIDRequired {
		m.id = joined.MemberID
		return false
	}
	if !c.check(m, joined.ErrorCode) {
		return false
	}
	m.id, m.generation, c.watched = joined.MemberID, joined.Generation, nil
	request := &kmsg.SyncGroupRequest{
		Version: 5, Group: m.group.name, Generation: m.generation, MemberID: m.id,
		InstanceID: m.instance, ProtocolType: joined.ProtocolType, Protocol: joined.Protocol,
	}
	if joined.LeaderID == m.id {
		c.watched = partitionCounts(m)
		if !joined.SkipAssignment {
			request.GroupAssignment = assign(joined.Members, c.watched)
		}
	}
	synced := m.Call(request).(*kmsg.SyncGroupResponse)
	if !c.check(m, synced.ErrorCode) {
		return false
	}
	var assignment kmsg.ConsumerMemberAssignment
	if len(synced.MemberAssignment) > 0 {
		wire.Must(0, assignment.ReadFrom(synced.MemberAssignment))
	}
	partitions := map[partition]bool{}
	for _, topic := range assignment.Topics {
		for _, index := range topic.Partitions {
			partitions[partition{topic.Topic, index}] = true
		}
	}
	// A cooperative member joins again to hand over the partitions that it has released.
	return !m.hold(partitions)
}

// assign withholds a partition that another member still owns.
func assign(
	members []kmsg.JoinGroupResponseMember, counts map[string]int,
) []kmsg.SyncGroupRequestGroupAssignment {
	slices.SortFunc(members, func(a, b kmsg.JoinGroupResponseMember) int {
		return strings.Compare(a.MemberID, b.MemberID)
	})
	owners := map[partition]string{}
	for _, member := range members {
		var subscription kmsg.ConsumerMemberMetadata
		wire.Must(0, subscription.ReadFrom(member.ProtocolMetadata))
		for _, owned := range subscription.OwnedPartitions {
			owners[partition{owned.Topic, owned.Partitions[0]}] = member.MemberID
		}
	}
	var all []kmsg.SyncGroupRequestGroupAssignment
	for rank, member := range members {
		var assignment kmsg.ConsumerMemberAssignment
		for name, count := range counts {
			topic := kmsg.ConsumerMemberAssignmentTopic{Topic: name}
			for index := int32(rank); int(index) < count; index += int32(len(members)) {
				if owner := owners[partition{name, index}]; owner == "" || owner == member.MemberID {
					topic.Partitions = append(topic.Partitions, index)
				}
			}
			assignment.Topics = append(assignment.Topics, topic)
		}
		all = append(all, kmsg.SyncGroupRequestGroupAssignment{
			MemberID: member.MemberID, MemberAssignment: assignment.AppendTo(nil),
		})
	}
	return all
}

func (c *classic) stop(m *member, comesBack bool) {
	if !comesBack {
		leaving := []kmsg.LeaveGroupRequestMember{{MemberID: m.id, InstanceID: m.instance}}
		m.Call(&kmsg.LeaveGroupRequest{Version: 5, Group: m.group.name, Members: leaving})
	}
}
