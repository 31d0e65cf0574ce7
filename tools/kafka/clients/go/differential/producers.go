// A last step of each seed: what a partition remembers of an idempotent producer.

package main

import (
	"time"

	"palisade/clients/internal/wire"
)

// More producers than a partition keeps once they are idle.
const crowdSize = 2_100

// One seed in this many has a crowd, which takes seconds.
const crowdEvery = 16

// The first batch is refused, then stored, and repeated after other producers have written.
func retryFirstBatch(s *script) {
	batch := s.batch()
	// Kafka expires a producer by the timestamp of its last batch.
	batch.FirstTimestamp = time.Now().UnixMilli()
	batch.MaxTimestamp = batch.FirstTimestamp + int64(batch.LastOffsetDelta)
	batch.ProducerID, batch.ProducerEpoch, batch.FirstSequence = s.Int64N(1<<40), 0, 0
	first, damaged := wire.Seal(batch), wire.Seal(batch)
	damaged[len(damaged)-2]++
	s.append(s.name("a"), 0, -1, damaged)
	s.append(s.name("a"), 0, -1, first)
	if s.seed%crowdEvery == 0 {
		other := batch
		for range crowdSize {
			other.ProducerID++
			s.append(s.name("a"), 0, -1, wire.Seal(other))
		}
	}
	s.append(s.name("a"), 0, -1, first)
	batch.FirstSequence = batch.NumRecords
	s.append(s.name("a"), 0, -1, wire.Seal(batch))
}
