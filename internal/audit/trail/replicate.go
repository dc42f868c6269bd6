package trail

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/base/uuid"
)

// A Controller is one run of another node's controller. After a restart it is another value, and
// gets all entries again: it may have lost its disk, or what it had not synced.
type Controller struct {
	ID          int32
	Incarnation uuid.UUID
	Address     string // host:port
}

// Peers are the controllers that get a node's entries.
type Peers interface {
	// Watch returns them, and a channel that is closed when they may have changed.
	Watch() ([]Controller, <-chan struct{})
	// Send passes lines to the method Receive of a controller.
	Send(ctx context.Context, to Controller, lines []byte) error
}

const (
	batchBytes  = 256 << 10
	sendTimeout = 10 * time.Second
	// The pause after a failed request doubles from the first value to the second.
	minBackoff, maxBackoff = 100 * time.Millisecond, 5 * time.Second
	// reportAfter is how long requests must have failed for Err to say so. A restart takes less.
	reportAfter = time.Minute
)

// A link sends entries to one controller. set.mu guards its last two fields.
type link struct {
	stop         context.CancelFunc
	err          error // of the last request
	failingSince time.Time
}

// Receive adds the entries that another node has sent. It fails if any is corrupt.
func (s *set) Receive(lines []byte) error {
	items, corrupt := decode(lines, s.parse)
	if s.add(items...); corrupt > 0 {
		return fmt.Errorf("%d entries are corrupt", corrupt)
	}
	return nil
}

// Replicate sends all entries to each of the peers, until ctx ends. Those that came from other
// nodes are included, so an entry spreads although its own node is gone.
func (s *set) Replicate(ctx context.Context, peers Peers) error {
	var senders sync.WaitGroup
	defer senders.Wait()
	for {
		controllers, changed := peers.Watch()
		s.mu.Lock()
		for to, l := range s.mu.links {
			if !slices.Contains(controllers, to) {
				l.stop()
				delete(s.mu.links, to)
			}
		}
		for _, to := range controllers {
			if s.mu.links[to] == nil {
				ctx, stop := context.WithCancel(ctx)
				l := &link{stop: stop}
				s.mu.links[to] = l
				senders.Go(func() { s.send(ctx, peers, to, l) })
			}
		}
		s.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// send sends each entry to a controller once, until ctx ends. It sends nothing while idle.
func (s *set) send(ctx context.Context, peers Peers, to Controller, l *link) {
	for sent, backoff := int64(0), minBackoff; ctx.Err() == nil; {
		items, next, grown := s.after(sent, batchBytes)
		if len(items) == 0 {
			select {
			case <-grown:
			case <-ctx.Done():
			}
			continue
		}
		attempt, cancel := context.WithTimeout(ctx, sendTimeout)
		err := peers.Send(attempt, to, encode(items))
		cancel()
		if s.noteSent(l, err); err == nil {
			sent, backoff = next, minBackoff
			continue
		}
		_ = sleep.For(ctx, backoff) // the loop checks ctx
		backoff = min(2*backoff, maxBackoff)
	}
}

func (s *set) noteSent(l *link, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l.err == nil {
		l.failingSince = time.Now()
	}
	l.err = err
}

// sendingErrLocked returns an error if all links have failed for some time. One that works is
// enough, since its controller passes the entries on.
func (s *set) sendingErrLocked() (err error) {
	var named int32 // the controller in err
	for to, l := range s.mu.links {
		if l.err == nil || time.Since(l.failingSince) < reportAfter {
			return nil
		}
		if err == nil || to.ID < named {
			named, err = to.ID, fmt.Errorf("controller %d: %w", to.ID, l.err)
		}
	}
	return err
}
