package node

import (
	"context"
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/auth/kerberos"
	"ottla/internal/controller/client"
	"ottla/internal/host/logdirs"
	"ottla/internal/metadata/initialusers"
	"ottla/internal/node/status"
	"ottla/internal/protocol"
)

// start brings the node up, one step after the other. Each step tells the supervisor how to end
// what it begins.
func (n *Node) start(ctx context.Context) error {
	for _, step := range []func(context.Context) error{
		n.loadInitial,
		n.loadCertificates,
		func(context.Context) error { return kerberos.Check(n.view.Static) },
		n.checkControllerReleases,
		n.bindListeners,
		n.openDirs,
		n.joinCluster,
		n.openMetadataLog,
		n.openAuditTrail,
		n.openEvents,
		n.startController,
		n.reportStatus,
		n.startServices,
		n.followMetadata,
		n.serve,
	} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (n *Node) loadCertificates(context.Context) error {
	if err := n.certs.Load(); err != nil {
		return err
	}
	n.tasks.start("watch the certificates", func(ctx context.Context) error {
		return n.certs.Watch(ctx, n.listeners.Server.DisconnectUntrusted)
	})
	return nil
}

func (n *Node) bindListeners(ctx context.Context) error {
	n.tasks.onStop(n.listeners.Close)
	n.tasks.start("end the sessions of deleted users and tokens", func(ctx context.Context) error {
		return n.authenticator.WatchCredentials(ctx, n.listeners.Server.DisconnectRevoked)
	})
	return n.listeners.Bind(ctx)
}

func (n *Node) openDirs(ctx context.Context) error {
	n.tasks.onStop(func() error {
		how := logdirs.Shutdown{BrokerEpoch: -1}
		if n.broker != nil {
			how.BrokerEpoch = n.broker.lifecycle.Epoch()
		}
		if n.metadata != nil {
			how.MetadataClosed = n.metadata.closed
		}
		return n.dirs.Close(how)
	})
	if err := n.dirs.Open(ctx); err != nil {
		return err
	}
	return n.bootstrap.CheckDeclaredNew()
}

// joinCluster finds out which cluster the node belongs to, and formats its new directories.
func (n *Node) joinCluster(ctx context.Context) error {
	if err := n.authenticator.AdmitInitialUsers(); err != nil {
		return err
	}
	if err := n.bootstrap.FindCluster(ctx); err != nil {
		return err
	}
	return n.bootstrap.FormatDirs()
}

// startController starts this node's controller and its listeners, if it is one.
func (n *Node) startController(context.Context) error {
	if n.controller == nil {
		return nil
	}
	if err := n.authenticator.AdmitStoredUsers(n.storedImage, n.controller.Voter().Bootstrap); err != nil {
		return err
	}
	n.controller.Start(n.listeners.Advertised(protocol.OnController))
	n.controllers.Local = n.controller.Call
	n.tasks.onStop(func() error { return within("stop the controller", n.controller.Close) })
	n.listeners.Serve(protocol.OnController, n.tasks.start)
	n.tasks.start("run the controller", n.controller.Run)
	return n.registerMetrics(n.options.Registerer, n.controller.Metrics())
}

// reportStatus lets others ask how the node is, before the steps that may take long.
func (n *Node) reportStatus(context.Context) error {
	n.contact = client.NewContact(n.controllers.Urgent(client.ForHeartbeats), n.view.Static.Duration("broker.heartbeat.interval.ms"), n.logger)
	o := status.Options{
		View: n.view, Dirs: n.dirs, Quorum: n.metadata.Quorum, Contact: n.contact, Certificates: n.certs,
		Authenticator: n.authenticator, Authorizer: n.authorizer, Controller: n.controller, Audit: n.trail, Events: n.events, Failure: n.Err,
		Initial: n.initial.health,
	}
	if n.view.Static.IsBroker() {
		n.broker = newBrokerRole(n)
		o.Lifecycle, o.Services = n.broker.lifecycle, &n.broker.Services
	} else {
		n.tasks.start("probe the active controller", n.contact.Probe)
	}
	n.status = status.NewReporter(o)
	n.tasks.start("watch the log directories", n.status.WatchDisks)
	n.tasks.start("watch the node's health", n.status.Watch)
	metrics := []prometheus.Collector{n.status.Metrics()}
	if n.authorizer.Enabled() {
		metrics = append(metrics, n.authorizer)
	}
	if err := n.registerMetrics(n.options.Registerer, metrics...); err != nil || n.options.OnOpened == nil {
		return err
	}
	return n.options.OnOpened(n)
}

// startServices recovers the logs and starts the broker's other subsystems, if the node is one.
func (n *Node) startServices(ctx context.Context) error {
	if n.broker == nil {
		return nil
	}
	return n.broker.start(ctx)
}

// followMetadata applies the metadata, registers the node, and waits until its broker is unfenced.
func (n *Node) followMetadata(ctx context.Context) error {
	n.tasks.start("follow the metadata", n.applyMetadata)
	if n.controller != nil {
		n.tasks.start("register the controller", func(ctx context.Context) error { return n.controller.Register(ctx, n.controllers) })
	}
	if n.broker == nil {
		return nil
	}
	return n.broker.register(ctx)
}

// serve lets clients in.
func (n *Node) serve(ctx context.Context) error {
	if err := n.bootstrap.EndFirstStart(); err != nil {
		return err
	}
	if n.broker != nil {
		n.broker.serve(ctx)
	}
	if err := n.addInitial(ctx); err != nil {
		return err
	}
	n.took = time.Since(n.view.Began)
	// On a first start, package bootstrap has warned.
	if !n.bootstrap.FirstStart() && n.broker != nil && initialusers.AcceptedBy(n.view.Image()) {
		n.authenticator.WarnOfMissingUsers()
	}
	for _, w := range n.view.Config().Overruled() {
		n.logger.Warn("configuration", "key", w.Key, "warning", w.Message, "origin", w.Origin.From)
	}
	n.logger.Info("ready", "nodeId", n.view.NodeID, "clusterId", n.view.ClusterID, "took", n.took.String())
	return nil
}

// registerMetrics has Prometheus collect metrics until the node closes.
func (n *Node) registerMetrics(to prometheus.Registerer, metrics ...prometheus.Collector) error {
	if to == nil {
		return nil
	}
	for _, m := range metrics {
		if err := to.Register(m); err != nil {
			return fmt.Errorf("register metrics: %w", err)
		}
		n.tasks.onStop(func() error { to.Unregister(m); return nil })
	}
	return nil
}
