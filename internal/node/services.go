package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/broker/hosting"
	"ottla/internal/broker/lag"
	"ottla/internal/broker/remote"
	"ottla/internal/broker/report"
	"ottla/internal/broker/topicconfig"
	"ottla/internal/capacity"
	"ottla/internal/config"
	"ottla/internal/coordinator"
	"ottla/internal/coordinator/runner"
	"ottla/internal/metadata"
	"ottla/internal/mirror"
	"ottla/internal/observe/clientmetrics"
	"ottla/internal/observe/rebalance"
	"ottla/internal/observe/usage"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
	"ottla/internal/queue"
	"ottla/internal/replica"
	"ottla/internal/transport"
)

// A service is how the node drives one subsystem of a broker. Any field may be empty.
type service struct {
	// name begins the error of a task.
	name string
	// apply gets each change of the metadata, and configure each new configuration, before clients
	// see it. The first delta has all the metadata. Neither may wait.
	apply     func(*metadata.Delta, *metadata.Image)
	configure func(*config.Config)
	// run is a task that starts when the broker registers, and serve one that starts when it is in
	// service. Both end with their context; an error before that ends the node.
	run, serve func(context.Context) error
	// close is called after all tasks have ended, also if the service's start has failed.
	close func() error
	// metrics are collected on every scrape, details with those of the partitions.
	metrics, details []prometheus.Collector
}

// services are the subsystems of a broker. They start, and get each change, in this order. They
// stop in the reverse. A service may use those before it.
var services = []func(*brokerRole, context.Context) (service, error){
	(*brokerRole).startTieredStorage,
	(*brokerRole).startLoadReports,
	(*brokerRole).startReplicas,
	(*brokerRole).startTransactions,
	(*brokerRole).startShareCoordinator,
	(*brokerRole).startGroups,
	(*brokerRole).startQueues,
	(*brokerRole).startISRChanges,
	(*brokerRole).startPlacements,
	(*brokerRole).startLeaderRecovery,
	(*brokerRole).startSymptoms,
	(*brokerRole).startClientMetrics,
	(*brokerRole).startUsage,
	(*brokerRole).startCharts,
	(*brokerRole).startLagCharts,
	(*brokerRole).startSchemaRegistry,
	(*brokerRole).startIngest,
	(*brokerRole).startMirrors,
	(*brokerRole).startTables,
	(*brokerRole).startHolds,
	(*brokerRole).startStatus,
}

// bounded returns a service's close that waits for stop no longer than closeWait.
func bounded(what string, stop func()) func() error {
	return func() error { return within("stop "+what, stop) }
}

func (b *brokerRole) startTieredStorage(context.Context) (s service, err error) {
	n := b.node
	if !n.view.Static.Bool("remote.log.storage.system.enable") {
		return s, nil
	}
	b.Remote, err = remote.Open(remote.Options{
		View: n.view, Dirs: n.dirs, Peers: n.peers, Topics: b.Topics, Endpoints: n.listeners.Advertised(protocol.OnBroker),
		Replicas: func() *replica.Set { return b.Replicas }, Store: n.options.Store, Logger: n.loggers.Named("tiered"),
	})
	if err != nil {
		return s, err
	}
	return service{
		name:  "tiered storage",
		apply: func(delta *metadata.Delta, _ *metadata.Image) { b.Remote.Apply(delta) },
		serve: b.Remote.Tier.Run,
		close: func() error {
			return errors.Join(within("stop reading remote storage", b.Remote.CloseReader), within("stop reading "+records.RemoteTopic, b.Remote.CloseMetadata))
		},
		metrics: []prometheus.Collector{b.Remote.Tier},
	}, nil
}

func (b *brokerRole) startLoadReports(context.Context) (service, error) {
	return service{
		name:  "report the load",
		apply: func(delta *metadata.Delta, _ *metadata.Image) { b.Load.NoteAdded(delta) },
		run:   func(ctx context.Context) error { return b.Load.Run(ctx, b.Replicas) },
	}, nil
}

// startReplicas opens the partitions in the log directories, and recovers their logs.
func (b *brokerRole) startReplicas(ctx context.Context) (service, error) {
	n := b.node
	b.Replicas = replica.NewSet(b.replicaOptions()) // at once: a directory may fail while others are still being read
	s := service{
		apply: func(delta *metadata.Delta, _ *metadata.Image) { b.Replicas.Apply(delta) },
		configure: func(c *config.Config) {
			b.Replicas.SetLagTimeMax(c.Duration("replica.lag.time.max.ms"))
			b.Replicas.SetFetchers(c.Int("num.replica.fetchers"))
		},
		close: func() error {
			ctx, cancel := context.WithTimeout(context.Background(), closeWait)
			defer cancel()
			return b.Replicas.Close(ctx)
		},
	}
	n.dirs.StoredConfig = topicconfig.Stored(n.view.Static, n.storedImage())
	if err := b.Replicas.Load(ctx); err != nil {
		return s, fmt.Errorf("open the partitions in %v: %w", n.view.Static.LogDirs(), err)
	}
	n.dirs.StoredConfig = nil
	return s, nil
}

func (b *brokerRole) cluster() hosting.Cluster {
	return hosting.Cluster{View: b.node.view, Peers: b.node.peers, MayBeStale: b.node.contact.MayBeReplaced}
}

func (b *brokerRole) coordinatorOptions() coordinator.Options {
	n := b.node
	return coordinator.Options{
		NodeID: n.view.NodeID, Config: n.view.Static, Authorize: n.authorizer.Allows, Trackers: n.view.Trackers, Logger: n.loggers.Named("coordinator"),
		LogUnconfirmed: func(client *auth.Session, err error) {
			n.listeners.Server.Note(transport.UnconfirmedCoordinator, client, "error", err)
		},
		LogRefusal: func(r runner.Refusal) {
			client := &auth.Session{ClientID: r.ClientID, Host: strings.TrimPrefix(r.ClientHost, "/")}
			n.listeners.Server.Note(transport.MemoryLimit, client, "id", r.ID, "error", r.Err)
		},
		Log: func(topicID uuid.UUID, partition int32) (runner.Log, error) {
			return hosting.InternalLog(b.cluster(), b.Replicas, topicID, partition)
		},
	}
}

func (b *brokerRole) startTransactions(context.Context) (service, error) {
	t := coordinator.NewTransactions(coordinator.TransactionOptions{
		Options: b.coordinatorOptions(), NewProducerID: b.ProducerIDs.Next, Call: b.handlers.CallForTransactions,
	})
	b.Transactions = t
	return service{apply: t.Apply, configure: t.Configure, close: bounded("the transactions", t.Close)}, nil
}

func (b *brokerRole) startShareCoordinator(context.Context) (service, error) {
	s := coordinator.NewShares(coordinator.ShareOptions{
		Options: b.coordinatorOptions(),
		CreateTopic: func(ctx context.Context) error {
			_, err := b.Topics.InternalTopic(ctx, records.ShareTopic)
			return err
		},
		Call: func(ctx context.Context, broker int32, req kmsg.Request) (kmsg.Response, error) {
			return b.node.peers.CallBroker(ctx, broker, "share state", req)
		},
	})
	b.Shares = s
	return service{apply: s.Apply, configure: s.Configure, close: bounded("the share coordinator", s.Close)}, nil
}

func (b *brokerRole) startGroups(context.Context) (service, error) {
	o := b.coordinatorOptions()
	b.Lags = lag.NewMeter(b.node.view, b.Replicas, b.node.peers)
	o.CreateTopics, o.MeasureLogs = b.Topics.Create, b.Lags.Ranges
	b.Rebalances = new(rebalance.Watch)
	o.Rebalanced = func(r *rebalance.Rebalance) {
		b.Rebalances.Note(r) // first, since it may know a cause better
		b.node.Events().Record(r.Event())
	}
	o.Hold = b.holds.Lower
	g := coordinator.NewGroups(o, b.Transactions, b.Shares)
	b.Groups = g
	return service{apply: g.Apply, configure: g.Configure, close: bounded("the groups", g.Close)}, nil
}

// startQueues starts what serves share groups from the partitions led here.
func (b *brokerRole) startQueues(context.Context) (service, error) {
	n := b.node
	deadLetters := &hosting.DeadLetters{View: n.view, Replicas: b.Replicas, Topics: b.Topics, Peers: n.peers}
	b.Queues = queue.NewSet(queue.Options{
		Log: func(tp topicpartition.ByID) (queue.Log, error) {
			return hosting.QueueLog(n.view.Image(), b.Replicas, tp)
		},
		Ask: b.Shares.Ask, DeadLetterTopic: deadLetters.Topic, Settings: b.queueSettings(metadata.Empty),
		MaxSessions: n.view.Static.Int("group.share.max.share.sessions"), Memory: capacity.Queues.Share(n.view.MemoryLimit()),
		Barrier: n.dirs.Confirmer.Barrier, Missed: b.holds.Missed, Logger: n.loggers.Named("coordinator"),
	})
	return service{apply: b.configureQueues, close: bounded("the queues", b.Queues.Close), metrics: []prometheus.Collector{b.Queues}}, nil
}

func (b *brokerRole) startISRChanges(context.Context) (service, error) {
	return service{
		name:  "send partition changes",
		apply: func(delta *metadata.Delta, _ *metadata.Image) { b.isr.EndRecoveries(delta, b.Replicas) },
		run:   b.isr.Run,
	}, nil
}

func (b *brokerRole) startPlacements(context.Context) (service, error) {
	return service{
		name:  "report the log directories of replicas",
		apply: func(delta *metadata.Delta, _ *metadata.Image) { b.placed.Apply(delta, b.Replicas) },
		run:   b.placed.Run,
	}, nil
}

func (b *brokerRole) startLeaderRecovery(context.Context) (service, error) {
	return service{
		name: "report the ends of logs",
		run:  func(ctx context.Context) error { return report.LogEnds(ctx, b.reportOptions(), b.Replicas) },
	}, nil
}

func (b *brokerRole) startSymptoms(context.Context) (service, error) {
	return service{name: "check for symptoms", serve: func(ctx context.Context) error { return b.Symptoms.Run(ctx, b.Replicas) }}, nil
}

func (b *brokerRole) startClientMetrics(context.Context) (service, error) {
	c := b.node.view.Static
	b.Telemetry = clientmetrics.NewReceiver(clientmetrics.Limits{PushBytes: c.Int("telemetry.max.bytes"), Series: c.Int("ottla.metrics.max.series")})
	return service{apply: b.configureClientMetrics, metrics: []prometheus.Collector{b.Telemetry}}, nil
}

func (b *brokerRole) startUsage(context.Context) (service, error) {
	b.Usage = usage.NewRecorder()
	return service{name: "account for the load", run: b.Usage.Run}, nil
}

func (b *brokerRole) startMirrors(context.Context) (service, error) {
	n := b.node
	b.Mirrors = mirror.New(mirror.Options{
		View: n.view, Replicas: b.Replicas, Dial: n.peers.DialForeign, Groups: b.handlers.CallGroups, Logger: n.loggers.Named("mirror"),
		Barrier: func(ctx context.Context) error {
			if silence := n.contact.Unheard(); silence > 0 {
				return fmt.Errorf("the active controller has not responded for %v", silence.Round(time.Second))
			}
			return n.dirs.Confirmer.Barrier(ctx)
		},
		Controller: func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
			return n.controllers.Attempt(ctx, "mirrors", req)
		},
		Broker: func(ctx context.Context, id int32, req kmsg.Request) (kmsg.Response, error) {
			return n.peers.CallBroker(ctx, id, "mirrors", req)
		},
		GroupTopic: func(ctx context.Context) (*metadata.Topic, error) {
			return b.Topics.InternalTopic(ctx, records.GroupTopic)
		},
	})
	return service{apply: b.Mirrors.Apply, close: bounded("the mirrors", b.Mirrors.Close)}, nil
}

func (b *brokerRole) startStatus(context.Context) (service, error) {
	summaries, partitions := b.node.status.BrokerMetrics()
	return service{name: "watch the groups", serve: b.node.status.WatchGroups, metrics: summaries, details: partitions}, nil
}
