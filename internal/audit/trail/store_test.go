package trail

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"ottla/internal/audit"
)

// changeAt returns an item of a principal. second identifies it.
func changeAt(second int, principal string, bytes int64) *item {
	e := audit.New(audit.Delete, audit.Topic, "t")
	e.Time, e.Principal = time.Unix(int64(second), 0), principal
	it := itemOfEntry(&e)
	it.bytes = bytes
	return it
}

func TestSeveralFloodsEvictOnlyTheirOwn(t *testing.T) {
	for _, flooders := range []int{1, 2, 3, 10} {
		s := newStore(100_000)
		for i := range 20 {
			s.add(changeAt(i, "vera", 100))
		}
		for i := 20; i < 5000; i++ {
			s.add(changeAt(i, fmt.Sprint("eve", i%flooders), 100))
		}
		if sh := s.pools[changes].shares["vera"]; sh == nil || len(sh.items) != 20 {
			t.Errorf("%d principals have evicted changes of another", flooders)
		}
	}
}

// TestFormerPrincipalsLeaveRoom: those who have made few changes long ago keep at most half.
func TestFormerPrincipalsLeaveRoom(t *testing.T) {
	s := newStore(100_000)
	for i := range 1000 {
		s.add(changeAt(i, fmt.Sprint("user", i), 100))
	}
	for i := 1000; i < 2000; i++ {
		s.add(changeAt(i, "deploy", 100))
	}
	if got := s.pools[changes].shares["deploy"].bytes; got < 50_000 {
		t.Errorf("the newest changes have %d bytes", got)
	}
}

// TestFullStoresSettle: controllers pass on what they keep, and may get back what they have
// evicted. That must end, with stores that differ at most in a few entries at the edge.
func TestFullStoresSettle(t *testing.T) {
	const controllers, entries = 3, 600
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		var stores [controllers]*store
		for i := range stores {
			stores[i] = newStore(30_000)
		}
		var sent [controllers][controllers]int64
		send := func(from, to int) (items []*item) {
			items, sent[from][to] = stores[from].after(sent[from][to], math.MaxInt64)
			for _, it := range items {
				stores[to].add(new(*it))
			}
			return items
		}
		principals := 2 + random.IntN(20)
		for i := range entries {
			principal := fmt.Sprint(random.IntN(1 + random.IntN(principals)))
			stores[random.IntN(controllers)].add(changeAt(i, principal, 100+random.Int64N(200)))
			if random.IntN(10) == 0 {
				send(random.IntN(controllers), random.IntN(controllers))
			}
		}
		for round, moved := 0, 1; moved > 0; round++ {
			if moved = 0; round == 20 {
				t.Fatalf("seed %d: the exchange does not end", seed)
			}
			for pair := range controllers * controllers {
				moved += len(send(pair/controllers, pair%controllers))
			}
		}
		for _, other := range stores[1:] {
			missing := 0
			for id := range stores[0].ids {
				if !other.ids[id] {
					missing++
				}
			}
			if missing > len(other.ids)/20 {
				t.Errorf("seed %d: a store lacks %d of %d entries", seed, missing, len(stores[0].ids))
			}
		}
	}
}
