package node

import (
	"context"

	"ottla/internal/metadata"
	"ottla/internal/metadata/replay"
	"ottla/internal/quorum"
	"ottla/internal/quota"
)

// The node follows the committed metadata and puts each change into effect, in this order:
// configurations change, partitions become leaders or followers, then the image is published that
// requests are answered from. So no client is told of a leader that does not know it yet. It never
// waits for a disk: package replica does that on goroutines of its own.

// applyMetadata applies what the quorum yields until ctx ends. The error says why the metadata can
// be followed no further.
func (n *Node) applyMetadata(ctx context.Context) error {
	cursor := n.metadata.Cursor()
	log := replay.New(n.view.Static, n.logger)
	defer log.Wait()
	for {
		event, err := cursor.Next(ctx)
		if err != nil {
			return err
		}
		if err := n.applyEvent(log, event); err != nil {
			return err
		}
		if n.controller == nil { // else the controller writes them
			log.SnapshotIfDue(n.metadata.SaveSnapshot, false)
		}
	}
}

func (n *Node) applyEvent(log *replay.Replay, event quorum.Event) error {
	if n.broker != nil {
		if err := n.broker.checkGeneration(event, log.Image()); err != nil {
			return err
		}
	}
	delta, err := log.Apply(event)
	if err != nil {
		return err
	}
	change, ok := event.(quorum.LeaderChange)
	elected := ok && change.ID >= 0
	if elected && n.broker != nil {
		n.broker.lifecycle.Kick() // the new controller learns that this broker lives
	}
	if delta != nil {
		if err := n.applyDelta(delta, log.Image()); err != nil {
			return err
		}
	}
	if elected {
		n.authorizer.SetLoaded() // everything that earlier leaders committed came before
	}
	return nil
}

// applyDelta puts one delta into effect. An error says why this node must not go on.
func (n *Node) applyDelta(delta *metadata.Delta, img *metadata.Image) error {
	if !delta.Empty() {
		defer n.status.LookSoon()
	}
	n.applyConfigs(delta, img)
	n.peers.Apply(delta)
	if delta.UsageChanged() {
		n.view.ChargeMetadata(img)
	}
	if delta.QuotasChanged() {
		n.quotas.SetRules(quota.NewRules(img.ClientQuotas()))
	}
	if n.broker == nil {
		n.view.Publish(img)
		return nil
	}
	if err := n.broker.apply(delta, img); err != nil {
		return err
	}
	n.view.Publish(img)
	n.broker.lifecycle.Applied(delta)
	return nil
}

// applyConfigs lays the dynamic settings over the static configuration, if one of this node or of
// all brokers has changed. It tells the parts that keep a value of it.
func (n *Node) applyConfigs(delta *metadata.Delta, img *metadata.Image) {
	own, changed := metadata.BrokerResource(n.view.NodeID), delta.ChangesMinISR()
	for change := range delta.Configs() {
		changed = changed || change.Key == own || change.Key == metadata.ClusterDefaults
	}
	if !changed {
		return
	}
	c := n.view.Static.WithDynamic(img.Config(own), img.ClusterSettings())
	n.view.SetConfig(c)
	n.listeners.Configure(c)
	n.certs.Configure()
	if n.broker != nil {
		n.broker.configure(c)
	}
}
