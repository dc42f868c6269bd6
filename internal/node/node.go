// Package node is one process of a cluster: a broker, a controller, or both. It wires the parts,
// starts and stops them in order, and applies the metadata to them. The parts own their state, and
// none of them knows the [Node].
//
// A single node takes the same request paths as a cluster. It registers with its own controller,
// heartbeats and forwards requests; those calls just do not leave the process.
//
// Read [Start], then the steps in start.go, and the broker's subsystems in services.go.
package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/audit/trail"
	"ottla/internal/base/vfs"
	"ottla/internal/capacity"
	"ottla/internal/config"
	"ottla/internal/controller/client"
	"ottla/internal/controller/server"
	"ottla/internal/host/localapi"
	"ottla/internal/host/logdirs"
	"ottla/internal/host/logging"
	"ottla/internal/host/network"
	"ottla/internal/host/security"
	"ottla/internal/host/view"
	"ottla/internal/node/bootstrap"
	"ottla/internal/node/status"
	"ottla/internal/objstore"
	"ottla/internal/protocol"
	"ottla/internal/quota"
	"ottla/internal/schema/budget"
	"ottla/internal/storage"
	"ottla/internal/table"
	"ottla/internal/transport"
)

// Options say which node to start and on what.
type Options struct {
	Config *config.Config
	FS     vfs.FS
	Logger *slog.Logger
	// Release is ottla's version, which the node reports to the command line and the console.
	Release string
	// Registerer takes the node's metrics, and PartitionRegisterer those of each partition, which
	// are many; either may be nil.
	Registerer, PartitionRegisterer prometheus.Registerer
	// Listen and Dial are the network; nil for the machine's own.
	Listen func(ctx context.Context, network, address string) (net.Listener, error)
	Dial   transport.DialFunc
	// Store is the object store for remote storage and tables; nil for those that the settings
	// name.
	Store objstore.Store
	// Tables makes the writer of Iceberg tables; nil for the one of [table.Register], if any.
	Tables table.NewEngine
	// Preempt is for simulations, see [replica.Options]; nil otherwise.
	Preempt func()
	// Intercept, if set, returns the handler of all requests, given the node's own. It is for tests
	// that inject faults. The node has not started yet.
	Intercept func(*Node, transport.Handler) transport.Handler
	// FormatNew are the log directories that an administrator declares to be new disks. Without
	// that, an empty directory is formatted only when the node starts for the first time.
	FormatNew []string
	// OnOpened, if set, is called by Start once the node knows what it is, and before it reads its
	// logs and waits for the controllers, both of which may take long: from then on the Node
	// tells others how it is. An error fails the start.
	OnOpened func(*Node) error
}

// A Node is a running process of a cluster: a broker, a controller, or both.
type Node struct {
	options Options
	view    *view.View
	tasks   *supervisor

	schemaBudget budget.Budget

	loggers *logging.Loggers
	logger  *slog.Logger

	certs         *security.Certificates
	authenticator *security.Authenticator
	authorizer    *security.Authorizer
	consoleUsers  *security.ConsoleUsers
	trail         *trail.Trail
	events        *trail.Events
	quotas        *quota.Meters
	local         *localapi.Handlers
	peers         *network.Peers
	listeners     *network.Listeners
	dirs          *logdirs.Set
	bootstrap     *bootstrap.Bootstrap
	controller    *server.Server // nil on a node that is no controller

	// The steps of the start set the rest.
	initial     initialResources
	metadata    *metadataLog
	controllers *client.Client
	contact     *client.Contact
	status      *status.Reporter
	broker      *brokerRole   // stays nil on a node that is no broker
	isRecorded  bool          // its start has an event
	took        time.Duration // from the start to ready
}

// Start starts a node and returns when it serves: a broker is registered, caught up and unfenced by
// then, a controller follows the metadata log. If that fails, or ctx ends first, everything is
// stopped again.
func Start(ctx context.Context, o Options) (*Node, error) {
	n := newNode(o)
	ctx, cancel := context.WithTimeoutCause(ctx, o.Config.Duration("server.max.startup.time.ms"), errSlowStart)
	defer cancel()
	err := n.start(ctx)
	if err == nil {
		return n, nil
	}
	if errors.Is(context.Cause(ctx), errSlowStart) {
		err = fmt.Errorf("%w: %w", errSlowStart, err)
	}
	return nil, errors.Join(err, n.stop(err))
}

var errSlowStart = errors.New("the start takes longer than server.max.startup.time.ms allows")

// newNode wires the parts that need no file and no socket.
func newNode(o Options) *Node {
	c, v, loggers := o.Config, view.New(o.Config, o.Release), logging.New(o.Logger.Handler())
	n := &Node{options: o, view: v, loggers: loggers, logger: loggers.Named("broker")}
	n.tasks = newSupervisor(n.logger)
	n.schemaBudget = budget.New(capacity.Parsing.Limit(c, v.MemoryLimit()))

	n.certs, n.authenticator = security.NewCertificates(v, n.logger), security.NewAuthenticator(v, n.logger)
	n.authorizer = security.NewAuthorizer(v, loggers.Named(logging.Audit))
	n.consoleUsers = security.NewConsoleUsers(v, n.authenticator, n.authorizer)
	n.quotas = quota.NewMeters(
		quota.Windows{Number: c.Int("quota.window.num"), Size: c.Duration("quota.window.size.seconds")},
		quota.Windows{Number: c.Int("controller.quota.window.num"), Size: c.Duration("controller.quota.window.size.seconds")}, v.MemoryLimit(), n.logger)
	n.trail = trail.New(trail.Options{
		NodeID: v.NodeID, MaxBytes: c.Long("ottla.audit.max.bytes"), Authorize: n.authorizer.Allows, Lines: loggers.AuditTrail(), Logger: n.logger,
	})
	n.events = trail.NewEvents(trail.EventsOptions{
		NodeID: v.NodeID, MaxBytes: c.Long("ottla.events.max.bytes"), Retention: c.Duration("ottla.events.retention.ms"), Changes: n.trail,
		Lines: loggers.Named("events"), Logger: n.logger,
	})
	n.local = localapi.New(v, n.authorizer, n.certs, loggers, n.Audit())

	var handler transport.Handler = router{n}
	if o.Intercept != nil {
		handler = o.Intercept(n, handler)
	}
	connections := network.Options{View: v, Certificates: n.certs, Authenticator: n.authenticator, Listen: o.Listen, Dial: o.Dial}
	n.listeners = network.NewListeners(network.ListenerOptions{
		Options: connections, Handler: handler, Authorizer: n.authorizer, Quotas: n.quotas, Registerer: o.Registerer, Loggers: loggers,
	})
	n.peers = network.NewPeers(connections, n.listeners)
	n.tasks.onStop(func() error { n.peers.Close(); return nil })

	n.dirs = logdirs.New(logdirs.Options{View: v, FS: o.FS, Registerer: o.Registerer, Logger: loggers.Named("storage"), OnFailure: n.dirFailed})
	n.bootstrap = bootstrap.New(bootstrap.Options{
		View: v, Dirs: n.dirs, FormatNew: o.FormatNew, Controllers: n.peers.Controllers, Logger: n.logger,
		ServeControllers: func() { n.listeners.Serve(protocol.OnController, n.tasks.start) },
		OnFirstStart:     n.authenticator.WarnOfMissingUsers,
	})
	if c.IsController() {
		n.controller = server.New(server.Options{
			View: v, Authorizer: n.authorizer, Local: n.local, Quotas: n.quotas, Peers: n.peers, Loggers: loggers, Audit: n.trail, Events: n.events,
			DescribeFormation: n.bootstrap.DescribeFormation, OnFailure: n.tasks.fail,
		})
	}
	return n
}

// A router is the transport.Handler of all listeners.
type router struct{ node *Node }

// Handle passes r to the broker or to the controller, depending on the listener.
func (h router) Handle(ctx context.Context, r *transport.Request) (transport.Response, transport.Pending) {
	localapi.DropRepetitions(r.Body)
	if err := r.Reserve(localapi.ResponseMemory(h.node.view, r.Body)); err != nil {
		return transport.Close(err.Error()), nil
	}
	if r.Conn.Listener().Kind == protocol.OnController {
		return h.node.controller.Handle(ctx, r), nil
	}
	return h.node.broker.handlers.Handle(ctx, r)
}

// Done is closed when the node cannot go on; Err then says why. It is still to be closed.
func (n *Node) Done() <-chan struct{} { return n.tasks.failed }

// Err returns why the node cannot go on, or nil.
func (n *Node) Err() error { return n.tasks.failure() }

// Close stops the node: the controller moves its leaderships away, clients are disconnected, what
// was appended is made durable and the log directories are marked as cleanly shut. It returns when
// no goroutine is left, but for those that wait for a disk that does not respond: that is an error.
func (n *Node) Close() error { return n.stop(n.Err()) }

// Kill ends the node as a crash of its process would: it hands nothing over, and tells no other
// node. It calls cutOff when nothing is served any more and before any file is closed. There the
// caller makes Options.FS refuse all changes.
func (n *Node) Kill(cutOff func()) {
	n.tasks.onStop(func() error { cutOff(); return nil })
	disconnect := func() { _ = n.listeners.Server.Close() }
	_ = n.tasks.stop(disconnect, func() {}) // the errors are those of the disk that is cut off
}

// stop closes the node, because of a failure or, if that is nil, on request.
func (n *Node) stop(failure error) error {
	err := n.tasks.stop(func() { n.recordStop(failure); n.handOver() }, func() { _ = n.listeners.Server.Close() }) // Listeners.Close reports the sockets
	if errors.Is(err, context.DeadlineExceeded) {
		return errors.Join(err, n.dirs.Hanging())
	}
	return err
}

// dirFailed reacts to a log directory whose disk failed: its partitions are out of service, and the
// next heartbeat tells the controller, which elects others. A node that has no directory left, or
// lost that of the metadata, cannot go on. Neither can one whose cluster is at a metadata.version
// that knows of no log directories: the controller would leave the partitions to it.
func (n *Node) dirFailed(path string, err error) {
	n.logger.Error("a log directory is offline", "dir", path, "error", err)
	if path == n.view.Static.MetadataLogDir() {
		n.tasks.fail(fmt.Errorf("log directory %s, which holds the metadata log, failed: %w", path, err))
		return
	}
	if n.broker == nil || n.broker.Replicas == nil {
		return // the start fails, or the replicas' own
	}
	n.broker.Replicas.DirFailed(path, err)
	if !slices.ContainsFunc(n.dirs.Data(), func(d *storage.Dir) bool { return d.Err() == nil }) {
		n.tasks.fail(fmt.Errorf("no log directory is left, the last was %s: %w", path, err))
	}
	if v := n.view.Image().MetadataVersion(); v > 0 && v < protocol.DirectoriesSince {
		n.tasks.fail(fmt.Errorf("log directory %s failed, and at metadata.version %s others take over only from a broker that has stopped (see: ottla cluster upgrade): %w", path, v, err))
	}
}
