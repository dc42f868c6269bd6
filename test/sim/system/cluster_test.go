//go:build slow

package system

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/vfs"
	"ottla/test/testenv/disguise"
)

// clientHost is where all clients are in the network.
const clientHost = "client"

// firstCluster is the name of the cluster whose line in a plan has none.
const firstCluster = "A"

const (
	clusterIDKey = "ottla.cluster.id"
	autoJoinKey  = "controller.quorum.auto.join.enable"
)

// The settings that the oracle relies on, unless a plan overrides them.
const (
	segmentBytes    = 2000
	tombstonesStay  = 2 * time.Second // delete.retention.ms
	reservedBytes   = 200_000         // ottla.disk.reserve.bytes
	localRoundTrip  = 400 * time.Microsecond
	shareLockPeriod = 4 * time.Second
)

// nodeSettings shorten Kafka's minutes and days to seconds, so that retention, compaction, tiering
// and failover all happen many times in a run.
var nodeSettings = args(strings.Fields(fmt.Sprintf(`
	ottla.cluster.id=AAAAAAAAAAAAAAAAAAAAAQ ottla.console.listener= ottla.disk.reserve.bytes=%d
	controller.listener.names=CONTROLLER
	listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
	broker.heartbeat.interval.ms=1000 broker.session.timeout.ms=3000 replica.lag.time.max.ms=4000
	metadata.max.idle.interval.ms=5000 auto.create.topics.enable=false
	log.retention.ms=-1 log.retention.check.interval.ms=1000 log.segment.delete.delay.ms=1000
	log.cleaner.backoff.ms=1000 log.cleaner.min.cleanable.ratio=0.01 log.cleaner.delete.retention.ms=%d
	log.flush.offset.checkpoint.interval.ms=3000 log.flush.start.offset.checkpoint.interval.ms=3000
	remote.log.manager.task.interval.ms=1000 ottla.remote.delete.delay.ms=4000 rlmm.config.remote.log.metadata.topic.num.partitions=1
	offsets.topic.num.partitions=1 transaction.state.log.num.partitions=1
	transaction.abort.timed.out.transaction.cleanup.interval.ms=2000
	share.coordinator.state.topic.num.partitions=1 share.coordinator.snapshot.update.records.per.snapshot=20
	group.share.min.record.lock.duration.ms=1000 group.share.record.lock.duration.ms=%d
	group.share.min.heartbeat.interval.ms=1000 group.share.heartbeat.interval.ms=1000
	group.initial.rebalance.delay.ms=200 group.min.session.timeout.ms=1000 group.consumer.min.session.timeout.ms=1000
	group.consumer.session.timeout.ms=%d group.consumer.min.heartbeat.interval.ms=400 group.consumer.heartbeat.interval.ms=400`,
	reservedBytes, tombstonesStay.Milliseconds(), shareLockPeriod.Milliseconds(), memberSession.Milliseconds()))).settings()

// A layout says which nodes a cluster has. The brokers have the ids from 1 on. The controllers are
// the first brokers if the roles are combined, and follow the brokers otherwise.
type layout struct {
	brokers, controllers int
	combined             bool
	disks                int // log directories of each broker
}

func (l layout) nodes() int { return max(l.brokers, l.firstVoter()-1+l.controllers) }

func (l layout) firstVoter() int {
	if l.combined {
		return 1
	}
	return l.brokers + 1
}

// An observer is told what happens in a cluster.
type observer interface {
	logf(format string, a ...any)
	fail(kind, format string, a ...any)
	// warned passes on a warning or an error in the log of a node.
	warned(line string)
	// sawSegment passes on the file of a committed segment on the disk of a node.
	sawSegment(node int32, disk *vfs.Mem, name string, deleted bool)
}

// A cluster is the machines of a run, their network and their object store.
type cluster struct {
	layout
	name     string
	unset    bool              // see newCluster
	minISR   int               // of all topics, the internal ones included
	settings map[string]string // of all nodes
	fsync    time.Duration     // that a sound disk takes
	rtt      time.Duration     // between two nodes without a fault
	dns      time.Duration     // for which a name is stale after a restart; 0 if addresses never change
	net      *network
	store    *sharedStore
	logins   bool       // brokers authenticate to each other
	members  bool       // brokers have a listener for the members of an identity provider's groups
	registry bool       // brokers serve the schema registry
	posts    bool       // brokers take records by HTTP
	metrics  bool       // nodes register their metrics
	machines []*machine // by id, from 1 on
	observer
	running sync.WaitGroup // the goroutines of the machines
	// storageFailed is set once a disk has been full or has failed, or the object store has.
	storageFailed atomic.Bool
	sources       string // how the cluster's mirror sees its source: see disguiseSource
	sourceEdit    atomic.Pointer[disguise.Edit]
	removedVotes  sync.Map // its keys are the directory ids that removeVoter was called for
	hangs         sync.Map // its keys are of type *hang, and change only in machine.update
}

// newCluster returns the machines that a cluster line of a plan describes, not yet switched on:
//
//	name    one capital letter, for each cluster but the first
//	brokers, controllers, combined, disks   see layout
//	rtt     the round trip between any two nodes
//	fsync   how long each takes
//	link    the round trip to the clusters of earlier lines
//	stray   some requests arrive late, twice or out of order; for all clusters, in the first line
//	dns     a restarted node has a new address, and its name leads to the old one for so long
//	defaults   failures are detected with the default settings
//	unset   nodes set no key of replication; min.insync.replicas is only what the oracle assumes
//	logins  brokers authenticate to each other, on a listener of their own; so may the guest
//	members    brokers read the groups of OAUTHBEARER's tokens, on a listener of its own
//	registry   brokers serve the schema registry
//	metrics    nodes register their metrics, so that measure can count them
//	sources    "old" or "edited", see disguiseSource
func newCluster(spec args, net *network, store *sharedStore, o observer) *cluster {
	c := &cluster{
		layout: layout{spec.int("brokers"), spec.int("controllers"), spec.bool("combined"), max(spec.int("disks"), 1)},
		minISR: max(spec.int("min.insync.replicas"), 1), settings: maps.Clone(nodeSettings),
		fsync: spec.duration("fsync"), rtt: cmp.Or(spec.duration("rtt"), localRoundTrip), store: store, logins: spec.bool("logins"), observer: o,
	}
	c.name, c.net, c.registry = cmp.Or(spec.text("name"), firstCluster), net, spec.bool("registry")
	c.metrics, c.sources, c.dns = spec.bool("metrics"), spec.text("sources"), spec.duration("dns")
	if c.members = spec.bool("members"); c.members {
		maps.Copy(c.settings, memberSettings)
	}
	c.settings[clusterIDKey] = c.name + c.settings[clusterIDKey][1:]
	if spec.bool("defaults") {
		for _, key := range []string{"broker.heartbeat.interval.ms", "broker.session.timeout.ms", "replica.lag.time.max.ms", "metadata.max.idle.interval.ms"} {
			delete(c.settings, key)
		}
	}
	maps.Copy(c.settings, spec.settings())
	c.unset = spec.bool("unset")
	c.setReplication()
	rng, remote := spec.rand(), net.hosts
	for id := 1; id <= c.nodes(); id++ {
		m := newMachine(c, int32(id))
		c.net.addDelay(clientHost, m.host, localRoundTrip/2)
		c.net.addDelay(m.host, m.host, localRoundTrip/2)
		for _, other := range c.machines {
			jitter := time.Duration(rng.IntN(800)) * time.Microsecond
			c.net.addDelay(m.host, other.host, c.rtt/2+jitter)
		}
		for _, host := range remote {
			c.net.addDelay(m.host, host, cmp.Or(spec.duration("link"), localRoundTrip)/2)
		}
		c.machines, net.hosts = append(c.machines, m), append(net.hosts, m.host)
	}
	return c
}

// start switches the machines on.
func (c *cluster) start() {
	for _, m := range c.machines {
		c.running.Go(m.supervise)
	}
}

// hostPrefix returns what the names of the cluster's hosts, and of no others, begin with.
func (c *cluster) hostPrefix() string {
	return when(c.name != firstCluster, strings.ToLower(c.name)+"-") + "node"
}

// close kills all processes, and waits for their goroutines.
func (c *cluster) close() {
	for _, m := range c.machines {
		m.switchOff()
	}
	c.running.Wait()
}

// machine returns the machine of a node. It panics if a script names one that does not exist.
func (c *cluster) machine(id int32) *machine {
	if id < 1 || int(id) > len(c.machines) {
		panic(fmt.Sprintf("the cluster has no node %d", id))
	}
	return c.machines[id-1]
}

func (c *cluster) voters() []*machine { return c.machines[c.firstVoter()-1:][:c.controllers] }

// properties returns the server.properties of a node.
func (c *cluster) properties(m *machine) map[string]string {
	var voters, roles, listeners []string
	for _, v := range c.voters() {
		voters = append(voters, fmt.Sprintf("%d@%s:9093", v.id, v.host))
	}
	if m.isBroker() {
		roles, listeners = append(roles, "broker"), append(listeners, "PLAINTEXT://"+m.host+":9092")
	}
	if m.isVoter() {
		roles, listeners = append(roles, "controller"), append(listeners, "CONTROLLER://"+m.host+":9093")
	}
	p := maps.Clone(c.settings)
	if c.logins && m.isBroker() {
		listeners = append(listeners, "BROKERS://"+m.host+":9094")
		p["listener.security.protocol.map"] += ",BROKERS:SASL_PLAINTEXT"
		p["inter.broker.listener.name"], p["sasl.enabled.mechanisms"], p["sasl.mechanism.inter.broker.protocol"] = "BROKERS", "PLAIN", "PLAIN"
		p["listener.name.brokers.plain.sasl.jaas.config"] = `org.apache.kafka.common.security.plain.PlainLoginModule required username="node" password="secret" user_node="secret" user_guest="secret";`
	}
	if c.members && m.isBroker() {
		listeners = append(listeners, "MEMBERS://"+m.host+memberPort)
		p["listener.security.protocol.map"] += ",MEMBERS:SASL_PLAINTEXT"
	}
	if c.registry && m.isBroker() {
		p["ottla.schema.registry.listener"] = m.host + registryPort
	}
	if c.posts && m.isBroker() {
		p["ottla.http.produce.listener"] = m.host + postPort
	}
	p["node.id"], p["controller.quorum.voters"] = fmt.Sprint(m.id), strings.Join(voters, ",")
	p["process.roles"], p["listeners"] = strings.Join(roles, ","), strings.Join(listeners, ",")
	dirs := m.logDirs()
	if m.reversedDirs {
		p["metadata.log.dir"] = dirs[0]
		slices.Reverse(dirs)
	}
	p["log.dirs"] = strings.Join(dirs, ",")
	p["super.users"] = "User:ANONYMOUS;User:node"                  // also without an authorizer, only these can back up credentials
	p["ottla.security.accepted.risks"] = "no-acls,unsigned-tokens" // the second is for members
	return p
}
