package runner

import (
	"context"
	"errors"
	"fmt"
	"sync"
)

// A leader may have been replaced without knowing it, as after a pause. Its machine then lacks what
// the successor has written, and would return an old offset, or fence a client that is right. So an
// answer leaves only when the replicas have shown, after it was computed, that no successor has
// acknowledged a record. They show that by acknowledging a record of the answer's turn. If the turn
// has written none, they are asked: see [Log.Confirm]. There is no lease, so no clock is trusted.

// unconfirmed has the answers of a partition that wait for a confirmation.
type unconfirmed struct {
	sync.Mutex
	answers []heldAnswer // for the next confirmation
	running bool         // a goroutine runs confirmAll
}

// needsConfirmation reports whether an answer without records of its own has to be confirmed.
func (r *Runner[Op]) needsConfirmation(response any) bool {
	return r.options.IsHarmless == nil || !r.options.IsHarmless(response)
}

// confirmLater lets go of an answer after a confirmation that begins after this call. It does not
// block. The caller has the turn.
func (p *partition[Op]) confirmLater(a heldAnswer) {
	u := &p.unconfirmed
	u.Lock()
	u.answers = append(u.answers, a)
	begin := !u.running
	u.running = true
	u.Unlock()
	if begin {
		p.runner.wait.Go(p.confirmAll)
	}
}

// confirmAll runs one confirmation at a time until no answer waits. The answers that come during
// one share the next.
func (p *partition[Op]) confirmAll() {
	for u := &p.unconfirmed; ; {
		u.Lock()
		answers := u.answers
		u.answers, u.running = nil, len(answers) > 0
		u.Unlock()
		if len(answers) == 0 {
			return
		}
		err := p.confirm()
		for _, a := range answers {
			if err != nil {
				a.response = nil
			}
			a.done(a.response, err)
		}
	}
}

// confirm returns nil, ErrNotLeader, or an error that wraps ErrUnconfirmed.
func (p *partition[Op]) confirm() error {
	ctx, cancel := context.WithTimeout(p.ctx, p.runner.current.Load().ReplicationTimeout)
	defer cancel()
	switch err := p.log.Confirm(ctx, p.leaderEpoch.Load()); {
	case p.ctx.Err() != nil, errors.Is(err, ErrNotLeader):
		return ErrNotLeader
	case err != nil:
		return fmt.Errorf("%s-%d: %w: %w", p.runner.options.Topic, p.id, ErrUnconfirmed, err)
	}
	return nil
}
