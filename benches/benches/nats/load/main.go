// Command load runs a NATS JetStream server and a client in one process, connected over loopback.
// It takes the flags of `palisade bench produce`, and prints the rate of acknowledged records.
package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// Older records are deleted beyond this size, as with the default --keep of `palisade bench`.
const keptBytes = 512 << 20

const timeout = 30 * time.Second

var (
	directory = flag.String("data-dir", "", "an empty directory for the streams")
	isSynced  = flag.Bool("sync", false, "sync each write before its acknowledgement")
	size      = flag.Int("size", 1024, "the bytes of a record")
	depth     = flag.Int("depth", 16, "the number of writers, each with one record in flight")
	streams   = flag.Int("partitions", 1, "the number of streams, which are written in turn")
	ramp      = flag.Duration("ramp", 250*time.Millisecond, "how long to warm up")
	runtime   = flag.Duration("runtime", 3*time.Second, "how long to measure")
)

func main() {
	flag.Parse()
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	if *directory == "" || *size < 1 || *depth < 1 || *streams < 1 || *runtime <= 0 {
		return errors.New("--data-dir is required, and sizes, counts and --runtime must be above 0")
	}
	broker, err := server.NewServer(&server.Options{
		Host:       "127.0.0.1",
		Port:       server.RANDOM_PORT,
		NoSigs:     true,
		JetStream:  true,
		StoreDir:   *directory,
		SyncAlways: *isSynced,
	})
	if err != nil {
		return err
	}
	broker.Start()
	defer broker.Shutdown()
	if !broker.ReadyForConnections(timeout) {
		return errors.New("the server has not started")
	}
	connection, err := nats.Connect(broker.ClientURL())
	if err != nil {
		return err
	}
	defer connection.Close()
	client, err := jetstream.New(connection, jetstream.WithPublishAsyncTimeout(timeout))
	if err != nil {
		return err
	}
	subjects, err := createStreams(client)
	if err != nil {
		return err
	}
	rate, err := measure(client, subjects)
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(map[string]float64{"records_per_s": rate})
}

// createStreams returns the subject of each new stream.
func createStreams(client jetstream.JetStream) ([]string, error) {
	subjects := make([]string, *streams)
	for index := range subjects {
		subjects[index] = fmt.Sprintf("bench-%d", index)
		config := jetstream.StreamConfig{
			Name:     subjects[index],
			Storage:  jetstream.FileStorage,
			MaxBytes: int64(keptBytes / *streams),
		}
		if _, err := client.CreateStream(context.Background(), config); err != nil {
			return nil, err
		}
	}
	return subjects, nil
}

// measure returns the records acknowledged per second after the warm-up.
func measure(client jetstream.JetStream, subjects []string) (float64, error) {
	record := make([]byte, *size)
	rand.Read(record)
	var begun, acknowledged atomic.Int64
	var isOver atomic.Bool
	write := func() error {
		for !isOver.Load() {
			answer, err := client.PublishAsync(subjects[int(begun.Add(1))%len(subjects)], record)
			if err != nil {
				return err
			}
			select {
			case <-answer.Ok():
				acknowledged.Add(1)
			case err := <-answer.Err():
				return err
			}
		}
		return nil
	}

	failures := make([]error, *depth)
	var writers sync.WaitGroup
	for index := range failures {
		writers.Go(func() { failures[index] = write() })
	}
	time.Sleep(*ramp)
	before := acknowledged.Load()
	start := time.Now()
	time.Sleep(*runtime)
	rate := float64(acknowledged.Load()-before) / time.Since(start).Seconds()
	isOver.Store(true)
	writers.Wait()
	return rate, errors.Join(failures...)
}
