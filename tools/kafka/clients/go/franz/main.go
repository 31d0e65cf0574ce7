// The franz-go side of the tests.
package main

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"palisade/clients/internal/driver"
)

func open(brokers []string, options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(brokers...))...)
	driver.Check(err)
	return client
}

func produce(brokers []string, topic string, given []driver.Record) {
	var records []*kgo.Record
	for _, r := range given {
		record := &kgo.Record{Topic: topic, Partition: r.Partition, Key: r.Key, Value: r.Value}
		for _, h := range r.Headers {
			record.Headers = append(record.Headers, kgo.RecordHeader{Key: h.Name, Value: h.Value})
		}
		records = append(records, record)
	}
	partitioner := kgo.RecordPartitioner(kgo.ManualPartitioner())
	if driver.Commits() {
		timeout := kgo.TransactionTimeout(time.Hour)
		commit(open(brokers, partitioner, kgo.TransactionalID(topic), timeout), records)
		readBack(brokers, topic, len(records))
		return
	}
	client := open(brokers, kgo.AllowAutoTopicCreation(), partitioner)
	defer client.Close()
	driver.Check(client.ProduceSync(context.Background(), records...).FirstErr())
}

func commit(client *kgo.Client, records []*kgo.Record) {
	defer client.Close()
	driver.Check(client.BeginTransaction())
	driver.Check(client.ProduceSync(context.Background(), records...).FirstErr())
	driver.Check(client.EndTransaction(context.Background(), kgo.TryCommit))
}

// readBack reports the first committed records of a topic.
func readBack(brokers []string, topic string, count int) {
	client := open(brokers, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer client.Close()
	for count > 0 {
		fetches := client.PollFetches(context.Background())
		driver.Check(fetches.Err())
		for _, r := range fetches.Records() {
			driver.Record{Partition: r.Partition, Offset: r.Offset, Key: r.Key, Value: r.Value}.Report()
			count--
		}
	}
}

func consume(running context.Context, brokers []string, topic, group, protocol string) {
	var held []int32
	options := []kgo.Opt{
		kgo.ConsumerGroup(group),
		kgo.ConsumeTopics(topic),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, added map[string][]int32) {
			held = append(held, added[topic]...)
			driver.ReportAssigned(held)
		}),
		kgo.OnPartitionsRevoked(func(_ context.Context, c *kgo.Client, gone map[string][]int32) {
			driver.Check(c.CommitUncommittedOffsets(context.Background()))
			held = slices.DeleteFunc(held, func(p int32) bool {
				return slices.Contains(gone[topic], p)
			})
			driver.ReportAssigned(held)
		}),
	}
	if protocol == "consumer" {
		options = append(options, kgo.ServerSideBalancer())
	}
	if driver.ReadsCommitted() {
		options = append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	client := open(brokers, options...)
	defer client.Close()
	for {
		fetches := client.PollFetches(running)
		if running.Err() != nil {
			return
		}
		driver.Check(fetches.Err())
		for _, r := range fetches.Records() {
			record := driver.Record{Partition: r.Partition, Offset: r.Offset, Key: r.Key, Value: r.Value}
			for _, h := range r.Headers {
				record.Headers = append(record.Headers, driver.Header{Name: h.Key, Value: h.Value})
			}
			record.Report()
		}
	}
}

func main() {
	driver.Run(produce, consume)
}
