// The state of one seed on one broker. Both brokers get the same random choices.

package main

import (
	"encoding/json"
	"fmt"
	"log"
	"math/rand/v2"
	"reflect"
	"regexp"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"palisade/clients/internal/wire"
)

// A leader or a coordinator is still starting.
var transient = regexp.MustCompile(`error\((5|6|14|15|16)\)`)

type exchange struct{ request, answer string }

type step func(*script)

type script struct {
	*rand.Rand
	broker   *broker
	seed     uint64
	log      []exchange
	topicIDs map[string][16]byte
	groups   int
}

func newScript(b *broker, seed uint64) *script {
	random := rand.New(rand.NewPCG(seed, 0))
	return &script{Rand: random, broker: b, seed: seed, topicIDs: map[string][16]byte{}}
}

func pick[T any](s *script, choices ...T) T {
	return choices[s.IntN(len(choices))]
}

// mostly returns the usual value in four cases out of five.
func mostly[T any](s *script, usual T, others ...T) T {
	return pick(s, usual, usual, usual, usual, pick(s, others...))
}

func (s *script) name(suffix string) string {
	return fmt.Sprintf("s%d-%s", s.seed, suffix)
}

// The topic "a" always exists.
func (s *script) topic() string {
	return s.name(pick(s, "a", "a", "a", "b", "c"))
}

// topicID keeps returning the id of a deleted topic.
func (s *script) topicID(name string) [16]byte {
	if id, isKnown := s.topicIDs[name]; isKnown {
		return id
	}
	return [16]byte{7}
}

func (s *script) partition() int32 {
	return mostly[int32](s, 0, 1, 2, 99)
}

// send logs the response, without the named fields. The request's own version is the lowest of
// those from which one is chosen.
func (s *script) send(request kmsg.Request, without ...string) kmsg.Response {
	shared := s.broker.versions[request.Key()]
	first := max(shared.first, request.GetVersion())
	request.SetVersion(pick(s, shared.last, first+int16(s.IntN(int(shared.last-first+1)))))
	name := fmt.Sprint(kmsg.NameForKey(request.Key()), " ", request.GetVersion())
	sent := fmt.Sprintf("%.500s", wire.Must(json.Marshal(request)))
	var response kmsg.Response
	var summary string
	waitUntil(name+" is served", func() bool {
		response = s.broker.Call(request)
		summary = summarize(reflect.ValueOf(response), without)
		return !transient.MatchString(summary)
	})
	s.log = append(s.log, exchange{sent, name + " " + summary})
	return response
}

// note logs a result that the script has worked out from several responses.
func (s *script) note(what string, result ...any) {
	s.log = append(s.log, exchange{what, fmt.Sprint(result...)})
}

func waitUntil(goal string, isReached func() bool) {
	for deadline := time.Now().Add(time.Minute); !isReached(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			log.Fatal("waited a minute until ", goal)
		}
	}
}
