package capacity

import (
	"errors"
	"maps"
	"math"
	"strconv"
	"testing"

	"ottla/internal/config"
)

// fill charges claims of one byte until one is refused, and returns how many were admitted.
func fill(l *Tracker, principal string, existing bool) (n int64) {
	for ; l.Admit(Claim{principal, 1, existing}) == nil; n++ {
		l.Charge(principal, 1)
	}
	return n
}

func expect(t *testing.T, what string, got, want int64) {
	t.Helper()
	if got != want {
		t.Errorf("%s: %d, want %d", what, got, want)
	}
}

func TestSharesLeaveASixth(t *testing.T) {
	const memory = 1 << 30
	sum := Requests.Share(memory)/8 - Tables.Share(memory) - Reads.Share(memory) // these take theirs from that sixth
	for k := range kinds {
		sum += Kind(k).Share(memory)
	}
	if sum > memory*5/6 {
		t.Errorf("the shares add up to %d of %d bytes", sum, memory)
	}
}

func TestFullPrincipalLeavesRoom(t *testing.T) {
	l := NewTracker(Groups, 6400)
	expect(t, "a lone principal", fill(l, "a", false), 4800)
	expect(t, "its existing ids", fill(l, "a", true), 800)
	expect(t, "the next principal", fill(l, "b", false), 600)
	for i := range 100 {
		fill(l, strconv.Itoa(i), true)
	}
	if u := l.Usage(); u.Used > u.Limit || u.Refusals != 103 || u.Refused != "99" {
		t.Errorf("after many principals: %+v", u)
	}
	l.Charge("a", -5600)
	if _, listed := l.Usage().Held["a"]; listed || fill(l, "b", false) == 0 {
		t.Error("released memory is not free")
	}
}

func TestStateBeyondTheLimitLocksNobodyElseOut(t *testing.T) {
	l := NewTracker(Groups, 6400)
	l.Replace(maps.All(map[string]int64{"User:a": 64000}))
	expect(t, "another principal", fill(l, "User:b", false), 600)
	if err := l.Admit(Claim{Principal: "User:a"}); err != nil {
		t.Errorf("a claim of nothing: %v", err)
	}
	var full *LimitError
	if err := l.Admit(Claim{Principal: "User:a", Bytes: 1}); !errors.As(err, &full) || full.Held != 64000 || full.Share != 4350 {
		t.Errorf("the principal that is beyond the limit: %v", err)
	}
}

func TestFailoverFits(t *testing.T) {
	l := NewTracker(Groups, 6400)
	l.SetPortion(1, 4)
	expect(t, "with a quarter of the partitions", fill(l, "a", false), 1200)
	l.Charge("a", 3*1200)
	l.SetPortion(4, 4)
	expect(t, "the same principal after the failover", fill(l, "a", false), 0)
	expect(t, "another", fill(l, "b", false), 1200)
}

func TestKeysOverrideShares(t *testing.T) {
	c, err := config.Parse(config.Sources{})
	if err != nil {
		t.Fatal(err)
	}
	all := NewTrackers(c, 1<<30)
	expect(t, "the default", all[Groups].Usage().Limit, 64<<20)
	for kind := range stateKinds {
		all.Configure(c.WithDynamic(nil, map[string]string{kind.Key(): "9223372036854775807"}), 1<<30)
		expect(t, kind.Key(), all[kind].Usage().Limit, math.MaxInt64)
		if err := all[kind].Admit(Claim{Bytes: 1 << 40}); err != nil {
			t.Error(err)
		}
	}
}
