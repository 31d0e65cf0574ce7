// The steps of a history.

package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	policy     = "cleanup.policy"
	pastLimit  = "message.timestamp.before.max.ms"
	segmentAge = 100 * time.Millisecond
)

// step is what was done, and the broker's direct answer.
type step struct {
	action, answer string
	addsTopic      bool
	deletesTopic   bool
}

var steps = []func(*world) step{
	joinOrRestart, joinOrRestart, joinOrRestart, leave, changeProtocol, changeProtocol,
	createOrRecreate, createOrRecreate, createOrRecreate, deleteTopic, grow, grow,
	produce, produce, trim, configure,
}

func pick[T any](w *world, choices ...T) T {
	return choices[w.IntN(len(choices))]
}

func (w *world) seat(index int) (*seat, string) {
	s := &w.seats[index]
	return s, fmt.Sprintf("%d (static %t, classic %t)", index, s.instance != nil, s.isClassic)
}

// The first topic that is created is never deleted for good, so there is a partition.
func (w *world) pickPartition() partition {
	return pick(w, w.partitions()...)
}

func joinOrRestart(w *world) step {
	return w.restart(w.IntN(len(w.seats)))
}

func (w *world) restart(index int) step {
	s, name := w.seat(index)
	w.stop(s, true)
	w.start(s)
	return step{action: "start " + name}
}

func leave(w *world) step {
	s, name := w.seat(w.IntN(len(w.seats)))
	w.stop(s, false)
	return step{action: "stop " + name}
}

func changeProtocol(w *world) step {
	s, name := w.seat(w.IntN(len(w.seats)))
	// If a static member replaces the last one of KIP-848, Kafka leaves the group without a leader.
	all, classic := w.members()
	w.stop(s, s.isClassic || all-classic > 1)
	s.isClassic = !s.isClassic
	w.start(s)
	return step{action: "switch " + name}
}

// awaitPartitions waits for a change of a topic, because Kafka responds before it is in force.
func (w *world) awaitPartitions(name string, count int32) {
	waitUntil(func() bool { return len(w.topics([]string{name})[name].Partitions) == int(count) })
	for index := range max(count, 1) {
		waitUntil(func() bool { return (w.offset(partition{name, index}, latest) >= 0) == (count > 0) })
	}
}

func (w *world) remove(name string) {
	w.Call(&kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: timeoutMillis, TopicNames: []string{name}})
	delete(w.existing, name)
	w.awaitPartitions(name, 0)
	// Kafka deletes the offsets in the background.
	waitUntil(func() bool {
		offsets, _ := w.committed(w.group.name)
		return !slices.ContainsFunc(slices.Collect(maps.Keys(offsets)), func(p partition) bool {
			return p.topic == name
		})
	})
}

func createOrRecreate(w *world) step {
	w.group.topicsChange.Lock()
	defer w.group.topicsChange.Unlock()
	name := pick(w, w.group.topics...)
	created := &topic{2 + w.Int32N(3), map[string]string{
		policy:                      pick(w, "delete", "compact", "compact,delete"),
		"segment.ms":                fmt.Sprint(segmentAge.Milliseconds()),
		"min.cleanable.dirty.ratio": "0.0",
	}}
	done := step{action: "create", addsTopic: true}
	if old := w.existing[name]; old != nil {
		created.partitions = pick(w, old.partitions, old.partitions, created.partitions)
		w.remove(name)
		done = step{action: "recreate", deletesTopic: true}
	}
	wanted := kmsg.CreateTopicsRequestTopic{
		Topic: name, NumPartitions: created.partitions, ReplicationFactor: 1,
	}
	for key, value := range created.configs {
		config := kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value}
		wanted.Configs = append(wanted.Configs, config)
	}
	request := &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: timeoutMillis}
	request.Topics = append(request.Topics, wanted)
	done.answer = fmt.Sprint(w.Call(request).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode)
	w.existing[name] = created
	w.awaitPartitions(name, created.partitions)
	w.produce(partition{name, 0}, w.records())
	done.action += fmt.Sprint(" ", partition{name, created.partitions}, " ", created.configs[policy])
	return done
}

func deleteTopic(w *world) step {
	p := w.pickPartition()
	if len(w.existing) == 1 {
		return produce(w)
	}
	w.remove(p.topic)
	return step{action: fmt.Sprint("delete ", p), deletesTopic: true}
}

func grow(w *world) step {
	name := w.pickPartition().topic
	w.existing[name].partitions++
	count := w.existing[name].partitions
	request := &kmsg.CreatePartitionsRequest{Version: 3, TimeoutMillis: timeoutMillis}
	request.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: name, Count: count}}
	code := w.Call(request).(*kmsg.CreatePartitionsResponse).Topics[0].ErrorCode
	w.awaitPartitions(name, count)
	added := partition{name, count - 1}
	w.produce(added, w.records())
	return step{action: fmt.Sprint("add ", added), answer: fmt.Sprint(code)}
}

// records returns a batch with few keys, and some tombstones.
func (w *world) records() []kmsg.Record {
	var records []kmsg.Record
	for range 1 + w.IntN(4) {
		w.written++
		value := []byte(fmt.Sprint(w.written))
		records = append(records, kmsg.Record{
			Key: []byte(pick(w, "k", "l", "m")), Value: pick(w, value, value, value, nil),
		})
	}
	return records
}

func produce(w *world) step {
	p := w.pickPartition()
	configs := w.existing[p.topic].configs
	done := step{action: fmt.Sprint("produce to ", p)}
	for range 3 {
		records := w.records()
		for index := range records {
			switch rule := w.IntN(12); {
			case rule == 0 && configs[policy] != "delete":
				records[index].Key = nil
			case rule < 3 && configs[pastLimit] != "":
				records[index].TimestampDelta64 = -2 * time.Hour.Milliseconds()
			}
		}
		done.answer += fmt.Sprint(w.produce(p, records))
	}
	return done
}

func trim(w *world) step {
	p := pick(w, w.pickPartition(), partition{w.pickPartition().topic, 0})
	to := pick(w, latest, w.Int64N(5))
	wanted := []kmsg.DeleteRecordsRequestTopicPartition{{Partition: p.index, Offset: to}}
	request := &kmsg.DeleteRecordsRequest{Version: 2, TimeoutMillis: timeoutMillis}
	request.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: p.topic, Partitions: wanted}}
	result := w.Call(request).(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0]
	action := fmt.Sprint("trim ", p, " to ", to)
	return step{action: action, answer: fmt.Sprint(result.ErrorCode, result.LowWatermark)}
}

// overrides returns the configs that are set on a topic.
func (w *world) overrides(name string) map[string]string {
	resource := kmsg.DescribeConfigsRequestResource{ResourceName: name}
	resource.ResourceType = kmsg.ConfigResourceTypeTopic
	request := &kmsg.DescribeConfigsRequest{Version: 4}
	request.Resources = append(request.Resources, resource)
	found := map[string]string{}
	for _, config := range w.Call(request).(*kmsg.DescribeConfigsResponse).Resources[0].Configs {
		if config.Source == kmsg.ConfigSourceDynamicTopicConfig {
			found[config.Name] = *config.Value
		}
	}
	return found
}

func configure(w *world) step {
	p := w.pickPartition()
	configs := w.existing[p.topic].configs
	// A config without a value is deleted.
	name, value, _ := strings.Cut(pick(w,
		policy+"=compact", policy+"=compact,delete", pastLimit+"=3600000", pastLimit+"=3600000", pastLimit,
		"retention.ms=90000000000", "retention.ms", "max.message.bytes=100000", "local.retention.ms=9",
		"max.compaction.lag.ms=900000", "delete.retention.ms=900000", "flush.ms=5",
	), "=")
	change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value}
	configs[name] = value
	if value == "" {
		change.Op, change.Value = kmsg.IncrementalAlterConfigOpDelete, nil
		delete(configs, name)
	}
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceName: p.topic}
	resource.ResourceType = kmsg.ConfigResourceTypeTopic
	resource.Configs = append(resource.Configs, change)
	request := &kmsg.IncrementalAlterConfigsRequest{Version: 1}
	request.Resources = append(request.Resources, resource)
	code := w.Call(request).(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode
	waitUntil(func() bool { return maps.Equal(w.overrides(p.topic), configs) })
	action := fmt.Sprintf("set %s=%s on %s", name, value, p)
	return step{action: action, answer: fmt.Sprint(code, w.overrides(p.topic))}
}

// compact waits until a pass has left one record of each key, and returns their offsets.
func compact(w *world) step {
	p := partition{w.pickPartition().topic, 0}
	if w.existing[p.topic].configs[policy] == "delete" {
		return produce(w)
	}
	for range 6 {
		w.produce(p, w.records())
	}
	// Kafka ends a segment only when a later record arrives.
	time.Sleep(2 * segmentAge)
	w.produce(p, []kmsg.Record{{Key: []byte("last"), Value: []byte("record")}})
	var offsets []int64
	isClean := waitUntil(func() bool {
		time.Sleep(5 * tick)
		records, _ := w.read(p)
		keys := map[string]bool{}
		offsets = nil
		for _, r := range records {
			keys[string(r.key)] = true
			offsets = append(offsets, r.offset)
		}
		return len(keys) == len(records)
	})
	done := step{action: fmt.Sprint("compact ", p), answer: fmt.Sprint(offsets)}
	if !isClean {
		done.answer += unsettled
	}
	return done
}
