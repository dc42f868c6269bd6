package change

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// A sent is a message in the partition of its row's key.
type sent struct {
	id      int
	message string
}

func wrote(kind string, second, id, v int) sent {
	return sent{id, flat(kind, second, "int", fmt.Sprintf(`[{"id":"%d","v":"%d"}]`, id, v), "null")}
}

func moved(second, from, to, v int) sent {
	return sent{to, flat("UPDATE", second, "int", fmt.Sprintf(`[{"id":"%d","v":"%d"}]`, to, v), fmt.Sprintf(`[{"id":"%d"}]`, from))}
}

// interleave adds the partitions' messages in a random order, with random commits.
func (h *harness) interleave(seed uint64, binlog []sent) {
	h.t.Helper()
	r := rand.New(rand.NewPCG(seed, 0))
	for rest := slices.Clone(binlog); len(rest) > 0; {
		id := rest[r.IntN(len(rest))].id
		i := slices.IndexFunc(rest, func(s sent) bool { return s.id == id })
		h.check(h.try(id, "", rest[i].message))
		if rest = slices.Delete(rest, i, i+1); r.IntN(2) == 0 {
			h.commit()
		}
	}
}

func TestKeyIsReusedAfterMove(t *testing.T) {
	insert := func(second, id, v int) sent { return wrote("INSERT", second, id, v) }
	shift := []sent{insert(1, 1, 7), insert(1, 2, 7), moved(5, 2, 3, 7), moved(5, 1, 2, 7)}
	for name, c := range map[string]struct {
		binlog []sent
		want   map[int]int
	}{
		"the same row again":     {[]sent{insert(1, 1, 7), moved(5, 1, 2, 7), insert(5, 1, 7)}, map[int]int{1: 7, 2: 7}},
		"the same row later":     {[]sent{insert(1, 1, 7), moved(5, 1, 2, 7), insert(6, 1, 7)}, map[int]int{1: 7, 2: 7}},
		"another row":            {[]sent{insert(1, 1, 7), moved(5, 1, 2, 7), insert(5, 1, 8)}, map[int]int{1: 8, 2: 7}},
		"updated to the same":    {[]sent{insert(1, 1, 7), moved(5, 1, 2, 7), insert(5, 1, 8), wrote("UPDATE", 5, 1, 7)}, map[int]int{1: 7, 2: 7}},
		"the insert waited":      {[]sent{insert(1, 1, 7), moved(5, 1, 2, 7), insert(4, 1, 8)}, map[int]int{1: 8, 2: 7}},
		"a repeated record":      {[]sent{insert(1, 1, 7), insert(1, 1, 7), moved(1, 1, 2, 7)}, map[int]int{2: 7}},
		"deleted in between":     {[]sent{insert(1, 1, 7), wrote("DELETE", 2, 1, 7), insert(5, 1, 7), moved(5, 1, 2, 7)}, map[int]int{2: 7}},
		"moved twice":            {[]sent{insert(1, 1, 7), moved(3, 1, 2, 7), insert(3, 1, 7), moved(5, 1, 3, 7)}, map[int]int{2: 7, 3: 7}},
		"reused twice":           {[]sent{insert(1, 1, 7), moved(3, 1, 2, 7), insert(3, 1, 7), moved(5, 1, 3, 7), insert(5, 1, 7)}, map[int]int{1: 7, 2: 7, 3: 7}},
		"equal rows are shifted": {shift, map[int]int{2: 7, 3: 7}},
		"the shift is repeated":  {slices.Concat(shift, shift[2:]), map[int]int{2: 7, 3: 7}},
		"all is repeated":        {slices.Concat(shift, shift), map[int]int{2: 7, 3: 7}},
	} {
		t.Run(name, func(t *testing.T) {
			var want []string
			for id, v := range c.want {
				want = append(want, fmt.Sprintf("{id: %d, v: %d}", id, v))
			}
			for seed := range uint64(16) {
				h := newHarness(t, Canal(""))
				h.interleave(seed, c.binlog)
				h.expect(want...)
				h.sentMs = moveMs + 1 // No doubt remains when the moves expire.
				h.add("", wrote("DELETE", 700, 0, 0).message)
				h.commit()
			}
		})
	}
}

// In each case the times contradict the values, and no earlier row shows the order.
func TestMovesInDoubt(t *testing.T) {
	move := moved(5, 1, 2, 7)
	for name, read := range map[string][]sent{
		"the move waited":               {move, wrote("UPDATE", 6, 1, 7)},
		"the move waited, read last":    {wrote("UPDATE", 6, 1, 7), move},
		"the insert waited":             {move, wrote("INSERT", 4, 1, 8)},
		"the insert waited, read first": {wrote("INSERT", 4, 1, 8), move},
	} {
		for _, commit := range []bool{false, true} {
			h := newHarness(t, Canal(""))
			if h.check(h.try(read[0].id, "", read[0].message)); commit {
				h.commit()
			}
			h.check(h.try(read[1].id, "", read[1].message))
			h.sentMs = moveMs + 1
			h.add("", wrote("INSERT", 700, 0, 0).message)
			if _, err := h.apply(); !errors.Is(err, errUnorderedMove) {
				t.Errorf("%s, commit %t: %v", name, commit, err)
			}
		}
	}
}

func TestReusesAreBounded(t *testing.T) {
	h := newHarness(t, Canal(""))
	for id := range maxMoves + 1 {
		h.add("", wrote("INSERT", 1, id, 7).message)
		h.add("", wrote("INSERT", 2, id, 7).message)
	}
	if result, err := h.apply(); len(result.Table.State.Reuses) != maxMoves {
		t.Errorf("without moves, %d are kept: %v", len(result.Table.State.Reuses), err)
	}
	h.add("", moved(2, -1, -2, 7).message)
	if _, err := h.apply(); !errors.Is(err, errTooManyReuses) {
		t.Errorf("with a move: %v", err)
	}
}
