// The steps that manage topics and the cluster.

package main

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

const timeoutMillis = 30_000

var topicSteps = []step{
	createTopic, createTopic, deleteTopic, growTopic, metadata, alterConfig, describeConfig,
	describeCluster, describeLogDirs, electLeader, reassign,
}

// settle waits until a topic has this many partitions, because Kafka responds before it does.
func (s *script) settle(name string, partitions int32) {
	request := &kmsg.MetadataRequest{Version: 12}
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: &name}}
	waitUntil(name+" has changed", func() bool {
		topic := s.broker.Call(request).(*kmsg.MetadataResponse).Topics[0]
		if topic.ErrorCode == 0 {
			s.topicIDs[name] = topic.TopicID
		}
		return len(topic.Partitions) == int(partitions)
	})
	for index := range max(partitions, 1) {
		waitUntil(name+" has its logs", func() bool {
			response := s.broker.Call(listRequest(name, index, -1)).(*kmsg.ListOffsetsResponse)
			return (response.Topics[0].Partitions[0].ErrorCode == 0) == (partitions > 0)
		})
	}
}

func (s *script) config() (string, *string) {
	pair := pick(s, [][2]string{
		{"retention.ms", "-1"}, {"retention.ms", "soon"}, {"retention.bytes", "9000000000"},
		{"cleanup.policy", "delete"}, {"cleanup.policy", "none"}, {"no.such.config", "1"},
		{"min.insync.replicas", "0"}, {"max.message.bytes", "-1"}, {"segment.ms", "often"},
		{"preallocate", "perhaps"}, {"local.retention.ms", "-2"}, {"compression.type", "zip"},
		{"local.retention.ms", "-3"}, {"flush.messages", "0"}, {"segment.index.bytes", "3"},
		{"message.timestamp.before.max.ms", "9000000000000"}, {"remote.storage.enable", "true"},
		{"compression.lz4.level", "18"}, {"min.cleanable.dirty.ratio", "1.5"}, {"flush.ms", "0.5"},
		{"compression.gzip.level", "0"}, {"retention.bytes", "-2"},
	}...)
	return pair[0], &pair[1]
}

func (s *script) create(topic kmsg.CreateTopicsRequestTopic, isTrial bool) {
	request := &kmsg.CreateTopicsRequest{TimeoutMillis: timeoutMillis, ValidateOnly: isTrial}
	request.Topics = append(request.Topics, topic)
	response := s.send(request, "Configs").(*kmsg.CreateTopicsResponse)
	if response.Topics[0].ErrorCode == 0 && !isTrial {
		s.settle(topic.Topic, max(topic.NumPartitions, 1))
	}
}

func createFirstTopic(s *script) {
	topic := kmsg.CreateTopicsRequestTopic{NumPartitions: 2, ReplicationFactor: 1}
	topic.Topic = s.name("a")
	s.create(topic, false)
	s.send(&kmsg.FindCoordinatorRequest{CoordinatorKey: "g", CoordinatorKeys: []string{"g", "h"}})
}

func createTopic(s *script) {
	topic := kmsg.CreateTopicsRequestTopic{NumPartitions: 2, ReplicationFactor: -1}
	topic.Topic = s.name(pick(s, "b", "c"))
	switch s.IntN(6) {
	case 0:
		topic.Topic = pick(s, "", "..", "a b", "größe")
	case 1:
		topic.NumPartitions = pick[int32](s, -2, -1, 0)
	case 2:
		topic.ReplicationFactor = pick[int16](s, -2, 0, 1, 2, 300)
	case 3:
		name, value := s.config()
		topic.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: name, Value: value}}
	case 4:
		topic.NumPartitions = -1
		topic.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{
			{Partition: s.partition(), Replicas: s.replicas()},
		}
	}
	s.create(topic, mostly(s, false, true))
}

func (s *script) replicas() []int32 {
	return pick(s, [][]int32{{1}, {1}, {9}, {1, 1}, {}}...)
}

func deleteTopic(s *script) {
	name := s.name(pick(s, "b", "c"))
	request := &kmsg.DeleteTopicsRequest{TimeoutMillis: timeoutMillis, TopicNames: []string{name}}
	request.Topics = append(request.Topics, pick(s, []kmsg.DeleteTopicsRequestTopic{
		{Topic: &name}, {TopicID: s.topicID(name)}, {Topic: &name, TopicID: s.topicID(name)}, {},
	}...))
	if s.send(request).(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode == 0 {
		s.settle(name, 0)
	}
}

func growTopic(s *script) {
	topic := kmsg.CreatePartitionsRequestTopic{Topic: s.name("b"), Count: s.Int32N(6) - 1}
	request := &kmsg.CreatePartitionsRequest{TimeoutMillis: timeoutMillis}
	request.Topics = append(request.Topics, topic)
	if s.send(request).(*kmsg.CreatePartitionsResponse).Topics[0].ErrorCode == 0 {
		s.settle(topic.Topic, topic.Count)
	}
}

func metadata(s *script) {
	name := mostly(s, s.topic(), "a b", "")
	s.send(pick(s, []*kmsg.MetadataRequest{
		{Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}},
		{Version: 12, Topics: []kmsg.MetadataRequestTopic{{TopicID: s.topicID(name)}}},
	}...))
}

// Only the verdict is compared, because Kafka shows a new value some time later.
func alterConfig(s *script) {
	name, value := s.config()
	operation := mostly(s, kmsg.IncrementalAlterConfigOpSet,
		kmsg.IncrementalAlterConfigOpAppend, kmsg.IncrementalAlterConfigOpDelete)
	change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: value}
	change.Op = operation
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceName: s.name("a")}
	resource.ResourceType = kmsg.ConfigResourceTypeTopic
	for range mostly(s, 1, 2) {
		resource.Configs = append(resource.Configs, change)
	}
	request := &kmsg.IncrementalAlterConfigsRequest{ValidateOnly: true}
	request.Resources = append(request.Resources, resource)
	s.send(request)
}

func describeConfig(s *script) {
	s.send(&kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic,
		ResourceName: s.topic(),
		ConfigNames: []string{
			pick(s, "cleanup.policy", "retention.bytes", "segment.ms", "preallocate", "no.such.config"),
		},
	}}})
}

func describeCluster(s *script) {
	s.send(&kmsg.DescribeClusterRequest{EndpointType: pick[int8](s, 1, 2, 3)})
}

func describeLogDirs(s *script) {
	s.send(&kmsg.DescribeLogDirsRequest{Topics: []kmsg.DescribeLogDirsRequestTopic{
		{Topic: s.name("a"), Partitions: []int32{s.partition()}},
	}})
}

func electLeader(s *script) {
	topics := []kmsg.ElectLeadersRequestTopic{
		{Topic: s.topic(), Partitions: []int32{s.partition()}},
	}
	s.send(&kmsg.ElectLeadersRequest{
		ElectionType: pick[int8](s, 0, 1), Topics: topics, TimeoutMillis: timeoutMillis,
	})
}

func reassign(s *script) {
	request := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	request.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{
		Topic: s.topic(),
		Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{
			{Partition: s.partition(), Replicas: mostly(s, s.replicas(), nil)},
		},
	}}
	s.send(request)
	s.send(kmsg.NewPtrListPartitionReassignmentsRequest())
}
