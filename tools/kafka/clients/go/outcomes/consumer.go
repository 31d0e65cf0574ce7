// The protocol of KIP-848.

package main

import (
	"crypto/rand"
	"maps"

	"github.com/twmb/franz-go/pkg/kmsg"
)

type consumer struct {
	// The last assignment, and the part of it whose topics the member has found.
	assigned []kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic
	owned    []kmsg.ConsumerGroupHeartbeatRequestTopic
	names    map[[16]byte]string
}

func (c *consumer) heartbeat(m *member, epoch int32) *kmsg.ConsumerGroupHeartbeatResponse {
	if m.id == "" {
		m.id = rand.Text()
	}
	return m.Call(&kmsg.ConsumerGroupHeartbeatRequest{
		Version: 1, Group: m.group.name, MemberID: m.id, MemberEpoch: epoch, InstanceID: m.instance,
		RebalanceTimeoutMillis: timeoutMillis, SubscribedTopicNames: m.group.topics,
		Topics: append([]kmsg.ConsumerGroupHeartbeatRequestTopic{}, c.owned...),
	}).(*kmsg.ConsumerGroupHeartbeatResponse)
}

func (c *consumer) step(m *member) bool {
	response := c.heartbeat(m, m.generation)
	switch code := response.ErrorCode; {
	case code == 0:
		m.generation = response.MemberEpoch
		if response.Assignment != nil {
			c.assigned = response.Assignment.Topics
		}
	case code == fencedMemberEpoch || code == unknownMember:
		m.generation, c.assigned = 0, nil
	case !isCoordinatorStarting(code):
		m.group.noteFault("a member of KIP-848 gets error %d", code)
	}
	c.reconcile(m)
	return response.ErrorCode == 0
}

func (c *consumer) reconcile(m *member) {
	partitions := map[partition]bool{}
	c.owned = nil
	for _, topic := range c.assigned {
		if c.names[topic.TopicID] == "" {
			c.findTopics(m)
		}
		if name := c.names[topic.TopicID]; name != "" {
			owned := kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: topic.TopicID}
			owned.Partitions = topic.Partitions
			c.owned = append(c.owned, owned)
			for _, index := range topic.Partitions {
				partitions[partition{name, index}] = true
			}
		}
	}
	if m.hold(partitions) {
		m.group.noteRevoked()
	}
}

// findTopics drops the positions in a topic that has got another id.
func (c *consumer) findTopics(m *member) {
	names := map[[16]byte]string{}
	for name, topic := range m.topics(m.group.topics) {
		names[topic.TopicID] = name
		if c.names[topic.TopicID] == "" {
			maps.DeleteFunc(m.positions, func(p partition, _ int64) bool { return p.topic == name })
		}
	}
	c.names = names
}

func (c *consumer) stop(m *member, comesBack bool) {
	const leaving, restarting = -1, -2
	if comesBack {
		c.heartbeat(m, restarting)
	} else {
		c.heartbeat(m, leaving)
	}
}
