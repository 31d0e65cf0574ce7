// Plays the same random history on two single brokers, and compares what clients see once each
// step has settled: `outcomes KAFKA PALISADE FIRST-SEED SEEDS`. The members of a group join, leave,
// restart and change their protocol, while topics are recreated, grown, trimmed, compacted and
// configured. The histories avoid the differences that the manual lists.
package main

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"palisade/clients/internal/wire"
)

const (
	stepsPerSeed = 16
	// One history mostly waits, and this many keep two cores busy.
	seedsAtOnce = 12
)

// agree stops at the first difference, because the brokers' states may differ after it.
func agree(kafka, palisade string, seed uint64) bool {
	left, right := newWorld(kafka, seed), newWorld(palisade, seed)
	defer left.close()
	defer right.close()
	var history []string
	for number := range stepsPerSeed {
		var action, expected, got string
		var both sync.WaitGroup
		both.Go(func() { action, expected = left.play(number) })
		both.Go(func() { _, got = right.play(number) })
		both.Wait()
		history = append(history, action)
		// Two brokers that are both stuck would hide a fault of this program.
		if got != expected || strings.Contains(expected, unsettled) {
			fmt.Printf("seed %d: %s\n  Kafka:    %s\n  Palisade: %s\n",
				seed, strings.Join(history, "; "), expected, got)
			return false
		}
	}
	return true
}

func main() {
	first, count := wire.Must(strconv.Atoi(os.Args[3])), wire.Must(strconv.Atoi(os.Args[4]))
	seeds := make(chan uint64)
	var failed atomic.Int32
	var workers sync.WaitGroup
	for range seedsAtOnce {
		workers.Go(func() {
			for seed := range seeds {
				if !agree(os.Args[1], os.Args[2], seed) {
					failed.Add(1)
				}
			}
		})
	}
	for seed := range count {
		seeds <- uint64(first + seed)
	}
	close(seeds)
	workers.Wait()
	fmt.Printf("%d of %d seeds differ\n", failed.Load(), count)
	os.Exit(min(int(failed.Load()), 1))
}
