// Package ingest takes records by HTTP: POST /topics/NAME, as Confluent's REST Proxy v2 has it, or
// with a plain body or JSON Lines.
//
// It is a producer inside the broker, and decides nothing about a record. Each batch goes through
// the Produce handler of its leader, with the session of the HTTP client, acks=all and idempotence.
// So ACLs, quotas, schemas and size limits are that handler's, and a retry stores nothing twice.
//
// Read [Handler.ServeHTTP], then body.go and send.go.
package ingest

import (
	"context"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/host/view"
	"ottla/internal/metadata"
	"ottla/internal/transport"
)

const (
	// ClientID is that of all requests, for quotas and usage.
	ClientID = "http"
	// Timeout bounds a request from its headers on: its body, its memory, and all retries.
	Timeout = 25 * time.Second
)

// Options say on which broker a [Handler] runs.
type Options struct {
	View *view.View
	// Authenticate returns the session of a request, which the handler then owns. The error is a
	// sentence for the client.
	Authenticate func(*http.Request) (*auth.Session, error)
	// MayWrite reports whether the session in ctx may write to a topic.
	MayWrite      func(ctx context.Context, topic string) bool
	NewProducerID func(context.Context) (int64, error)
	// CallHere is transport.Server.Call of this broker, and CallBroker network.Peers.CallBroker.
	CallHere   func(ctx context.Context, req kmsg.Request, read func(kmsg.Response)) error
	CallBroker func(ctx context.Context, broker int32, purpose string, req kmsg.Request) (kmsg.Response, error)
	// Memory bounds the bodies and batches of all requests.
	Memory *transport.Budget
	// MaxBytes bounds one body, and its records with their keys and headers.
	MaxBytes int
}

// A Handler serves the HTTP listener for records. It starts no goroutine that outlives a request.
type Handler struct {
	o         Options
	producers producers
	relays    relays
	throttles throttles
	turn      atomic.Uint32 // picks the partition for records without a key
	responses responseCounts
}

// New returns the handler of a broker.
func New(o Options) *Handler { return &Handler{o: o, responses: newResponseCounts()} }

// ServeHTTP responds with 200 only if all records are stored. If a body is invalid, none is.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), Timeout)
	defer cancel()
	q := requests.Get().(*request)
	defer q.recycle()
	q.Handler, q.ctx = h, ctx
	refusal := q.admit(r)
	if refusal == nil {
		refusal = q.read(w, r)
	}
	if refusal == nil {
		q.send()
	}
	h.responses.count(q.respond(w, refusal))
}

// A request is one that is being served. Its buffers are used again.
type request struct {
	*Handler
	body
	ctx    context.Context // carries the session, once the request is admitted
	memory transport.Claim
	topic  *metadata.Topic
	// partition is the one in the path, or anyPartition.
	partition int32
	out       []byte // the batches of a round, and then the response
}

var requests = sync.Pool{New: func() any { return new(request) }}

// maxPooled is the size in bytes up to which a buffer is kept for another request.
const maxPooled = 1 << 20

func (q *request) recycle() {
	q.memory.Release()
	if max(q.text.Cap(), cap(q.decoded), cap(q.entries)*entryBytes, cap(q.out)) > maxPooled {
		return
	}
	q.text.Reset()
	clear(q.entries)
	*q = request{body: body{text: q.text, decoded: q.decoded[:0], entries: q.entries[:0], decoder: q.decoder}, out: q.out[:0]}
	requests.Put(q)
}

// reserve waits for n more bytes of memory.
func (q *request) reserve(n int) *failure {
	if q.memory.Take(q.ctx, q.o.Memory, n) != nil {
		return fail(unavailable, "The broker has had no memory for the request. Send fewer at a time, or raise queued.max.request.bytes.")
	}
	return nil
}

// admit checks all that needs no body, so that a stranger's is never read.
func (q *request) admit(r *http.Request) *failure {
	// A browser sends Origin with each POST, also to the page's own site, as after DNS rebinding.
	// This comes first, since a 401 would have it ask its user for a password.
	if r.Header["Origin"] != nil || r.Header["Sec-Fetch-Site"] != nil {
		return fail(forbidden, "Web pages cannot write records: the request has the header Origin or Sec-Fetch-Site. Send it from a server.")
	}
	session, err := q.o.Authenticate(r)
	if err != nil {
		return fail(unauthenticated, "Not authenticated: %v.", err)
	}
	session.ClientID = ClientID
	q.ctx = auth.With(q.ctx, session)

	name, ok := q.parsePath(r.URL.Path)
	switch {
	case !ok:
		return fail(unknownPath, "There is no such path. Use POST /topics/NAME, or /topics/NAME/partitions/NUMBER.")
	case r.Method != http.MethodPost:
		return fail(wrongMethod, "This listener only takes records, by POST. Read them with a Kafka client.")
	case !q.o.MayWrite(q.ctx, name):
		return fail(forbidden, "%s may not write to the topic %s.", session.Principal, name)
	}
	if q.topic = q.o.View.Image().TopicByName(name); q.topic == nil {
		return fail(unknownTopic, "There is no topic %s. Create it first.", name)
	}
	return q.throttles.await(q.ctx, session.Principal.Name)
}

// parsePath returns the topic of a path, and sets the partition.
func (q *request) parsePath(path string) (topic string, ok bool) {
	rest, ok := strings.CutPrefix(strings.TrimSuffix(path, "/"), "/topics/")
	topic, number, named := strings.Cut(rest, "/partitions/")
	if q.partition = anyPartition; named {
		n, err := strconv.ParseUint(number, 10, 31)
		q.partition, ok = int32(n), ok && err == nil
	}
	return topic, ok && metadata.CheckTopicName(topic) == nil
}
