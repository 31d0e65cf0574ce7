// The sarama side of the tests.
package main

import (
	"context"
	"log"
	"time"

	"github.com/IBM/sarama"

	"palisade/clients/internal/driver"
)

func encoder(bytes []byte) sarama.Encoder {
	if bytes == nil {
		return nil
	}
	return sarama.ByteEncoder(bytes)
}

func produce(brokers []string, topic string, records []driver.Record) {
	config := sarama.NewConfig()
	config.Producer.Return.Successes = true
	config.Producer.Partitioner = sarama.NewManualPartitioner
	if driver.Transacts() {
		config.Producer.Transaction.ID = topic
		config.Producer.Idempotent = true
		config.Producer.RequiredAcks = sarama.WaitForAll
		config.Net.MaxOpenRequests = 1
	}
	producer, err := sarama.NewSyncProducer(brokers, config)
	driver.Check(err)
	for _, r := range records {
		message := &sarama.ProducerMessage{
			Topic: topic, Partition: r.Partition, Key: encoder(r.Key), Value: encoder(r.Value),
		}
		for _, h := range r.Headers {
			header := sarama.RecordHeader{Key: []byte(h.Name), Value: h.Value}
			message.Headers = append(message.Headers, header)
		}
		if driver.Transacts() {
			transact(producer, message, r)
			continue
		}
		_, _, err := producer.SendMessage(message)
		driver.Check(err)
	}
	driver.Check(producer.Close())
}

func transact(producer sarama.SyncProducer, message *sarama.ProducerMessage, r driver.Record) {
	driver.Check(producer.BeginTxn())
	_, _, err := producer.SendMessage(message)
	driver.Check(err)
	offsets := map[string][]*sarama.PartitionOffsetMetadata{
		message.Topic: {{Partition: r.Partition, Offset: r.Offset}},
	}
	driver.Check(producer.AddOffsetsToTxn(offsets, message.Topic+"-progress"))
	if string(r.Key) == "abort" {
		driver.Check(producer.AbortTxn())
	} else {
		driver.Check(producer.CommitTxn())
	}
}

type handler struct{ topic string }

func (h handler) Setup(session sarama.ConsumerGroupSession) error {
	driver.ReportAssigned(session.Claims()[h.topic])
	return nil
}

func (handler) Cleanup(sarama.ConsumerGroupSession) error {
	driver.ReportAssigned(nil)
	return nil
}

func (handler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		record := driver.Record{Partition: m.Partition, Offset: m.Offset, Key: m.Key, Value: m.Value}
		for _, h := range m.Headers {
			record.Headers = append(record.Headers, driver.Header{Name: string(h.Key), Value: h.Value})
		}
		session.MarkMessage(m, "")
		record.Report()
	}
	return nil
}

func consume(running context.Context, brokers []string, topic, group, _ string) {
	config := sarama.NewConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	if driver.ReadsCommitted() {
		config.Consumer.IsolationLevel = sarama.ReadCommitted
	}
	consumer, err := sarama.NewConsumerGroup(brokers, group, config)
	driver.Check(err)
	// The application starts each session, also after an error.
	for running.Err() == nil {
		if err := consumer.Consume(running, []string{topic}, handler{topic}); err != nil {
			log.Print(err)
			time.Sleep(time.Second)
		}
	}
	driver.Check(consumer.Close())
}

func main() {
	driver.Run(produce, consume)
}
