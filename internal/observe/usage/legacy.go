package usage

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// A Legacy is a part of the protocol that Apache Kafka 4 has dropped.
type Legacy struct {
	API     string
	Version int16
}

// LegacyScram stands for the SCRAM messages of librdkafka before 2.6.1. Each request of a
// connection that has authenticated with them counts.
var LegacyScram = Legacy{API: "SCRAM of librdkafka before 2.6.1", Version: -1}

// String returns a name such as "Produce 2".
func (l Legacy) String() string {
	if l.Version < 0 {
		return l.API
	}
	return fmt.Sprint(l.API, " ", l.Version)
}

// A LegacyUse says that a client has used a legacy part of the protocol.
type LegacyUse struct {
	Client
	Legacy
	Requests int64
	Last     time.Time // up to one interval after the last request
}

const (
	// LegacyMemory is how long a use is listed. A weekly job has to be found before a migration.
	LegacyMemory = 8 * 24 * time.Hour
	// Beyond these numbers, the client id and then the user of a new use is [Other]. No use is
	// replaced, so a flood of ids hides none that was known.
	maxLegacyUsesOfUser = 256
	maxLegacyUses       = 1024
)

type legacyKey struct {
	Client
	Legacy
}

// A legacyTable has the uses of the last [LegacyMemory].
type legacyTable struct {
	sync.Mutex
	uses   map[legacyKey]LegacyUse
	ofUser map[string]int // how many uses
}

func (t *legacyTable) add(client Client, legacy Legacy, requests int64) {
	t.Lock()
	defer t.Unlock()
	if t.uses == nil {
		t.uses, t.ofUser = map[legacyKey]LegacyUse{}, map[string]int{}
	}
	key := legacyKey{client, legacy}
	isNew := func() bool { return t.uses[key].Requests == 0 }
	if isNew() && (t.ofUser[key.User] >= maxLegacyUsesOfUser || len(t.uses) >= maxLegacyUses) {
		key.ID = Other
	}
	if isNew() && len(t.uses) >= maxLegacyUses {
		key.User = Other
	}
	if isNew() {
		t.ofUser[key.User]++
	}
	t.uses[key] = LegacyUse{key.Client, legacy, t.uses[key].Requests + requests, time.Now()}
}

func (t *legacyTable) expire() {
	t.Lock()
	defer t.Unlock()
	maps.DeleteFunc(t.uses, func(_ legacyKey, u LegacyUse) bool { return time.Since(u.Last) > LegacyMemory })
	clear(t.ofUser)
	for key := range t.uses {
		t.ofUser[key.User]++
	}
}

// read returns the uses, those with the most requests first.
func (t *legacyTable) read() []LegacyUse {
	t.Lock()
	defer t.Unlock()
	return slices.SortedFunc(maps.Values(t.uses), func(a, b LegacyUse) int {
		return cmp.Or(cmp.Compare(b.Requests, a.Requests), cmp.Compare(a.User, b.User), cmp.Compare(a.ID, b.ID),
			cmp.Compare(a.API, b.API), cmp.Compare(a.Version, b.Version))
	})
}
