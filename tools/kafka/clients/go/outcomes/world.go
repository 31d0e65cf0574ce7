// One history on one broker, and what a client sees of it. Both brokers get the same random
// choices.

package main

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"palisade/clients/internal/wire"
)

// An outcome has this word if the step has not reached its goal.
const unsettled = "UNSETTLED"

type topic struct {
	partitions int32
	configs    map[string]string
}

// seat is the place of one application process in the group.
type seat struct {
	instance  *string
	isClassic bool
	member    *member
}

type world struct {
	*rand.Rand
	client
	address       string
	group         *group
	seats         [3]seat
	isCooperative bool
	existing      map[string]*topic
	written       int
}

func newWorld(address string, seed uint64) *world {
	prefix := fmt.Sprintf("o%d-", seed)
	w := &world{
		Rand: rand.New(rand.NewPCG(seed, 0)), client: client{wire.Connect(address)}, address: address,
		existing: map[string]*topic{},
		group:    &group{name: prefix + "g", held: map[*member]map[partition]bool{}},
	}
	w.group.topics = []string{prefix + "a", prefix + "b", prefix + "c"}
	w.group.takeEvents()
	w.isCooperative = w.IntN(2) == 0
	isClassic := w.IntN(2) == 0
	for index := range w.seats {
		w.seats[index].isClassic = isClassic
		if w.IntN(2) == 0 {
			w.seats[index].instance = new(fmt.Sprint("i", index))
		}
	}
	w.Call(&kmsg.FindCoordinatorRequest{CoordinatorKey: w.group.name})
	return w
}

func (w *world) close() {
	for index := range w.seats {
		w.stop(&w.seats[index], false)
	}
	names := slices.Collect(maps.Keys(w.existing))
	w.Call(&kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: timeoutMillis, TopicNames: names})
	w.Close()
}

func (w *world) start(s *seat) {
	var p protocol = &consumer{}
	if s.isClassic {
		p = &classic{isCooperative: w.isCooperative}
	}
	s.member = startMember(w.address, w.group, p, s.instance)
}

func (w *world) stop(s *seat, comesBack bool) {
	if s.member != nil {
		s.member.stop(comesBack && s.instance != nil)
		s.member = nil
	}
}

// members counts the running members, and those of them with the classic protocol.
func (w *world) members() (all, classic int) {
	for _, s := range w.seats {
		if s.member != nil {
			all++
			if s.isClassic {
				classic++
			}
		}
	}
	return all, classic
}

func (w *world) partitions() []partition {
	var all []partition
	for _, name := range slices.Sorted(maps.Keys(w.existing)) {
		for index := range w.existing[name].partitions {
			all = append(all, partition{name, index})
		}
	}
	return all
}

// describe returns the group's type and state, and its number of members.
func (w *world) describe() string {
	names := []string{w.group.name}
	request := &kmsg.ConsumerGroupDescribeRequest{Version: 1, Groups: names}
	if found := w.Call(request).(*kmsg.ConsumerGroupDescribeResponse).Groups[0]; found.ErrorCode == 0 {
		return fmt.Sprint("consumer ", found.State, " ", len(found.Members))
	}
	classic := &kmsg.DescribeGroupsRequest{Version: 5, Groups: names}
	found := w.Call(classic).(*kmsg.DescribeGroupsResponse).Groups[0]
	return fmt.Sprint("classic ", found.State, " ", len(found.Members))
}

// unmetGoal says what the members have yet to do: to hold each partition once, and commit its end.
func (w *world) unmetGoal() string {
	all, classic := w.members()
	offsets, isLoaded := w.committed(w.group.name)
	if !isLoaded {
		return "the offsets are not loaded"
	}
	if all == 0 {
		return ""
	}
	holders, partitions := w.group.holders(), w.partitions()
	for _, p := range partitions {
		if holders[p] != 1 {
			return fmt.Sprintf("%s has %d holders", p, holders[p])
		}
		if end := w.offset(p, latest); offsets[p] != end {
			return fmt.Sprintf("%s ends at %d, and %d is committed", p, end, offsets[p])
		}
	}
	if len(holders) > len(partitions) {
		return "a member holds a deleted partition"
	}
	goal := fmt.Sprint("consumer Stable ", all)
	if classic == all {
		goal = fmt.Sprint("classic Stable ", all)
	}
	if state := w.describe(); state != goal {
		return "the group is " + state
	}
	return ""
}

// settle waits for the members, and returns the group and the logs as a client sees them.
func (w *world) settle() string {
	// A cooperative group is stable for a moment between its two rounds.
	var unmet string
	calm := 0
	if !waitUntil(func() bool {
		if unmet = w.unmetGoal(); unmet != "" {
			calm = -1
		}
		calm++
		return calm == 2
	}) {
		return fmt.Sprint(unsettled, ": ", unmet)
	}
	var offsets map[partition]int64
	waitUntil(func() (isLoaded bool) {
		offsets, isLoaded = w.committed(w.group.name)
		return isLoaded
	})
	view := fmt.Sprint("committed ", offsets)
	if all, _ := w.members(); all == 0 {
		view += " " + w.describe()
	}
	for _, p := range w.partitions() {
		view += fmt.Sprintf(" %s=%d..%d%s", p, w.offset(p, earliest), w.offset(p, latest), w.state(p))
	}
	return view
}

// state returns the last value of each key, which no compaction changes.
func (w *world) state(p partition) string {
	records, isRead := w.read(p)
	if !isRead {
		return unsettled
	}
	values := map[string]string{}
	for _, r := range records {
		if r.isControl {
			return fmt.Sprint("a control batch at ", r.offset)
		}
		values[string(r.key)] = string(r.value)
	}
	return fmt.Sprint(values)[len("map"):]
}

// play takes the next step, and returns it with its outcome.
func (w *world) play(number int) (action, outcome string) {
	take := steps[w.IntN(len(steps))]
	// Every history begins with two members, of which the first restarts before a topic changes.
	switch number {
	case 0, 4:
		take = createOrRecreate
	case 1, 2, 3:
		take = func(w *world) step { return w.restart(number % 2) }
	case stepsPerSeed - 1:
		take = compact
	}
	step := take(w)
	outcome = step.answer + " " + w.settle()
	seen := w.group.takeEvents()
	if all, classic := w.members(); step.addsTopic && all > 0 && classic == 0 {
		outcome += fmt.Sprint(" revoked: ", seen.isRevoked)
	}
	// Members learn one after another that a name stands for a new topic.
	if !step.deletesTopic {
		outcome += fmt.Sprint(" shared: ", seen.isShared)
	}
	return step.action, fmt.Sprint(outcome, seen.faults)
}
