// The steps about groups of both protocols, and their offsets.

package main

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

var groupSteps = []step{simpleGroup, classicGroup, consumerGroup}

func (s *script) newGroup() string {
	s.groups++
	return s.name(fmt.Sprint("g", s.groups))
}

func (s *script) commit(group, member string, generation, partition int32, metadata string) {
	request := kmsg.NewPtrOffsetCommitRequest()
	request.Group, request.MemberID, request.Generation = group, member, generation
	partitions := []kmsg.OffsetCommitRequestTopicPartition{
		{Partition: partition, Offset: s.Int64N(9), LeaderEpoch: -1, Metadata: &metadata},
	}
	request.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: s.name("a"), Partitions: partitions}}
	s.send(request)
}

// administer acts on a group from the outside.
func (s *script) administer(group string) {
	groups := []string{group}
	switch s.IntN(6) {
	case 0:
		s.send(&kmsg.DescribeGroupsRequest{Groups: groups}, "MemberID")
	case 1:
		s.send(&kmsg.ConsumerGroupDescribeRequest{Groups: groups})
	case 2:
		s.send(&kmsg.DeleteGroupsRequest{Groups: groups})
	case 3:
		s.commit(group, "", -1, 0, "")
	case 4:
		partitions := []kmsg.OffsetDeleteRequestTopicPartition{{Partition: pick[int32](s, 1, 99)}}
		topics := []kmsg.OffsetDeleteRequestTopic{{Topic: s.name("a"), Partitions: partitions}}
		s.send(&kmsg.OffsetDeleteRequest{Group: group, Topics: topics})
	case 5:
		s.send(&kmsg.OffsetFetchRequest{
			Version: 2, Group: group,
			Groups: []kmsg.OffsetFetchRequestGroup{{Group: group, MemberEpoch: -1}},
		})
	}
}

func simpleGroup(s *script) {
	group := s.newGroup()
	s.administer(group)
	s.commit(group, "", -1, 0, "")
	s.commit(group, "", mostly[int32](s, -1, 3), 0, "again")
	s.commit(group, "", -1, s.partition(), strings.Repeat("m", pick(s, 1, 4097)))
	s.administer(group)
	s.administer(group)
}

func classicGroup(s *script) {
	group := s.newGroup()
	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{s.topic()}}
	protocol := kmsg.JoinGroupRequestProtocol{Name: "range", Metadata: subscription.AppendTo(nil)}
	join := &kmsg.JoinGroupRequest{
		Group: group, SessionTimeoutMillis: 60_000, RebalanceTimeoutMillis: 60_000,
		ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{protocol},
	}
	mostly(s, func() {},
		func() { join.Group = "" },
		func() { join.SessionTimeoutMillis = 1 },
		func() { join.MemberID = "stranger" },
		func() { join.Protocols = nil },
	)()
	joined := s.send(join, "MemberID", "LeaderID").(*kmsg.JoinGroupResponse)
	const memberIDRequired = 79
	if joined.ErrorCode == memberIDRequired {
		join.MemberID = joined.MemberID
		joined = s.send(join, "MemberID", "LeaderID").(*kmsg.JoinGroupResponse)
	}
	if joined.ErrorCode != 0 {
		return
	}
	member := func() string { return mostly(s, joined.MemberID, "stranger") }
	generation := func() int32 { return mostly(s, joined.Generation, 7) }
	s.send(&kmsg.SyncGroupRequest{
		Group: group, MemberID: member(), Generation: generation(),
		ProtocolType: &join.ProtocolType, Protocol: new(mostly(s, "range", "other")),
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{
			{MemberID: joined.MemberID, MemberAssignment: []byte("all")},
		},
	})
	s.send(&kmsg.HeartbeatRequest{Group: group, MemberID: member(), Generation: generation()})
	s.commit(group, member(), generation(), 0, "")
	s.administer(group)
	leaving := []kmsg.LeaveGroupRequestMember{{MemberID: member()}}
	s.send(&kmsg.LeaveGroupRequest{Group: group, MemberID: member(), Members: leaving}, "MemberID")
	s.administer(group)
}

// beat sends a heartbeat, and takes over the epoch and the partitions of its response.
func (s *script) beat(request *kmsg.ConsumerGroupHeartbeatRequest) bool {
	response := s.send(request).(*kmsg.ConsumerGroupHeartbeatResponse)
	if response.Assignment != nil {
		request.MemberEpoch = response.MemberEpoch
		request.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for _, topic := range response.Assignment.Topics {
			owned := kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: topic.TopicID}
			owned.Partitions = topic.Partitions
			request.Topics = append(request.Topics, owned)
		}
	}
	return response.ErrorCode == 0
}

func consumerGroup(s *script) {
	group := s.newGroup()
	first := kmsg.ConsumerGroupHeartbeatRequest{
		Group: group, MemberID: "m1", RebalanceTimeoutMillis: 60_000, ServerAssignor: new("range"),
		InstanceID: pick(s, nil, new("i")), SubscribedTopicNames: []string{s.name("a")},
		Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}
	wrong, second := first, first
	second.MemberID = "m2"
	s.beat(&first)
	pick(s,
		func() { wrong.Group = "" },
		func() { wrong.MemberEpoch = pick[int32](s, -3, 99) },
		func() { wrong.MemberID, wrong.MemberEpoch = "stranger", pick[int32](s, 1, -1, -2) },
		func() { wrong.ServerAssignor = new("other") },
		func() { wrong.Topics = nil },
		func() { wrong.SubscribedTopicNames = nil },
		func() { wrong.RebalanceTimeoutMillis = -1 },
		func() { wrong.Version, wrong.InstanceID, wrong.SubscribedTopicRegex = 1, nil, new("(") },
	)()
	s.beat(&wrong)
	firstEpoch := first.MemberEpoch
	if s.beat(&second) {
		for range s.IntN(6) {
			s.beat(pick(s, &first, &second))
		}
	}
	epoch := pick(s, firstEpoch, first.MemberEpoch, 99)
	s.commit(group, mostly(s, "m1", "m2", "stranger"), epoch, s.Int32N(2), "")
	s.administer(group)
	first.MemberEpoch = pick[int32](s, -1, -2)
	s.beat(&first)
	s.beat(&second)
	s.administer(group)
}
