// A consumer under either protocol. Like sarama, it ignores a commit that fails, and joins again
// only when a heartbeat tells it to.

package main

import (
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"palisade/clients/internal/wire"
)

const (
	tick           = 40 * time.Millisecond
	commitInterval = 500 * time.Millisecond
)

// protocol is a member's side of a group's protocol.
type protocol interface {
	// step sends a heartbeat or joins. It returns whether the member may read and commit.
	step(m *member) bool
	// stop leaves the group, unless a static member will come back.
	stop(m *member, comesBack bool)
}

type member struct {
	client
	group      *group
	protocol   protocol
	instance   *string
	id         string
	generation int32
	// The partitions that it holds. A position is -1 until it is known.
	positions   map[partition]int64
	committedAt time.Time
	stopping    chan bool
	stopped     chan struct{}
}

func startMember(address string, g *group, p protocol, instance *string) *member {
	m := &member{
		client: client{wire.Connect(address)}, group: g, protocol: p, instance: instance,
		positions: map[partition]int64{}, stopping: make(chan bool), stopped: make(chan struct{}),
	}
	go m.run()
	return m
}

func (m *member) run() {
	defer close(m.stopped)
	defer m.Close()
	for {
		if m.protocol.step(m) {
			m.poll()
		}
		select {
		case comesBack := <-m.stopping:
			m.hold(nil)
			m.protocol.stop(m, comesBack)
			return
		case <-time.After(tick):
		}
	}
}

func (m *member) stop(comesBack bool) {
	m.stopping <- comesBack
	<-m.stopped
}

// hold makes these the member's partitions, and returns whether it has released any.
func (m *member) hold(partitions map[partition]bool) bool {
	before := len(m.positions)
	maps.DeleteFunc(m.positions, func(p partition, _ int64) bool { return !partitions[p] })
	hasReleased := len(m.positions) < before
	for p := range partitions {
		if _, isHeld := m.positions[p]; !isHeld {
			m.positions[p] = -1
		}
	}
	m.group.noteHeld(m, partitions)
	return hasReleased
}

func (m *member) poll() {
	known := map[partition]int64{}
	for p, position := range m.positions {
		if position < 0 {
			offsets, isLoaded := m.committed(m.group.name, p)
			if !isLoaded {
				continue
			}
			position = offsets[p]
		}
		known[p] = position
	}
	if len(known) == 0 {
		return
	}
	hasMoved := false
	for p, result := range m.fetch(known) {
		if result.code == offsetOutOfRange {
			result.next = m.offset(p, earliest)
		}
		hasMoved = hasMoved || result.next != m.positions[p]
		m.positions[p] = result.next
	}
	if hasMoved || time.Since(m.committedAt) > commitInterval {
		m.commit()
	}
}

func (m *member) commit() {
	request := kmsg.NewPtrOffsetCommitRequest()
	request.Version, request.Group, request.InstanceID = 9, m.group.name, m.instance
	request.MemberID, request.Generation = m.id, m.generation
	byTopic := map[string][]kmsg.OffsetCommitRequestTopicPartition{}
	for p, position := range m.positions {
		if position >= 0 {
			offset := kmsg.NewOffsetCommitRequestTopicPartition()
			offset.Partition, offset.Offset = p.index, position
			byTopic[p.topic] = append(byTopic[p.topic], offset)
		}
	}
	for name, partitions := range byTopic {
		topic := kmsg.OffsetCommitRequestTopic{Topic: name, Partitions: partitions}
		request.Topics = append(request.Topics, topic)
	}
	m.Call(request)
	m.committedAt = time.Now()
}
