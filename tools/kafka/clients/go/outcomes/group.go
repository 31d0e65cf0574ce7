// What the members of the group on one broker have seen.

package main

import (
	"fmt"
	"maps"
	"slices"
	"sync"
)

type group struct {
	name   string
	topics []string
	// The script holds this while it changes topics.
	topicsChange sync.RWMutex

	mutex     sync.Mutex
	held      map[*member]map[partition]bool
	faults    map[string]bool
	isRevoked bool
	isShared  bool
}

func (g *group) noteHeld(m *member, partitions map[partition]bool) {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	delete(g.held, m)
	for _, others := range g.held {
		for p := range partitions {
			g.isShared = g.isShared || others[p]
		}
	}
	g.held[m] = partitions
}

func (g *group) noteFault(format string, code int16) {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	g.faults[fmt.Sprintf(format, code)] = true
}

func (g *group) noteRevoked() {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	g.isRevoked = true
}

// holders counts the members that hold each partition.
func (g *group) holders() map[partition]int {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	counts := map[partition]int{}
	for _, partitions := range g.held {
		for p := range partitions {
			counts[p]++
		}
	}
	return counts
}

// events is what has happened during one step.
type events struct {
	faults []string
	// Whether a member of KIP-848 has lost a partition.
	isRevoked bool
	// Whether two members have held a partition at once.
	isShared bool
}

func (g *group) takeEvents() events {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	taken := events{slices.Sorted(maps.Keys(g.faults)), g.isRevoked, g.isShared}
	g.faults, g.isRevoked, g.isShared = map[string]bool{}, false, false
	return taken
}
