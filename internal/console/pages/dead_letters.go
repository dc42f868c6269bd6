package pages

import (
	"context"
	"fmt"
	"time"

	"ottla/internal/admin"
	"ottla/internal/admin/deadletters"
	"ottla/internal/auth"
	"ottla/internal/observe/health"
	"ottla/internal/protocol"
)

// countedLetters are dead letters with their number.
type countedLetters struct{ *admin.DeadLetters }

// freshAtLeast implements costly: a count reads records.
func (countedLetters) freshAtLeast() time.Duration { return 5 * time.Second }

// countDeadLetters returns those of a group with their number, if the visitor may read them. d may
// be nil.
func (p *Pages) countDeadLetters(ctx context.Context, group string, d *admin.DeadLetters) *admin.DeadLetters {
	if d == nil || !p.rights.May(auth.Read, auth.Topic, d.Topic) || !p.seesGroup(protocol.ReplayGroup(group)) {
		return d
	}
	counted, err := remember(ctx, &p.memory, "dead letters in "+d.Topic+" of "+group, func(ctx context.Context) (countedLetters, error) {
		select {
		case p.replayTurns <- struct{}{}:
			defer func() { <-p.replayTurns }()
			return countedLetters{deadletters.Count(ctx, p.client, patience, group, *d)}, nil
		default: // the number stays unknown, and the page does not wait
			return countedLetters{d}, nil
		}
	})
	if err != nil {
		return d
	}
	current := *d
	current.Count, current.More = counted.Count, counted.More
	return &current
}

// withDeadLetters adds to the answer about a group's lag what its dead letters need. d may be nil.
func withDeadLetters(a Answer, d *admin.DeadLetters) Answer {
	switch {
	case d == nil:
	case d.Problem != "":
		return Answer{health.Warning, fmt.Sprintf("Dead letters cannot be written: %s. %s", d.Problem, a.Text)}
	case d.Count > 0:
		return Answer{health.Warning, fmt.Sprintf("%s It has %s.", a.Text, d)}
	}
	return a
}
