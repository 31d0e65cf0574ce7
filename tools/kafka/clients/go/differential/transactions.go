// A last step of each seed: a few transactions, and what a consumer sees after each one's end.

package main

import (
	"encoding/binary"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"palisade/clients/internal/wire"
)

const (
	transactionalBit = 0x10
	controlBit       = 0x20
	readCommitted    = 1
)

// A coordinator is still starting, or is still ending the previous transaction.
var unfinished = regexp.MustCompile(`error\((14|15|16|51)\)`)

// A transactional producer of the first partition of the topic "a".
type producer struct {
	*script
	transactionalID string
	hasKIP890       bool
	id              int64
	epoch           int16
	sequence        int32
}

func endTransactions(s *script) {
	p := producer{script: s, transactionalID: s.name("writer"), hasKIP890: s.IntN(2) == 0}
	p.settle(&kmsg.FindCoordinatorRequest{
		Version: 3, CoordinatorKey: p.transactionalID, CoordinatorType: 1,
	})
	started := p.settle(&kmsg.InitProducerIDRequest{
		Version: 4, TransactionalID: &p.transactionalID, TransactionTimeoutMillis: 60_000,
		ProducerID: -1, ProducerEpoch: -1,
	}).(*kmsg.InitProducerIDResponse)
	p.id, p.epoch = started.ProducerID, started.ProducerEpoch
	from := p.endOffset(readCommitted)
	for range 1 + s.IntN(3) {
		p.write()
		if s.IntN(3) == 0 {
			s.append(s.name("a"), 0, -1, wire.Seal(s.batch()))
		}
		s.note("the offsets beside an open transaction", p.endOffset(readCommitted), p.endOffset(0))
		p.end(s.IntN(2) == 0)
		waitUntil("the end is stable", func() bool {
			return p.endOffset(readCommitted) == p.endOffset(0)
		})
		offsets, position := p.consume(from)
		s.note("the records, the position and the end", offsets, position, p.endOffset(0))
	}
}

// settle repeats a request until the coordinator is ready for it.
func (p *producer) settle(request kmsg.Request) (response kmsg.Response) {
	waitUntil(kmsg.NameForKey(request.Key())+" is served", func() bool {
		response = p.broker.Call(request)
		return !unfinished.MatchString(summarize(reflect.ValueOf(response), nil))
	})
	return response
}

func (p *producer) write() {
	if !p.hasKIP890 {
		topics := []kmsg.AddPartitionsToTxnRequestTopic{{Topic: p.name("a"), Partitions: []int32{0}}}
		p.settle(&kmsg.AddPartitionsToTxnRequest{
			Version: 3, TransactionalID: p.transactionalID, ProducerID: p.id, ProducerEpoch: p.epoch,
			Topics: topics,
		})
	}
	first, second := p.nextBatch(), p.nextBatch()
	// Before KIP-890, Kafka lets a producer that a partition does not know start anywhere.
	if p.hasKIP890 && p.IntN(2) == 0 {
		p.produce("a batch that overtakes the first", second)
	}
	p.produce("a first batch", first)
	p.produce("a second batch", second)
	p.produce("a retry", pick(p.script, first, second))
}

func (p *producer) nextBatch() []byte {
	batch := p.batch()
	batch.Attributes |= transactionalBit
	batch.FirstTimestamp = time.Now().UnixMilli()
	batch.MaxTimestamp = batch.FirstTimestamp + int64(batch.LastOffsetDelta)
	batch.ProducerID, batch.ProducerEpoch, batch.FirstSequence = p.id, p.epoch, p.sequence
	p.sequence += batch.NumRecords
	return wire.Seal(batch)
}

func (p *producer) produce(what string, batch []byte) {
	partitions := []kmsg.ProduceRequestTopicPartition{{Records: batch}}
	response := p.settle(&kmsg.ProduceRequest{
		Version: p.version(12, 9), TransactionID: &p.transactionalID, Acks: -1,
		TimeoutMillis: timeoutMillis,
		Topics:        []kmsg.ProduceRequestTopic{{Topic: p.name("a"), Partitions: partitions}},
	}).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
	p.note(what, response.ErrorCode, response.BaseOffset)
}

// end may repeat its request, as after a lost response.
func (p *producer) end(commits bool) {
	request := kmsg.EndTxnRequest{
		Version: p.version(5, 3), TransactionalID: p.transactionalID, ProducerID: p.id,
		ProducerEpoch: p.epoch, Commit: commits,
	}
	for range 1 + p.IntN(2) {
		ended := p.settle(&request).(*kmsg.EndTxnResponse)
		p.note(fmt.Sprint("EndTxn ", request.Version, " ", commits), ended.ErrorCode)
		if p.hasKIP890 {
			p.id, p.epoch, p.sequence = ended.ProducerID, ended.ProducerEpoch, 0
		}
	}
}

func (p *producer) version(withKIP890, before int16) int16 {
	if p.hasKIP890 {
		return withKIP890
	}
	return before
}

func (p *producer) endOffset(isolation int8) int64 {
	request := listRequest(p.name("a"), 0, -1)
	request.Version, request.IsolationLevel = 4, isolation
	return p.broker.Call(request).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset
}

// consume reads as a client does, until a fetch takes it no further. Kafka leaves aborted records
// for the client to drop.
func (p *producer) consume(position int64) (offsets []int64, end int64) {
	for {
		fetched := p.fetchCommitted(position)
		if len(fetched.RecordBatches) == 0 {
			return offsets, position
		}
		listed, isAborted := fetched.AbortedTransactions, false
		for bytes := fetched.RecordBatches; len(bytes) > 0; {
			length := 12 + binary.BigEndian.Uint32(bytes[8:])
			var batch kmsg.RecordBatch
			wire.Must(0, batch.ReadFrom(bytes[:length]))
			bytes, position = bytes[length:], batch.FirstOffset+int64(batch.LastOffsetDelta)+1
			listed = slices.DeleteFunc(listed, func(abort abortedTransaction) bool {
				isAborted = isAborted || abort.FirstOffset < position
				return abort.FirstOffset < position
			})
			if batch.Attributes&controlBit != 0 {
				isAborted = false
			} else if !isAborted || batch.Attributes&transactionalBit == 0 {
				for index := range batch.NumRecords {
					offsets = append(offsets, batch.FirstOffset+int64(index))
				}
			}
		}
	}
}

type abortedTransaction = kmsg.FetchResponseTopicPartitionAbortedTransaction

func (p *producer) fetchCommitted(from int64) kmsg.FetchResponseTopicPartition {
	request, partition := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	partition.FetchOffset, partition.PartitionMaxBytes = from, 1<<20
	request.Version, request.IsolationLevel = 11, readCommitted
	request.Topics = []kmsg.FetchRequestTopic{
		{Topic: p.name("a"), Partitions: []kmsg.FetchRequestTopicPartition{partition}},
	}
	return p.broker.Call(request).(*kmsg.FetchResponse).Topics[0].Partitions[0]
}
