package kerberos

import (
	"context"
	"sync"
	"time"
)

const (
	// renewAt is the part of a ticket's lifetime after which it is replaced, as by Kafka's default.
	renewAt = 0.8
	// retryAfter is the least time between two requests for the ticket of one host.
	retryAfter = time.Second
)

// Tickets keeps a service ticket of type T for each host. It gets one when a connection needs it,
// so it has no background work. A ticket that is due stays in use until its successor has arrived,
// so a connection waits for the KDC only if no ticket is valid. It is safe for concurrent use.
type Tickets[T any] struct {
	// Fetch asks the KDC. It cannot be cancelled, and has to time out by itself.
	Fetch func(host string) (ticket T, expires time.Time, err error)

	mu    sync.Mutex
	hosts map[string]*hostTicket[T]
}

type hostTicket[T any] struct {
	ticket       T
	due, expires time.Time
	// unanswered is since when the ticket has been sent without success, or zero. A broker with a
	// new key refuses tickets that are still valid, and the mechanism is not told of a refusal.
	unanswered time.Time

	fetching chan struct{} // closed at the end of the Fetch under way; nil without one
	fetched  time.Time
	err      error
}

// Get returns the ticket for a host. The caller calls [Tickets.Accepted] if the host takes it.
func (t *Tickets[T]) Get(ctx context.Context, host string) (ticket T, err error) {
	for {
		ticket, fetching, err := t.current(host)
		if fetching == nil {
			return ticket, err
		}
		select {
		case <-fetching:
		case <-ctx.Done():
			return ticket, context.Cause(ctx)
		}
	}
}

// current returns a valid ticket, or the Fetch to wait for, or the error of a recent one.
func (t *Tickets[T]) current(host string) (ticket T, fetching <-chan struct{}, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.hosts == nil {
		t.hosts = map[string]*hostTicket[T]{}
	}
	h, now := t.hosts[host], time.Now()
	if h == nil {
		h = &hostTicket[T]{}
		t.hosts[host] = h
	}
	suspect := !h.unanswered.IsZero() && now.Sub(h.unanswered) >= retryAfter
	if (now.After(h.due) || suspect) && h.fetching == nil && now.Sub(h.fetched) >= retryAfter {
		h.fetching = make(chan struct{})
		go t.fetch(host, h)
	}
	switch {
	case now.Before(h.expires):
		if h.unanswered.IsZero() {
			h.unanswered = now
		}
		return h.ticket, nil, nil
	case h.fetching != nil:
		return ticket, h.fetching, nil
	}
	return h.ticket, nil, h.err // without an error the ticket is new, and the broker's clock decides
}

func (t *Tickets[T]) fetch(host string, h *hostTicket[T]) {
	ticket, expires, err := t.Fetch(host)
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	if err == nil {
		h.ticket, h.expires, h.unanswered = ticket, expires, time.Time{}
		h.due = now.Add(time.Duration(renewAt * float64(expires.Sub(now))))
	}
	close(h.fetching)
	h.fetching, h.fetched, h.err = nil, now, err
}

// Accepted notes that a host has taken the ticket that Get returned.
func (t *Tickets[T]) Accepted(host string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.hosts[host].unanswered = time.Time{}
}
