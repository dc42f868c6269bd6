package quorum

import (
	"slices"
	"sync"
	"time"
)

// A controller sends its messages over connections that it opens itself. So the two directions
// between two controllers work or fail independently. A controller that restarts with a new IP
// address reaches the others at once, and they reach it only when their DNS caches have expired.

// A contact is what a voter knows of the two directions between itself and another controller. A
// time is zero if the event has not happened since the voter's start.
type contact struct {
	inbound  time.Time // when the last hello or welcome arrived over the other's connection
	outbound time.Time // when the other last acknowledged a message over this voter's connection
	last     logEnd    // of the other's log, by its latest hello or welcome
}

// contacts has the contacts by node id. Many goroutines use it.
type contacts struct {
	// window is how long a controller counts as running after an event.
	window time.Duration

	mu sync.Mutex
	of map[int32]contact
}

func newContacts(electionTimeout time.Duration) *contacts {
	return &contacts{window: stallTimeouts * electionTimeout, of: make(map[int32]contact)}
}

func (c *contacts) get(node int32) contact {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.of[node]
}

// update changes the contact of a node. It keeps no more than maxMembers contacts.
func (c *contacts) update(node int32, change func(*contact)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if entry, known := c.of[node]; known || len(c.of) < maxMembers {
		change(&entry)
		c.of[node] = entry
	}
}

// isMutual reports whether each of the two has reached the other.
func (c *contacts) isMutual(node int32) bool {
	entry := c.get(node)
	return !entry.inbound.IsZero() && !entry.outbound.IsZero()
}

// onlyOutbound returns the nodes that respond to this voter and have never reached it.
func (c *contacts) onlyOutbound(nodes []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(nodes), func(node int32) bool {
		entry := c.get(node)
		return !entry.inbound.IsZero() || time.Since(entry.outbound) > c.window
	})
}

// onlyInbound returns the nodes that reach this voter and have never responded to it.
func (c *contacts) onlyInbound(nodes []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(nodes), func(node int32) bool {
		entry := c.get(node)
		return !entry.outbound.IsZero() || time.Since(entry.inbound) > c.window
	})
}
