package journal

import (
	"fmt"
	"strings"
	"testing"

	"ottla/internal/base/vfs"
	_ "ottla/test/assertions"
)

// TestInvariantsAreChecked breaks rules in a journal that has two durable commits and a third in
// flight.
func TestInvariantsAreChecked(t *testing.T) {
	end := func(j *Journal) { j.mu.ended, j.mu.last = 3, nil }
	for rule, change := range map[string]func(*Journal){
		"ends before it counts as durable": func(j *Journal) { j.mu.durable = 3 },
		"only commits that have begun":     func(j *Journal) { j.mu.oldest = 4 },
		"no more commits overlap":          func(j *Journal) { j.mu.next = 4 + maxInFlight },
		"waits for the last one":           func(j *Journal) { j.mu.last = nil },
		"no sequence number goes back":     func(j *Journal) { j.mu.durable = 1 },
		"the file only grows":              func(j *Journal) { j.mu.size -= blockBytes },
		"only once it is released": func(j *Journal) {
			end(j)
			j.mu.space.left = 0
			j.mu.space.take(firstCommit, blockBytes, 3)
			j.mu.next, j.mu.last = 4, &Commit{sequence: 3}
		},
	} {
		t.Run(rule, func(t *testing.T) {
			j := mustOpen(t, vfs.NewMem(), Options{})
			defer j.Close()
			mustCommit(t, j, 10, 1, 2)
			if _, err := begin(j, 3, 10); err != nil {
				t.Fatal(err)
			}
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, rule) {
					t.Errorf("the panic is %s", got)
				}
			}()
			j.mu.Lock()
			change(j)
			j.mu.Unlock()
		})
	}
}
