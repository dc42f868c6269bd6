package node

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/audit"
	"ottla/internal/audit/trail"
	"ottla/internal/base/vfs"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

// Audit returns what adds entries to the node's audit trail.
func (n *Node) Audit() audit.Recorder { return n.trail.Record }

// openAuditTrail reads the trail's file, and keeps it and the controllers up to date.
func (n *Node) openAuditTrail(context.Context) error {
	n.keep("the audit trail", n.trail, trailPeers{n, metadata.RunsOttla, func(ctx context.Context, address string, lines []byte) error {
		resp, err := n.peers.CheckedControllers.Call(ctx, address, "audit", &protocol.ReportAuditRequest{Lines: lines})
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.(*protocol.ReportAuditResponse).ErrorCode)
	}})
	return nil
}

// An entrySet is the audit trail, or the events.
type entrySet interface {
	Open(fsys vfs.FS, dir string)
	Save(context.Context) error
	Flush() error
	Replicate(context.Context, trail.Peers) error
}

// keep reads the file of a set, and keeps it and the controllers up to date.
func (n *Node) keep(name string, set entrySet, peers trailPeers) {
	dir := n.view.Static.MetadataLogDir()
	set.Open(n.dirs.Files(dir), dir)
	n.tasks.onStop(func() error {
		return within("save "+name, func() { _ = set.Flush() }) // it logs a failure
	})
	n.tasks.start("save "+name, set.Save)
	n.tasks.start("replicate "+name, func(ctx context.Context) error { return set.Replicate(ctx, peers) })
}

// trailPeers implements [trail.Peers] with the other voters that have an API.
type trailPeers struct {
	*Node
	hasAPI func([]metadata.FeatureRange) bool
	send   func(ctx context.Context, address string, lines []byte) error
}

func (p trailPeers) Watch() (controllers []trail.Controller, _ <-chan struct{}) {
	img, changed := p.view.Watch()
	for c := range img.Controllers() {
		if at, votes := p.metadata.VoterEndpoint(c.ID, p.view.Static.ControllerListener()); votes && c.ID != p.view.NodeID && p.hasAPI(c.Features) {
			controllers = append(controllers, trail.Controller{ID: c.ID, Incarnation: c.Incarnation, Address: at.String()})
		}
	}
	return controllers, changed
}

func (p trailPeers) Send(ctx context.Context, to trail.Controller, lines []byte) error {
	return p.send(ctx, to.Address, lines)
}
