// The requests that the script and the members share.

package main

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"palisade/clients/internal/wire"
)

const (
	timeoutMillis = 60_000
	earliest      = -2
	latest        = -1
	controlBit    = 0x20
)

// Kafka's error codes.
const (
	offsetOutOfRange    = 1
	notLeader           = 6
	loadInProgress      = 14
	notCoordinator      = 16
	illegalGeneration   = 22
	unknownMember       = 25
	rebalanceInProgress = 27
	memberIDRequired    = 79
	fencedMemberEpoch   = 110
)

func isCoordinatorStarting(code int16) bool {
	return code >= loadInProgress && code <= notCoordinator
}

type partition struct {
	topic string
	index int32
}

func (p partition) String() string {
	return fmt.Sprintf("%s/%d", p.topic[len(p.topic)-1:], p.index)
}

type record struct {
	offset     int64
	key, value []byte
	isControl  bool
}

// fetched has the records of one partition, and the offset at which to continue.
type fetched struct {
	code    int16
	records []record
	next    int64
}

type client struct{ wire.Connection }

// topics returns those of the topics that exist.
func (c client) topics(names []string) map[string]kmsg.MetadataResponseTopic {
	request := &kmsg.MetadataRequest{Version: 12}
	for _, name := range names {
		request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	found := map[string]kmsg.MetadataResponseTopic{}
	for _, topic := range c.Call(request).(*kmsg.MetadataResponse).Topics {
		if topic.ErrorCode == 0 {
			found[*topic.Topic] = topic
		}
	}
	return found
}

// offset returns -1 while the partition is not served.
func (c client) offset(p partition, which int64) int64 {
	wanted := kmsg.ListOffsetsRequestTopicPartition{Partition: p.index, Timestamp: which}
	topic := kmsg.ListOffsetsRequestTopic{Topic: p.topic}
	topic.Partitions = append(topic.Partitions, wanted)
	request := &kmsg.ListOffsetsRequest{Version: 1, ReplicaID: -1}
	request.Topics = append(request.Topics, topic)
	return c.Call(request).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset
}

// committed returns a group's offsets in one partition, or in all for none.
func (c client) committed(group string, only ...partition) (map[partition]int64, bool) {
	request := &kmsg.OffsetFetchRequest{Version: 7, Group: group}
	for _, p := range only {
		topic := kmsg.OffsetFetchRequestTopic{Topic: p.topic, Partitions: []int32{p.index}}
		request.Topics = append(request.Topics, topic)
	}
	response := c.Call(request).(*kmsg.OffsetFetchResponse)
	offsets := map[partition]int64{}
	for _, topic := range response.Topics {
		for _, found := range topic.Partitions {
			// Palisade gives a group the offset 0 in an added partition.
			if found.Offset > 0 {
				offsets[partition{topic.Topic, found.Partition}] = found.Offset
			}
		}
	}
	return offsets, response.ErrorCode == 0
}

func (c client) fetch(positions map[partition]int64) map[partition]fetched {
	request := kmsg.NewPtrFetchRequest()
	request.Version = 11
	for p, position := range positions {
		wanted := kmsg.NewFetchRequestTopicPartition()
		// A small limit makes responses end between the batches of a cleaned log.
		wanted.Partition, wanted.FetchOffset, wanted.PartitionMaxBytes = p.index, position, 200
		topic := kmsg.FetchRequestTopic{Topic: p.topic}
		topic.Partitions = append(topic.Partitions, wanted)
		request.Topics = append(request.Topics, topic)
	}
	results := map[partition]fetched{}
	for _, topic := range c.Call(request).(*kmsg.FetchResponse).Topics {
		for _, answer := range topic.Partitions {
			p := partition{topic.Topic, answer.Partition}
			result := fetched{code: answer.ErrorCode, next: positions[p]}
			result.decode(answer.RecordBatches)
			results[p] = result
		}
	}
	return results
}

// decode stops at a partial batch.
func (f *fetched) decode(bytes []byte) {
	for batch := (kmsg.RecordBatch{}); batch.ReadFrom(bytes) == nil; bytes = bytes[12+batch.Length:] {
		for rest := batch.Records; len(rest) > 0; {
			length, prefix := binary.Varint(rest)
			var r kmsg.Record
			wire.Must(0, r.ReadFrom(rest[:prefix+int(length)]))
			rest = rest[prefix+int(length):]
			if offset := batch.FirstOffset + int64(r.OffsetDelta); offset >= f.next {
				isControl := batch.Attributes&controlBit != 0
				f.records = append(f.records, record{offset, r.Key, r.Value, isControl})
			}
		}
		f.next = max(f.next, batch.FirstOffset+int64(batch.LastOffsetDelta)+1)
	}
}

// read returns all records of a partition, and whether it has reached the end.
func (c client) read(p partition) ([]record, bool) {
	var records []record
	position, end := c.offset(p, earliest), c.offset(p, latest)
	isRead := waitUntil(func() bool {
		for position < end {
			result := c.fetch(map[partition]int64{p: position})[p]
			if result.next == position {
				return false
			}
			records, position = append(records, result.records...), result.next
		}
		return true
	})
	return records, isRead
}

// produce returns the error code, and the indexes of the records that the response names.
func (c client) produce(p partition, records []kmsg.Record) (int16, []int32) {
	count, now := int32(len(records)), time.Now().UnixMilli()
	batch := kmsg.RecordBatch{
		Magic: 2, NumRecords: count, LastOffsetDelta: count - 1, FirstTimestamp: now,
		MaxTimestamp: now, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
	}
	for index, r := range records {
		r.OffsetDelta = int32(index)
		r.Length = int32(len(r.AppendTo(nil)) - 1)
		batch.Records = r.AppendTo(batch.Records)
	}
	data := []kmsg.ProduceRequestTopicPartition{{Partition: p.index, Records: wire.Seal(batch)}}
	request := &kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: timeoutMillis}
	request.Topics = []kmsg.ProduceRequestTopic{{Topic: p.topic, Partitions: data}}
	var result kmsg.ProduceResponseTopicPartition
	waitUntil(func() bool {
		result = c.Call(request).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
		return result.ErrorCode != notLeader
	})
	var named []int32
	for _, bad := range result.ErrorRecords {
		named = append(named, bad.RelativeOffset)
	}
	return result.ErrorCode, named
}

// waitUntil gives up only long after both brokers should have reached the goal.
func waitUntil(isReached func() bool) bool {
	for deadline := time.Now().Add(45 * time.Second); !isReached(); time.Sleep(tick) {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}
