//go:build slow

package system

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/sleep"
	"ottla/internal/transport"
)

// These checks apply to every request of a client, whatever it asks for.

var errNoResponse = errors.New("no response in time")

// A connection leads to one process of a broker.
type connection struct {
	*transport.Client
	machine *machine
	process *process // nil if the node was down when the client began to dial
}

// exchange sends a request, and waits a second longer than requestTimeout for the response. After
// an error the connection is of no more use, and exchange has it closed.
func (c *client) exchange(conn *connection, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithCancel(c.ctx) // a deadline would close the connection
	defer cancel()
	defer time.AfterFunc(requestTimeout+time.Second, cancel).Stop()
	sent, err := conn.Send(ctx, req)
	if err != nil {
		conn.Close()
		return nil, err
	}
	resp, err := sent.Wait(ctx)
	what := fmt.Sprintf("%s to node %d", kmsg.NameForKey(req.Key()), conn.machine.id)
	switch {
	case err == nil:
		return resp, nil
	case ctx.Err() == nil:
		c.checkDropped(conn, what, err)
		conn.Close()
		return nil, err
	case c.number%2 == 0:
		c.overdue.Go(func() { c.awaitLate(conn, sent, what) })
	default: // the other clients hang up, as real ones do
		conn.Close()
	}
	return nil, fmt.Errorf("%s: %w", what, errNoResponse)
}

// awaitLate waits for a response that its client has given up, and closes the connection. The node
// has to respond or to close it once the faults have ended.
func (r *run) awaitLate(conn *connection, sent transport.InFlight, what string) {
	defer conn.Close()
	ctx, cancel := context.WithCancel(r.ctx)
	defer cancel()
	r.overdue.Go(func() {
		for began := time.Now(); sleep.For(ctx, max(time.Second, r.jumpLeft())) == nil; {
			if min(r.calmFor(), time.Since(began)) > patience {
				r.fail("no-response", "%s: neither a response nor a closed connection in %v without a fault", what, patience)
			}
		}
	})
	_, _ = sent.Wait(ctx) // any end will do
}

// checkDropped fails the run if a process that still runs has closed a connection without cause. A
// fetch response that loses its segment half-way ends like that.
func (c *client) checkDropped(conn *connection, what string, err error) {
	if conn.machine.isServing(conn.process) && !conn.process.stalled.Load() && !c.hadStorageFault() {
		c.fail("dropped", "%s: the node runs, and has closed the connection: %v", what, err)
	}
}

// checkErrorCode fails the run for an error code that no fault of the run explains.
func (c *client) checkErrorCode(conn *connection, req kmsg.Request, code error) {
	untyped := errors.Is(code, kerr.UnknownServerError)
	// A leader that has not read __remote_log_metadata to its end blames the storage, rightly.
	blamesDisk := errors.Is(code, kerr.CorruptMessage) ||
		errors.Is(code, kerr.KafkaStorageError) && c.settings["remote.log.storage.system.enable"] != "true"
	unreadable := blamesDisk && req.Key() == int16(kmsg.Fetch) && conn.machine.isServing(conn.process)
	if (untyped || unreadable) && !c.hadStorageFault() {
		c.fail("error-code", "%s to node %d: no disk and no store has failed, but the response is %v", kmsg.NameForKey(req.Key()), conn.machine.id, code)
	}
	if fetch, ok := req.(*kmsg.FetchRequest); ok && fetch.ReplicaID == -1 && errors.Is(code, kerr.CorruptMessage) && c.history.mustAwaitRepair() {
		c.fail("error-code", "Fetch to node %d: other replicas are intact, but the response is %v", conn.machine.id, code)
	}
}

// hadStorageFault reports whether a node has had cause to blame a disk or the object store.
func (r *run) hadStorageFault() bool {
	return r.storageFailed.Load() || get(r.history, func() bool { return r.history.damaged })
}

// slowReads adds "delay" to each read from a node's disk, so that segments are deleted while
// responses are read from them.
func slowReads(r *run, s step) {
	m := r.target(s)
	m.update(func() { m.faults.readDelay += s.duration("delay") })
	r.sleep(s.duration("for"))
	m.update(func() { m.faults.readDelay -= s.duration("delay") })
}

// coldReads is slowReads on a node that keeps losing its page cache, so that its reads take turns
// at the disk's scheduler.
func coldReads(r *run, s step) {
	const drops = 10
	m := r.target(s)
	m.update(func() { m.faults.readDelay += s.duration("delay") })
	for range drops {
		m.update(func() { m.disk.DropCaches() })
		r.sleep(s.duration("for") / drops)
	}
	m.update(func() { m.faults.readDelay -= s.duration("delay") })
}
