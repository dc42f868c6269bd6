// Package broker has the handlers of Kafka's APIs on the broker listeners. A handler authorizes its
// request, calls on the broker's [Services], and turns their errors into codes by package errcode.
// It holds no partition's state and no metadata of its own.
//
// Read apis.go, the table of handlers, and then the file of an API, which has its name. Those that
// only pass a request on share groups.go, transactions.go and local_apis.go.
package broker

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/audit"
	"ottla/internal/base/uuid"
	"ottla/internal/broker/autocreate"
	"ottla/internal/broker/charts"
	"ottla/internal/broker/holds"
	"ottla/internal/broker/hosting"
	"ottla/internal/broker/lag"
	"ottla/internal/broker/lifecycle"
	"ottla/internal/broker/reach"
	"ottla/internal/broker/remote"
	"ottla/internal/broker/report"
	"ottla/internal/broker/symptoms"
	"ottla/internal/broker/tablehost"
	"ottla/internal/capacity"
	"ottla/internal/controller/client"
	"ottla/internal/coordinator"
	"ottla/internal/host/localapi"
	"ottla/internal/host/logdirs"
	"ottla/internal/host/network"
	"ottla/internal/host/security"
	"ottla/internal/host/view"
	"ottla/internal/mirror"
	"ottla/internal/observe/checklist"
	"ottla/internal/observe/clientmetrics"
	"ottla/internal/observe/health"
	"ottla/internal/observe/rebalance"
	"ottla/internal/observe/usage"
	"ottla/internal/queue"
	"ottla/internal/quota"
	"ottla/internal/replica"
	"ottla/internal/schema/registry"
	"ottla/internal/schema/registry/rest"
	"ottla/internal/schema/validate"
	"ottla/internal/storage"
)

// Services are the subsystems of a broker, on which the handlers call. The node starts them, and
// has filled in all fields before the broker gets its first request.
type Services struct {
	Replicas     *replica.Set
	Remote       *remote.Storage // nil without tiered storage
	Groups       *coordinator.Groups
	Shares       *coordinator.Shares       // also the share-partitions that others coordinate
	Transactions *coordinator.Transactions // also those that others coordinate
	Queues       *queue.Set
	ProducerIDs  *lifecycle.ProducerIDs
	Topics       *autocreate.Creator
	Lags         *lag.Meter
	Rebalances   *rebalance.Watch
	Load         *report.Load
	Symptoms     *symptoms.Monitor
	Reach        *reach.Checker
	Usage        *usage.Recorder
	Charts       *charts.Recorder
	Telemetry    *clientmetrics.Receiver
	SchemasLog   *hosting.SchemasLog // also without a registry, for those of other brokers
	Schemas      *registry.Registry  // nil without a schema registry
	SchemasAPI   *rest.Handler       // likewise
	Mirrors      *mirror.Service
	Tables       *tablehost.Service
	Readers      *holds.Readers
	Validator    *validate.Validator // also without a registry, to refuse what it cannot check
}

// A Status knows the health of the node. Only Checklist waits for a disk, and not for long.
type Status interface {
	// Problems returns what is wrong, the worst first.
	Problems() []health.Problem
	// Space returns the bytes of a log directory's file system; 0 if they are unknown.
	Space(dir uuid.UUID) (total, free int64)
	// DiskUse returns who has lately used the disk of a log directory.
	DiskUse(dir *storage.Dir) health.DiskUse
	// FullIn returns the forecast of a [health.Forecaster] for a log directory.
	FullIn(dir *storage.Dir) time.Duration
	// Logins returns how the node authenticates to the others.
	Logins() []health.Login
	// Checklist returns the broker's findings of the production checklist.
	Checklist(ctx context.Context) []checklist.Finding
}

// Options say on which node a broker runs.
type Options struct {
	View       *view.View
	Services   *Services
	Authorizer *security.Authorizer
	Quotas     *quota.Meters
	Local      *localapi.Handlers
	Forwarder  *Forwarder
	Peers      *network.Peers
	Dirs       *logdirs.Set
	Lifecycle  *lifecycle.Lifecycle
	Contact    *client.Contact
	Status     Status
	Audit      audit.Recorder
	Logger     *slog.Logger
}

// A Broker handles the requests on a node's broker listeners. It starts no goroutine that outlives
// a request.
type Broker struct {
	*Services
	view       *view.View
	authorizer *security.Authorizer
	quotas     *quota.Meters
	local      *localapi.Handlers
	forwarder  *Forwarder
	peers      *network.Peers
	dirs       *logdirs.Set
	lifecycle  *lifecycle.Lifecycle
	contact    *client.Contact
	status     Status
	audit      audit.Recorder
	logger     *slog.Logger

	// The state of the handlers themselves.
	sessions    *sessionCache
	sentOffsets sync.Map     // of each *transport.Conn of a consumer, its *sentOffsets
	maxRanges   int          // of records that a Fetch response may have; each keeps a segment open
	moreRanges  atomic.Int64 // of the responses to consumers, beyond the first range of each
	reads       *storage.ReadBudget
	rackAware   bool   // see IsRackAware
	rack        string // broker.rack
	lateMarkers lateMarkers
}

// New returns the broker of a node.
func New(o Options) *Broker {
	c := o.View.Static
	return &Broker{
		Services: o.Services, view: o.View, authorizer: o.Authorizer, quotas: o.Quotas, local: o.Local, forwarder: o.Forwarder,
		peers: o.Peers, dirs: o.Dirs, lifecycle: o.Lifecycle, contact: o.Contact, status: o.Status, audit: o.Audit, logger: o.Logger,
		sessions:  newSessionCache(c.Int("max.incremental.fetch.session.cache.slots"), o.View.MemoryLimit()),
		reads:     storage.NewReadBudget(capacity.Reads.Share(o.View.MemoryLimit())),
		maxRanges: o.Dirs.Segments.Share(), rackAware: IsRackAware(c), rack: c.String("broker.rack"),
	}
}

// Forwarder returns what passes the requests of clients to the active controller.
func (b *Broker) Forwarder() *Forwarder { return b.forwarder }
