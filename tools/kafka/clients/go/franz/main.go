// The franz-go side of the tests: `franz produce|consume BOOTSTRAP TOPIC [GROUP PROTOCOL]`.
// A record is the JSON array [partition, offset, key, value, headers].
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/twmb/franz-go/pkg/kgo"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func open(options ...kgo.Opt) *kgo.Client {
	seeds := kgo.SeedBrokers(strings.Split(os.Args[2], ",")...)
	client, err := kgo.NewClient(append(options, seeds)...)
	check(err)
	return client
}

func bytesOf(text any) []byte {
	if text == nil {
		return nil
	}
	return []byte(text.(string))
}

func textOf(bytes []byte) any {
	if bytes == nil {
		return nil
	}
	return string(bytes)
}

func report(kind string, content any) {
	line, err := json.Marshal(content)
	check(err)
	fmt.Println(kind, string(line))
}

func produce(topic string) {
	var rows [][]any
	check(json.NewDecoder(os.Stdin).Decode(&rows))
	var records []*kgo.Record
	for _, row := range rows {
		record := kgo.KeySliceRecord(bytesOf(row[2]), bytesOf(row[3]))
		record.Topic, record.Partition = topic, int32(row[0].(float64))
		for _, pair := range row[4].([]any) {
			name, value := pair.([]any)[0].(string), bytesOf(pair.([]any)[1])
			record.Headers = append(record.Headers, kgo.RecordHeader{Key: name, Value: value})
		}
		records = append(records, record)
	}
	client := open(kgo.AllowAutoTopicCreation(), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer client.Close()
	check(client.ProduceSync(context.Background(), records...).FirstErr())
}

func consume(topic, group, protocol string) {
	held := []int32{}
	options := []kgo.Opt{
		kgo.ConsumerGroup(group),
		kgo.ConsumeTopics(topic),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, added map[string][]int32) {
			held = append(held, added[topic]...)
			report("assigned", held)
		}),
		kgo.OnPartitionsRevoked(func(_ context.Context, c *kgo.Client, gone map[string][]int32) {
			check(c.CommitUncommittedOffsets(context.Background()))
			held = slices.DeleteFunc(held, func(p int32) bool {
				return slices.Contains(gone[topic], p)
			})
			report("assigned", held)
		}),
	}
	if protocol == "consumer" {
		options = append(options, kgo.ServerSideBalancer())
	}
	running, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	client := open(options...)
	defer client.Close()
	for {
		fetches := client.PollFetches(running)
		if running.Err() != nil {
			return
		}
		check(fetches.Err())
		for _, r := range fetches.Records() {
			headers := [][]any{}
			for _, header := range r.Headers {
				headers = append(headers, []any{header.Key, textOf(header.Value)})
			}
			report("record", []any{r.Partition, r.Offset, textOf(r.Key), textOf(r.Value), headers})
		}
	}
}

func main() {
	if os.Args[1] == "produce" {
		produce(os.Args[3])
	} else {
		consume(os.Args[3], os.Args[4], os.Args[5])
	}
}
