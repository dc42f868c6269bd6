package mirrors

import (
	"context"
	"fmt"
	"strings"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/protocol"
)

// This file finds what would make a promotion wait in vain, so that a dry run shows it while the
// source's clients still run. The brokers make the checks: the same ones give a new mirror its
// warnings, and health its problems.

// syncPatience is for how long a plan repeats a sync that fails. An election takes less.
const syncPatience = 5 * time.Second

// unfollowed has the brokers follow the source, and returns an obstacle for each lasting failure.
func (c *Client) unfollowed(ctx context.Context, name string) (obstacles []string, err error) {
	pause := sleep.Backoff{Min: 20 * time.Millisecond, Max: time.Second}
	for deadline := time.Now().Add(syncPatience); ; {
		problems := c.sync(ctx, protocol.SyncMirrorRequest{Mirror: name})
		if len(problems) == 0 || time.Now().After(deadline) {
			for _, problem := range problems {
				obstacles = append(obstacles, strings.TrimSuffix(problem, "."))
			}
			return obstacles, nil
		}
		if err := pause.Wait(ctx); err != nil {
			return nil, err
		}
	}
}

// Blocked returns a clause about the partitions that a lasting error keeps from being copied, with
// the cause and remedy of the first. It returns none if there are no such partitions.
func (m *Mirror) Blocked() []string {
	var names []string
	var first string
	for _, p := range m.Partitions {
		if p.Problem != protocol.MirrorBlocked {
			continue
		}
		if names = append(names, p.key().String()); first == "" {
			first = strings.TrimSuffix(p.Message, ".")
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%s cannot be copied: %s", some(names), first)}
}

// firstFetchWait is how long a new mirror is given to show that it may read the source's records.
const firstFetchWait = 2 * time.Second

// awaitsFirstFetch reports whether a partition has neither got any of the source's records nor
// failed to.
func awaitsFirstFetch(p Partition) bool { return p.Lag > 0 && p.End <= p.Start && p.Problem == "" }
