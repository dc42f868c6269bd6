// Package broker is one node: it alone knows all other packages, starts and stops them in order,
// applies the metadata, and turns requests into calls on the packages below. What those find out it
// turns into error codes, in errors.go and nowhere else. It holds no partition's state and no
// metadata of its own.
//
// Read [Start], then start.go, apis.go, and the file of an API: each has the name of its API.
package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	kafka "github.com/twmb/franz-go/pkg/sasl"

	"ottla/internal/auth"
	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/config"
	"ottla/internal/controller"
	"ottla/internal/controller/balancer"
	"ottla/internal/coordinator"
	"ottla/internal/metadata"
	"ottla/internal/objstore"
	"ottla/internal/observe/clientmetrics"
	"ottla/internal/queue"
	"ottla/internal/quorum"
	"ottla/internal/quota"
	"ottla/internal/replica"
	"ottla/internal/storage"
	"ottla/internal/storage/segment"
	"ottla/internal/tiered"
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
	// Store is the object store for remote storage; nil for the one that ottla.remote.url names.
	Store objstore.Store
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
	nodeID      int32
	clusterID   string
	incarnation uuid.UUID
	release     string
	static      *config.Config // of file, environment and command line
	effective   atomic.Pointer[config.Config]
	fs          vfs.FS
	segments    *segment.Cache
	dial        transport.DialFunc
	loggers     *loggers
	logger      *slog.Logger // of this package
	registerer  prometheus.Registerer
	details     prometheus.Registerer // for the metrics of each partition
	authorizer  auth.Authorizer
	guard       *guard // behind authorizer; nil without ACLs
	quotas      *quota.Meters
	telemetry   *clientmetrics.Receiver
	visitors    *visitors
	began       time.Time
	took        time.Duration // from began to ready
	formatted   bool          // this start formatted a log directory
	founded     bool          // this start made the cluster; unknown, and so false, if it has several controllers
	dirs        []*storage.Dir
	listeners   []listener
	server      *transport.Server
	certs       certificates
	newSettings chan struct{}    // of the certificates; see setCertificates
	nodes       *transport.Nodes // connections to other brokers
	quorumNodes *transport.Nodes // connections to controllers
	watchNodes  *transport.Nodes // connections that do not log in; see watchedAddress
	quorum      quorum.Quorum
	quorumEnded chan struct{} // closed when the quorum has written its last; nil if it was never opened
	controllers *controllers
	images      *images
	lifecycle   *lifecycle
	wellness    wellness

	// What only a controller needs.
	founder    atomic.Pointer[founder]
	decides    atomic.Bool // it answers, not only about the formation of the cluster
	voter      *quorum.Voter
	controller *controller.Controller
	balancer   *balancer.Balancer
	raft       *raftLinks   // to other controllers
	refused    atomic.Int32 // one more than the id of the last node that may not lead the controllers
	heartbeats sync.Map     // broker id → context.Context of the connection, see isConnected

	// What only a broker needs.
	replicas      *replica.Set
	recovered     bool // the logs of the replicas were opened
	groups        *coordinator.Groups
	shares        *coordinator.Shares       // also the share-partitions that others coordinate
	transactions  *coordinator.Transactions // also those that others coordinate
	lateMarkers   lateMarkers
	uncreatable   sync.Map                                     // internal topic → why it could not be created, as was logged last
	wanted        atomic.Int32                                 // how many brokers, as the active controller said last
	added         chan struct{}                                // holds one if a partition has begun to move here
	speeds        atomic.Pointer[map[*replica.Partition]speed] // of the partitions led here; nil in the first seconds
	producerIDs   *producerIDs
	confirmer     *storage.Confirmer // of all deletions, on the disks and in the object store
	changes       *outbox[partitionChange]
	placements    *outbox[placement]
	sessions      *sessionCache
	queues        *queue.Set
	tier          *tiered.Tier // nil without remote storage
	deletedTopics sync.Map     // ids of those that this node has seen being deleted, if it has remote storage
	maxRanges     int          // of records that an answer to a Fetch may have; each keeps a segment open
	moreRanges    atomic.Int64 // of the answers to consumers, beyond the first range of each
	rackAware     bool         // see isRackAware

	running context.Context // ends when the node stops
	cancel  context.CancelFunc
	wait    sync.WaitGroup // for the goroutines that end with running
	undo    []func() error // what Close does, last first

	end struct {
		sync.Once
		done chan struct{}
		err  error
	}
	closing sync.Once
	closed  error
}

// Start starts a node and returns when it serves: a broker is registered, caught up and unfenced by
// then, a controller follows the metadata log. If that fails, or ctx ends first, everything is
// stopped again.
func Start(ctx context.Context, o Options) (*Node, error) {
	n := newNode(o)
	ctx, cancel := context.WithTimeoutCause(ctx, o.Config.Duration("server.max.startup.time.ms"), errSlowStart)
	defer cancel()
	if o.Listen == nil {
		o.Listen = new(net.ListenConfig).Listen
	}
	err := (&start{Node: n, listen: o.Listen, store: o.Store, onOpened: o.OnOpened, formatNew: o.FormatNew}).run(ctx)
	if err == nil {
		return n, nil
	}
	if context.Cause(ctx) == errSlowStart {
		err = fmt.Errorf("%w: %w", errSlowStart, err)
	}
	return nil, errors.Join(err, n.Close())
}

var errSlowStart = errors.New("the start takes longer than server.max.startup.time.ms allows")

func newNode(o Options) *Node {
	c := o.Config
	n := &Node{
		nodeID: c.NodeID(), incarnation: uuid.Random(), static: c, fs: o.FS, loggers: newLoggers(o.Logger.Handler()), registerer: o.Registerer, details: o.PartitionRegisterer,
		authorizer: auth.AllowAll, visitors: newVisitors(), began: time.Now(), release: o.Release,
		quotas: quota.NewMeters(quota.Windows{Number: c.Int("quota.window.num"), Size: c.Duration("quota.window.size.seconds")},
			quota.Windows{Number: c.Int("controller.quota.window.num"), Size: c.Duration("controller.quota.window.size.seconds")}),
		telemetry: clientmetrics.NewReceiver(clientmetrics.Limits{PushBytes: c.Int("telemetry.max.bytes"), Series: c.Int("ottla.metrics.max.series")}),
		images:    newImages(),
		added:     make(chan struct{}, 1),
		sessions:  newSessionCache(c.Int("max.incremental.fetch.session.cache.slots"), memoryLimit(c.Bytes("ottla.memory.limit"))),
		rackAware: isRackAware(c),
	}
	n.changes, n.placements = newOutbox(n.sendChanges), newOutbox(n.sendPlacements)
	n.running, n.cancel = context.WithCancel(context.Background())
	n.logger = n.loggers.named("broker")
	if n.guard = newGuard(c, n.image, n.loggers.named(auditLogger)); n.guard != nil {
		n.authorizer = n.guard.authorize
	}
	if n.dial = o.Dial; n.dial == nil {
		n.dial = (&net.Dialer{Timeout: c.Duration("socket.connection.setup.timeout.ms")}).DialContext
	}
	n.certs, n.newSettings = certificates{}, make(chan struct{}, 1)
	connect := func(listener string, login func() (kafka.Mechanism, error)) *transport.Nodes {
		nodes := transport.NewNodes(transport.ClientOptions{Dial: n.dialTo(listener), Login: login, ClientID: fmt.Sprintf("ottla-%d", n.nodeID)})
		n.undo = append(n.undo, func() error { nodes.Close(); return nil })
		return nodes
	}
	toBrokers, toControllers := c.InterBrokerListenerName(), c.ControllerListener()
	n.nodes = connect(toBrokers, n.loginAt(toBrokers, "sasl.mechanism.inter.broker.protocol"))
	n.quorumNodes = connect(toControllers, n.loginAt(toControllers, "sasl.mechanism.controller.protocol"))
	n.watchNodes = connect(toControllers, nil)
	n.effective.Store(c)
	n.end.done = make(chan struct{})
	n.server = n.newServer()
	return n
}

// config returns the configuration as it is now, dynamic settings included.
func (n *Node) config() *config.Config { return n.effective.Load() }

// image returns the metadata as it is now.
func (n *Node) image() *metadata.Image { return n.images.newest.Load() }

// goes runs f until the node stops; an error that f ends with before that ends the node.
func (n *Node) goes(what string, f func(ctx context.Context) error) {
	n.wait.Go(func() {
		if err := f(n.running); err != nil && n.running.Err() == nil {
			n.fail(fmt.Errorf("%s: %w", what, err))
		}
	})
}

// fail ends the node: it cannot do its work any more.
func (n *Node) fail(err error) {
	n.end.Do(func() {
		n.logger.Error("this node cannot go on", "error", err)
		n.end.err = err
		close(n.end.done)
	})
}

// Done is closed when the node cannot go on; Err then says why. It is still to be closed.
func (n *Node) Done() <-chan struct{} { return n.end.done }

// Err returns why the node cannot go on, or nil.
func (n *Node) Err() error {
	select {
	case <-n.end.done:
		return n.end.err
	default:
		return nil
	}
}

// Close stops the node: the controller moves its leaderships away, clients are disconnected, what
// was appended is made durable and the log directories are marked as cleanly shut. It returns when
// no goroutine is left, but for those that wait for a disk that does not answer: that is an error.
func (n *Node) Close() error {
	n.closing.Do(func() { n.closed = n.stop() })
	return n.closed
}

func (n *Node) stop() error {
	n.handOver()
	n.cancel()
	errs := []error{
		within("end the connections", func() { n.server.Close() }),
		within("stop following the metadata", n.wait.Wait), // or it would be applied to replicas that are closed
	}
	for i := len(n.undo) - 1; i >= 0; i-- {
		errs = append(errs, n.undo[i]())
	}
	return errors.Join(errs...)
}

const (
	// closeWait bounds how long it waits for each part of the node to end, and dirCloseWait for a
	// log directory to have everything written out: a disk that hangs must not keep a node from
	// ending.
	closeWait    = 10 * time.Second
	dirCloseWait = 2 * time.Minute
)

var errHangs = errors.New("a disk does not answer")

// within runs f, for closeWait at most. Nothing but a disk keeps f longer, and then it ends when
// the disk answers, or with the process.
func within(doing string, f func()) error {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	timer := time.NewTimer(closeWait)
	defer timer.Stop()
	select {
	case <-done:
		return nil
	case <-timer.C:
		return fmt.Errorf("%s within %v: %w", doing, closeWait, errHangs)
	}
}
