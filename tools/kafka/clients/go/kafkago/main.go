// The segmentio/kafka-go side of the tests.
package main

import (
	"context"
	"fmt"
	"log"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/segmentio/kafka-go"

	"palisade/clients/internal/driver"
)

func produce(brokers []string, topic string, records []driver.Record) {
	var messages []kafka.Message
	for _, r := range records {
		message := kafka.Message{Key: r.Key, Value: r.Value, WriterData: int(r.Partition)}
		for _, h := range r.Headers {
			message.Headers = append(message.Headers, kafka.Header{Key: h.Name, Value: h.Value})
		}
		messages = append(messages, message)
	}
	writer := kafka.Writer{
		Addr: kafka.TCP(brokers...), Topic: topic, AllowAutoTopicCreation: true,
		// By default, this writer waits for no acknowledgement.
		RequiredAcks: kafka.RequireAll,
		Balancer: kafka.BalancerFunc(func(message kafka.Message, _ ...int) int {
			return message.WriterData.(int)
		}),
	}
	driver.Check(writer.WriteMessages(context.Background(), messages...))
	driver.Check(writer.Close())
}

var partitionInLog = regexp.MustCompile(`partition:(\d+)`)

// A reader shows its partitions only in its log.
func noteAssignment(format string, arguments ...any) {
	if !strings.HasPrefix(format, "subscribed to topics and partitions") {
		return
	}
	var held []int32
	for _, match := range partitionInLog.FindAllStringSubmatch(fmt.Sprintf(format, arguments...), -1) {
		index, err := strconv.ParseInt(match[1], 10, 32)
		driver.Check(err)
		held = append(held, int32(index))
	}
	driver.ReportAssigned(held)
}

func consume(running context.Context, brokers []string, topic, group, _ string) {
	config := kafka.ReaderConfig{
		Brokers: brokers, Topic: topic, GroupID: group, Logger: kafka.LoggerFunc(noteAssignment),
		// By default, this reader waits for a commit after each record. On a busy machine, it then
		// falls ever further behind a producer of 100 records a second.
		CommitInterval: 100 * time.Millisecond,
	}
	if driver.ReadsCommitted() {
		config.IsolationLevel = kafka.ReadCommitted
	}
	reader := kafka.NewReader(config)
	for running.Err() == nil {
		// ReadMessage takes the same two steps, but drops the record if the commit fails.
		m, err := reader.FetchMessage(running)
		if err != nil {
			log.Print(err)
			continue
		}
		if err := reader.CommitMessages(running, m); err != nil {
			log.Print(err)
		}
		record := driver.Record{Partition: int32(m.Partition), Offset: m.Offset, Key: m.Key, Value: m.Value}
		for _, h := range m.Headers {
			record.Headers = append(record.Headers, driver.Header{Name: h.Key, Value: h.Value})
		}
		record.Report()
	}
	driver.Check(reader.Close())
}

func main() {
	driver.Run(produce, consume)
}
