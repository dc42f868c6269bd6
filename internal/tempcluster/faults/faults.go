// Package faults makes the next requests of clients fail, wait, or lose their responses. An
// [Injector] stands between a node's connections and its handlers. No node in production has one.
package faults

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/config"
	"ottla/internal/protocol"
)

// A Fault says which requests are hit, and how. Package ottlatest documents the fields.
type Fault struct {
	API             string
	Topic, ClientID string
	Times           int
	Error           string
	Delay           time.Duration
	LoseResponse    bool
}

// An armed fault waits for its requests.
type armed struct {
	Fault // Times counts down
	key   int16
	code  int16 // of Error; 0 without one
}

// An Injector has the faults of a cluster. Its zero value has none. It is safe for concurrent use.
type Injector struct {
	mu struct {
		sync.Mutex
		armed []*armed // the oldest first
	}
}

// Add arms a fault. A request is hit by the oldest fault that matches it, and by no other.
func (in *Injector) Add(f Fault) error {
	a, err := arm(f)
	if err != nil {
		return err
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	in.mu.armed = append(in.mu.armed, a)
	return nil
}

// Clear disarms all faults. It returns those that have not hit all their requests, with the number
// that is left as Times.
func (in *Injector) Clear() (left []Fault) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for _, a := range in.mu.armed {
		if a.Times > 0 {
			left = append(left, a.Fault)
		}
	}
	in.mu.armed = nil
	return left
}

// take returns the fault that hits a request, and counts that; nil if none does.
func (in *Injector) take(key int16, clientID string, topics []string) *armed {
	in.mu.Lock()
	defer in.mu.Unlock()
	for i, a := range in.mu.armed {
		if a.isFor(key, clientID) && (a.Topic == "" || slices.Contains(topics, a.Topic)) {
			if a.Times--; a.Times == 0 {
				in.mu.armed = slices.Delete(in.mu.armed, i, i+1)
			}
			return a
		}
	}
	return nil
}

// needsPartitions reports whether a fault waits that depends on what a client's request names.
func (in *Injector) needsPartitions(key int16, clientID string) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	return slices.ContainsFunc(in.mu.armed, func(a *armed) bool { return a.isFor(key, clientID) && (a.Topic != "" || a.code != 0) })
}

func (a *armed) isFor(key int16, clientID string) bool {
	return a.key == key && (a.ClientID == "" || a.ClientID == clientID)
}

func arm(f Fault) (_ *armed, err error) {
	f.Times = cmp.Or(f.Times, 1)
	a := &armed{Fault: f}
	if a.key, err = lookUp("API", f.API, apis()); err != nil {
		return nil, err
	}
	switch {
	case f.Delay < 0:
		return nil, fmt.Errorf("the delay of a fault is negative: %v", f.Delay)
	case f.Error == "" && f.Delay == 0 && !f.LoseResponse:
		return nil, errors.New("the fault has no effect: give it an error or a delay, or have it lose the response")
	case f.Error != "" && f.LoseResponse:
		return nil, errors.New("a fault has either an error or a lost response: add two faults for both")
	case f.Topic != "" && !namesTopics(kmsg.RequestForKey(a.key)):
		return nil, fmt.Errorf("a request %s names no topic: pick it by its client id", f.API)
	case f.Error != "":
		a.code, err = lookUp("error", f.Error, errorCodes())
	}
	return a, err
}

func lookUp(kind, name string, known map[string]int16) (int16, error) {
	var names []string
	for k, number := range known {
		if strings.EqualFold(k, name) {
			return number, nil
		}
		names = append(names, k)
	}
	slices.Sort(names)
	if similar := config.Suggest(name, names); similar != "" {
		return 0, fmt.Errorf("a fault can have no %s %q; did you mean %s?", kind, name, similar)
	}
	return 0, fmt.Errorf("a fault can have no %s %q; choose one of %s", kind, name, strings.Join(names, ", "))
}

// apis returns the keys of the requests that reach a broker's handler, by Kafka's names.
func apis() map[string]int16 {
	keys := map[string]int16{}
	for _, a := range protocol.Advertised(protocol.OnBroker, "") {
		if api, _ := protocol.Lookup(a.ApiKey); a.ApiKey != kmsg.SASLHandshake.Int16() && a.ApiKey != kmsg.SASLAuthenticate.Int16() {
			keys[api.Name] = api.Key
		}
	}
	return keys
}

func errorCodes() map[string]int16 {
	codes := map[string]int16{}
	for code := int16(1); code < 1000; code++ { // kerr has no list; an unknown code is its -1
		e := kerr.TypedErrorForCode(code)
		codes[e.Message] = e.Code
	}
	// kerr has this error under the name from before Kafka 2.6.
	codes["NOT_LEADER_OR_FOLLOWER"] = kerr.NotLeaderForPartition.Code
	return codes
}
