// The steps that write, read and locate records.

package main

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"palisade/clients/internal/wire"
)

var recordSteps = []step{produce, produce, produceInSequence, fetch, listOffsets, epochEnd, trim}

func (s *script) batch() kmsg.RecordBatch {
	count, time := 1+s.Int32N(3), 1+s.Int64N(100)
	batch := kmsg.RecordBatch{
		Magic: 2, NumRecords: count, LastOffsetDelta: count - 1, FirstTimestamp: time,
		MaxTimestamp: time + int64(count) - 1, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
	}
	for index := range count {
		record := kmsg.Record{OffsetDelta: index, TimestampDelta: index, Value: []byte("v")}
		record.Length = int32(len(record.AppendTo(nil)) - 1)
		batch.Records = record.AppendTo(batch.Records)
	}
	return batch
}

func (s *script) append(topic string, partition int32, acks int16, batch []byte) {
	partitions := []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: batch}}
	s.send(&kmsg.ProduceRequest{
		Version: 3, Acks: acks, TimeoutMillis: timeoutMillis,
		Topics: []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: partitions}},
	}, "LogAppendTime")
}

func produce(s *script) {
	batch := s.batch()
	good, damaged := wire.Seal(batch), wire.Seal(batch)
	damaged[len(damaged)-2]++
	batch.NumRecords++
	switch s.IntN(6) {
	case 0:
		s.append(s.name("a"), 0, -1, pick(s, damaged, wire.Seal(batch), append(good, good...)))
	case 1:
		s.append(s.name("a"), 0, 2, good)
	default:
		s.append(s.topic(), s.partition(), -1, good)
	}
}

// After its first batch, a producer repeats it, continues, skips ahead, or changes its epoch.
func produceInSequence(s *script) {
	response := s.send(kmsg.NewPtrInitProducerIDRequest()).(*kmsg.InitProducerIDResponse)
	batch := s.batch()
	batch.ProducerID, batch.ProducerEpoch = s.Int64N(1<<40), response.ProducerEpoch+1
	batch.FirstSequence = 0
	s.append(s.name("a"), 0, -1, wire.Seal(batch))
	batch.FirstSequence = pick(s, 0, batch.NumRecords, 9)
	batch.ProducerEpoch += pick[int16](s, 0, 0, -1, 1)
	s.append(s.name("a"), 0, -1, wire.Seal(batch))
}

func fetch(s *script) {
	name, request := s.topic(), kmsg.NewPtrFetchRequest()
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.Partition, partition.PartitionMaxBytes = s.partition(), 1<<20
	partition.FetchOffset = s.Int64N(12) - 1
	topic := kmsg.FetchRequestTopic{Topic: name, TopicID: s.topicID(name)}
	topic.Partitions = append(topic.Partitions, partition)
	request.Topics = append(request.Topics, topic)
	if s.IntN(8) == 0 {
		request.SessionID, request.SessionEpoch = 5, 5
	}
	s.send(request)
}

func listRequest(topic string, partition int32, time int64) *kmsg.ListOffsetsRequest {
	partitions := []kmsg.ListOffsetsRequestTopicPartition{
		{Partition: partition, CurrentLeaderEpoch: -1, Timestamp: time},
	}
	topics := []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: partitions}}
	return &kmsg.ListOffsetsRequest{Version: 1, ReplicaID: -1, Topics: topics}
}

func listOffsets(s *script) {
	s.send(listRequest(s.topic(), s.partition(), pick[int64](s, -1, -2)))
	// This partition is never trimmed. Kafka would find the timestamps of deleted records.
	s.send(listRequest(s.name("a"), 0, pick(s, -3, -9, s.Int64N(110))))
}

func epochEnd(s *script) {
	name, index, epoch := s.topic(), s.partition(), int32(-1)
	latest := listRequest(name, index, -1)
	latest.Version = 4
	listed := s.send(latest).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
	epoch = mostly(s, listed.LeaderEpoch, epoch)
	partitions := []kmsg.OffsetForLeaderEpochRequestTopicPartition{
		{Partition: index, CurrentLeaderEpoch: epoch, LeaderEpoch: epoch},
	}
	topics := []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: name, Partitions: partitions}}
	s.send(&kmsg.OffsetForLeaderEpochRequest{ReplicaID: -1, Topics: topics})
}

func trim(s *script) {
	partitions := []kmsg.DeleteRecordsRequestTopicPartition{
		{Partition: s.partition(), Offset: s.Int64N(6) - 2},
	}
	topics := []kmsg.DeleteRecordsRequestTopic{{Topic: s.name("b"), Partitions: partitions}}
	s.send(&kmsg.DeleteRecordsRequest{Topics: topics, TimeoutMillis: timeoutMillis})
}
