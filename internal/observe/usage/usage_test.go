package usage

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"
)

func entryOf(entries []Entry, c Client) Entry {
	if i := slices.IndexFunc(entries, func(e Entry) bool { return e.Client == c }); i >= 0 {
		return entries[i]
	}
	return Entry{}
}

// A heavy client keeps exact counts, whether it came before the flood or during it.
func TestFloodOfIDs(t *testing.T) {
	const rounds, ids = 4, 10_000
	r := NewRecorder()
	early, late := Client{"shop", "early"}, Client{"flood", "late"}
	var first, second, flood Meter
	for round := range rounds {
		first.Request(r, early)
		first.Produced(1 << 20)
		if round >= 2 {
			second.Request(r, late)
			second.Fetched(2<<20, OtherRack)
		}
		r.rotate()
		for i := range ids {
			flood.Request(r, Client{"flood", fmt.Sprint(round, "-", i)})
		}
	}
	s := r.Snapshot()
	if len(s.Clients) != 2 || s.Clients[0].Client != late {
		t.Fatalf("%d clients are listed, want the two heavy ones in order", len(s.Clients))
	}
	for _, c := range []struct{ got, want Counts }{
		{entryOf(s.Clients, early).Total, Counts{Requests: rounds, Produced: rounds << 20}},
		{entryOf(s.Clients, late).Total, Counts{Requests: 2, Fetched: ByRack{OtherRack: 4 << 20}}},
		{entryOf(s.Users, Client{User: "flood"}).Total, Counts{Requests: rounds*ids + 2, Fetched: ByRack{OtherRack: 4 << 20}}},
	} {
		if c.got != c.want {
			t.Errorf("counted %+v, want %+v", c.got, c.want)
		}
	}
	for i := range r.clients {
		if n := len(r.clients[i].accounts); n > shardAccounts {
			t.Errorf("a shard has %d accounts", n)
		}
	}
}

func TestPastLoadExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewRecorder()
		go func() { _ = r.Run(t.Context()) }()
		var m Meter
		m.Request(r, Client{"a", "b"})
		m.Produced(1 << 30)
		time.Sleep(45 * time.Second)
		if s := r.Snapshot(); s.Window != 45*time.Second || s.Users[0].Recent.Produced != 1<<30 {
			t.Errorf("after 45 s: %+v", s)
		}
		time.Sleep(20 * time.Second)
		if s := r.Snapshot(); s.Window != 35*time.Second || s.Users[0].Recent.Produced != 0 || s.Users[0].Total.Produced != 1<<30 {
			t.Errorf("after 65 s: %+v", s)
		}
		time.Sleep(20 * time.Minute)
		if s := r.Snapshot(); len(s.Users)+len(s.Clients) > 0 || s.All.Total.Produced != 1<<30 {
			t.Errorf("after 21 min: %+v", s)
		}
	})
}

func TestShortConnections(t *testing.T) {
	r := NewRecorder()
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() {
			for range 100 {
				var m Meter
				m.Request(r, Client{"a", "b"})
				r.Snapshot()
				m.Throttled(time.Second)
				m.Close()
			}
		})
	}
	all.Wait()
	if got := r.Snapshot().Clients[0].Total; got != (Counts{Requests: 400, Throttled: 400 * time.Second}) {
		t.Errorf("counted %+v", got)
	}
	for i := range r.meters {
		if len(r.meters[i].meters) > 0 {
			t.Error("the recorder keeps a closed meter")
		}
	}
}

// The test holds all shared locks, so it hangs if a request takes one.
func TestRequestSharesAndAllocatesNothing(t *testing.T) {
	r, c := NewRecorder(), Client{"a", "b"}
	var m Meter
	m.Request(r, c)
	r.mu.Lock()
	for i := range shards {
		r.users[i].Lock()
		r.clients[i].Lock()
		r.meters[i].Lock()
	}
	if n := testing.AllocsPerRun(100, func() {
		m.Request(r, c)
		m.Produced(1)
		m.Fetched(1, SameRack)
		m.Throttled(1)
		r.Replicated(1, OtherRack)
	}); n > 0 {
		t.Errorf("%v allocations for a request", n)
	}
}

// One invalid or repeated label would fail a whole scrape.
func TestNamesAreLabels(t *testing.T) {
	r, long := NewRecorder(), strings.Repeat("€", 10_000)
	var m Meter
	for _, id := range []string{"\xff", "\xfe", long + "a", long + "b"} {
		m.Request(r, Client{"u", id})
	}
	clients := r.Snapshot().Clients
	if len(clients) != 2 || slices.ContainsFunc(clients, func(e Entry) bool { return !utf8.ValidString(e.ID) || len(e.ID) > 300 }) {
		t.Errorf("%+v", clients)
	}
}

func TestPrefix(t *testing.T) {
	for topic, want := range map[string]string{
		"shop.eu.orders": "shop.", "team-a.orders": "team-a.", "logs-app_1": "logs-", "cdc_users": "cdc_", "orders": "orders",
		"dlq.shop.workers": "dlq.shop.", "dlq.workers": "dlq.",
		"__mine-a": "__mine-", "__": "__", "_schemas": Internal, "__remote_log_metadata": Internal,
	} {
		if got := Prefix(topic); got != want {
			t.Errorf("Prefix(%q) = %q, want %q", topic, got, want)
		}
	}
}

// A client that ran once is listed for over a week, whatever floods follow, and the floods count.
func TestLegacyUses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, produce := NewRecorder(), Legacy{API: "Produce", Version: 2}
		send := func(c Client) {
			var m Meter
			m.Request(r, c)
			m.Legacy(produce)
			m.Close()
		}
		find := func(c Client) (requests int64) {
			for _, u := range r.Snapshot().Legacy {
				if u.Client == c {
					requests += u.Requests
				}
			}
			return requests
		}
		weekly, late := Client{"shop", "weekly"}, Client{"shop", "late"}
		send(weekly)
		for i := range 1000 {
			send(Client{"flood", fmt.Sprint(i)})
		}
		send(late)
		for i := range 2000 {
			send(Client{fmt.Sprint(i), "flood"})
		}
		time.Sleep(7 * 24 * time.Hour)
		send(late)
		r.rotate()
		if n := len(r.Snapshot().Legacy); n != maxLegacyUses+1 || find(weekly) != 1 || find(late) != 2 ||
			find(Client{"flood", Other}) != 1000-maxLegacyUsesOfUser || find(Client{Other, Other}) == 0 {
			t.Errorf("%d uses: %+v", n, r.Snapshot().Legacy[:5])
		}
		time.Sleep(2 * 24 * time.Hour)
		r.rotate()
		if uses := r.Snapshot().Legacy; len(uses) != 1 || uses[0].Client != late {
			t.Errorf("%d uses are left, want only %v", len(uses), late)
		}
	})
}
