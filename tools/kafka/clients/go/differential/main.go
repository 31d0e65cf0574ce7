// Sends the same random requests, right and wrong, to two single brokers, and compares the answers:
// `differential KAFKA PALISADE FIRST-SEED SEEDS`. The script avoids the differences that the manual
// lists.
package main

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"

	"palisade/clients/internal/wire"
)

const stepsPerSeed = 150

// agree stops at the first difference, because the brokers' states may differ after it.
func agree(kafka, palisade *broker, seed uint64) bool {
	steps := slices.Concat(topicSteps, recordSteps, recordSteps, groupSteps, groupSteps)
	left, right := newScript(kafka, seed), newScript(palisade, seed)
	random := rand.New(rand.NewPCG(seed, 1))
	chosen := []step{createFirstTopic}
	for range stepsPerSeed {
		chosen = append(chosen, steps[random.IntN(len(steps))])
	}
	for number, step := range append(chosen, retryFirstBatch, endTransactions) {
		left.log, right.log = nil, nil
		step(left)
		step(right)
		for at, expected := range left.log {
			if got := right.log[at]; got.answer != expected.answer {
				fmt.Printf("seed %d, step %d: %s\n", seed, number, got.request)
				fmt.Printf("  Kafka:    %s\n  Palisade: %s\n", expected.answer, got.answer)
				return false
			}
		}
	}
	return true
}

func main() {
	kafka, palisade := connect(os.Args[1]), connect(os.Args[2])
	shareVersions(kafka, palisade)
	first, count, failed := wire.Must(strconv.Atoi(os.Args[3])), wire.Must(strconv.Atoi(os.Args[4])), 0
	for seed := first; seed < first+count; seed++ {
		if !agree(kafka, palisade, uint64(seed)) {
			failed++
		}
	}
	fmt.Printf("%d of %d seeds differ\n", failed, count)
	os.Exit(min(failed, 1))
}
