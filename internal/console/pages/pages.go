// Package pages has what the console's pages show, each as a value that is served as JSON. The
// facts are those of package admin, so the names are those that the command line prints as JSON.
// Beside them stand the sentences with which a page begins. Package console calls it for whoever
// has a page open.
//
// The cluster is asked at most once a second, or more rarely if it is large, however many pages are
// open, and not at all for pages while none is. Only for the groups it is asked twice a
// minute; see [Source.Watch]. After an error the next page asks again.
//
// A [Source] has these shared answers. [Pages] has the part of them that one visitor may see, and
// makes changes for that visitor; see [Rights].
package pages

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"

	"ottla/internal/admin"
	"ottla/internal/admin/schemas"
	"ottla/internal/audit"
	"ottla/internal/observe/health"
	"ottla/internal/protocol/handshake"
	"ottla/internal/schema/budget"
	"ottla/internal/schema/serde"
)

// Pages are those of one visitor. Their methods return a [DeniedError] for what the visitor may not
// do, and may be called by many goroutines.
type Pages struct {
	*Source
	rights Rights
	client *kgo.Client // that of the source, except after [Pages.ActingFor]
}

// For returns the pages of a visitor.
func (s *Source) For(rights Rights) *Pages {
	return &Pages{Source: s, rights: rights, client: s.client}
}

// A Source asks one cluster for all visitors. All methods may be called by many goroutines.
type Source struct {
	client  *kgo.Client
	prompt  *kgo.Client   // see askPromptly
	address func() string // see Open
	registry
	served   Served
	memory   memory
	lastHour atomic.Pointer[lastHour] // as of the last look at the groups; nil before
	readers  health.Readers
	lagging  atomic.Pointer[[]laggingGroup] // as of the last look at the groups; nil before

	tailTurns   chan struct{} // has an entry for each tail that is reading
	replayTurns chan struct{} // likewise for replays and counts of dead letters
	encodeTurn  chan struct{} // full while a record is encoded
}

// A registry is the schema registry that the pages show, and decode records by.
type registry struct {
	schemas *schemas.Registry
	decoder *serde.Registry
	builtIn bool // it is the cluster's own, which may be off
	budget  budget.Budget
}

// openRegistry returns the registry at a URL, or if that is empty the one of a client's cluster.
func openRegistry(url string, client *kgo.Client) (r registry, err error) {
	if url == "" {
		transport := schemas.Transport(client)
		return registry{schemas: schemas.Over(transport, patience), decoder: serde.Discover(transport), builtIn: true}, nil
	}
	if r.decoder, err = serde.Open(url); err == nil {
		r.schemas, err = schemas.Open(url, patience)
	}
	return r, err
}

// Served says who serves the pages.
type Served struct {
	Version string `json:"version" doc:"of ottla"`
	NodeID  int32  `json:"node_id" doc:"the node that serves the page"`
}

// Open returns the source of a cluster. address returns host:port at which one of its brokers
// listens now; it is empty if none is known. schemaRegistry is the URL of a schema registry, or
// empty for the cluster's own. It connects when something is asked for, with dial, or net.Dialer if
// that is nil, and logs in if login is not. The caller closes it.
func Open(address func() string, dial dialFunc, login sasl.Mechanism, schemaRegistry string, by Served) (*Source, error) {
	opts := append(admin.ClientOptions(by.Version), kgo.ClientID(audit.ConsoleClientID), kgo.SeedBrokers(anyBroker), handshake.Dialer(dialer(address, dial)),
		kgo.MetadataMinAge(metadataAge), kgo.RetryTimeout(patience), kgo.RequestTimeoutOverhead(patience))
	if login != nil {
		opts = append(opts, kgo.SASL(login))
	}
	client, err := kgo.NewClient(opts...)
	if err != nil {
		return nil, fmt.Errorf("make a client for the console: %w", err)
	}
	prompt, err := kgo.NewClient(opts...)
	if err != nil {
		client.Close()
		return nil, fmt.Errorf("make a client for the console: %w", err)
	}
	registry, err := openRegistry(schemaRegistry, client)
	if err != nil {
		client.Close()
		prompt.Close()
		return nil, fmt.Errorf("ottla.console.schema.registry.url: %w", err)
	}
	return &Source{client: client, prompt: prompt, address: address, registry: registry, served: by,
		replayTurns: make(chan struct{}, runningReplays), tailTurns: make(chan struct{}, readingTails), encodeTurn: make(chan struct{}, 1)}, nil
}

// SetSchemaBudget has the pages parse and compare schemas within the node's budget. It must precede
// all other calls.
func (s *Source) SetSchemaBudget(b budget.Budget) {
	s.budget = b
	s.decoder.SetBudget(b)
}

// Reachable reports whether there is a broker to ask.
func (s *Source) Reachable() bool { return s.address() != "" }

// anyBroker stands for the address of a broker that is known when the client connects.
const anyBroker = "any-broker:0"

// A dialFunc connects to a broker.
type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

func dialer(address func() string, dial dialFunc) dialFunc {
	if dial == nil {
		dial = (&net.Dialer{Timeout: patience}).DialContext
	}
	return func(ctx context.Context, network, to string) (net.Conn, error) {
		if to == anyBroker {
			if to = address(); to == "" {
				return nil, errors.New("this node knows of no broker in service")
			}
		}
		return dial(ctx, network, to)
	}
}

// Close ends the connections to the cluster.
func (s *Source) Close() {
	s.client.Close()
	s.prompt.Close()
}

// metadataAge is how long the client keeps metadata, so that what a page needs is asked for once.
// The client may leave out topics from a list that it has kept, so this is short.
const metadataAge = 100 * time.Millisecond

// patience is how long an answer of the cluster may take.
const patience = 5 * time.Second

func (s *Source) ask() *admin.Cluster { return admin.New(s.client, patience) }

// askPromptly is ask for the pages that say which brokers respond. It has connections of its own. A
// broker responds in order, and without a quorum it holds the requests for the controller and for
// coordinators. Behind one of those, a live broker would look unresponsive.
func (s *Source) askPromptly() *admin.Cluster { return admin.New(s.prompt, patience) }

func (s *Source) admin() *kadm.Client { return kadm.NewClient(s.client) }

// A NotFoundError says that what a page is about does not exist.
type NotFoundError struct{ What, Name string }

func (e *NotFoundError) Error() string { return "there is no " + e.What + " " + e.Name }
