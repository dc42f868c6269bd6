package broker

import (
	"context"
	"fmt"

	"ottla/internal/metadata"
	"ottla/internal/metadata/replay"
	"ottla/internal/protocol/records"
	"ottla/internal/quorum"
	"ottla/internal/quota"
)

// An applier follows the committed metadata and puts it into effect, in this order: configurations
// change, partitions become leaders or followers, then the image is published that requests are
// answered from. So no client is told of a leader that does not know it yet. It never waits for a
// disk: package replica does that on goroutines of its own.
//
// Replicas are not touched before this broker has seen its own registration in the log: then all
// that was committed before it is applied too, and what the metadata does not mention really is not
// there.
type applier struct {
	*Node
	checkPlacements func(*metadata.Image) error // see [start.checkPlacements]
	caughtUp        bool                        // the replicas follow the metadata
}

// follow applies what the quorum yields until ctx ends. The error says why the metadata can be
// followed no further.
func (a *applier) follow(ctx context.Context) error {
	cursor := a.quorum.Cursor()
	log := replay.New(a.static, a.logger)
	defer log.Wait()
	for {
		event, err := cursor.Next(ctx)
		if err != nil {
			return err
		}
		if err := a.checkGeneration(event, log.Image()); err != nil {
			return err
		}
		delta, err := log.Apply(event)
		if err != nil {
			return err
		}
		if e, ok := event.(quorum.LeaderChange); ok && e.ID >= 0 && a.lifecycle != nil {
			a.lifecycle.kick() // the new controller learns that this broker lives
		}
		if delta != nil {
			if err := a.apply(delta, log.Image()); err != nil {
				return err
			}
		}
		if e, ok := event.(quorum.LeaderChange); ok && e.ID >= 0 && a.guard != nil {
			a.guard.loaded.Store(true) // everything that earlier leaders committed came before
		}
		if a.voter == nil { // else the controller writes them
			log.SnapshotIfDue(a.quorum.SaveSnapshot, false)
		}
	}
}

// apply puts one delta into effect. An error says why this node must not go on.
func (a *applier) apply(delta *metadata.Delta, img *metadata.Image) error {
	a.applyConfigs(delta, img)
	a.applyClientMetrics(delta, img)
	if delta.QuotasChanged() {
		a.quotas.SetRules(quota.NewRules(img.ClientQuotas()))
	}
	switch {
	case a.replicas == nil:
	case a.caughtUp:
		a.host(delta, img)
	case a.isRegistered(img):
		if err := a.checkPlacements(img); err != nil {
			return err
		}
		a.caughtUp = true
		a.host(whole(img), img)
		a.goes("set stray partitions aside", a.replicas.SetStraysAside)
	}
	a.images.publish(img)
	a.lifecycle.applied(beginsStop(delta))
	return nil
}

// beginsStop reports whether a broker has begun its controlled shutdown.
func beginsStop(delta *metadata.Delta) bool {
	for c := range delta.Brokers() {
		if c.New != nil && c.New.InControlledShutdown && !c.New.Fenced {
			return true
		}
	}
	return false
}

// host has replicas, and then what is coordinated on them, follow the metadata.
func (n *Node) host(delta *metadata.Delta, img *metadata.Image) {
	n.noteDeletedTopics(delta)
	n.noteAdded(delta)
	n.replicas.Apply(delta)
	n.transactions.Apply(delta, img)
	n.shares.Apply(delta, img)
	n.groups.Apply(delta, img)
	n.endRecoveries(delta)
	n.configureQueues(delta, img)
	n.placements.add(n.misplaced(delta)...)
}

// isRegistered reports whether the image holds the registration of this very process.
func (n *Node) isRegistered(img *metadata.Image) bool {
	br := img.Broker(n.nodeID)
	return br != nil && br.Incarnation == n.incarnation
}

// whole is the delta that leads from nothing to an image.
func whole(img *metadata.Image) *metadata.Delta {
	d := metadata.NewDelta(metadata.Empty)
	img.Snapshot(func(m records.Message) {
		if err := d.Replay(m); err != nil {
			panic(fmt.Sprintf("broker: an image's own records do not make an image: %v", err))
		}
	})
	d.Apply(img.Offset, img.Epoch)
	return d
}

// applyConfigs recomputes this node's configuration if a dynamic setting of it, or of all brokers,
// changed.
func (n *Node) applyConfigs(delta *metadata.Delta, img *metadata.Image) {
	own := metadata.BrokerResource(n.nodeID)
	for change := range delta.Configs() {
		if change.Key == own || change.Key == metadata.ClusterDefaults {
			n.reconfigure(img.Config(own), img.Config(metadata.ClusterDefaults))
			return
		}
	}
}

// reconfigure lays dynamic settings over the static configuration and tells those who keep a value
// of it.
func (n *Node) reconfigure(own, defaults map[string]string) {
	c := n.static.WithDynamic(own, defaults)
	n.effective.Store(c)
	n.server.SetLimits(connectionLimits(c, n.lookUpOverride))
	n.setCertificates()
	if n.replicas != nil {
		n.replicas.SetLagTimeMax(c.Duration("replica.lag.time.max.ms"))
		n.replicas.SetFetchers(c.Int("num.replica.fetchers"))
		n.replicas.Reconfigure()
		n.transactions.Configure(c)
		n.shares.Configure(c)
		n.groups.Configure(c)
		n.lifecycle.kick() // the controller learns which log directories are cordoned
	}
}
