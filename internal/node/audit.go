package node

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/audit"
	"ottla/internal/audit/trail"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

// Audit returns what adds entries to the node's audit trail.
func (n *Node) Audit() audit.Recorder { return n.trail.Record }

// openAuditTrail reads the trail's file, and keeps it and the controllers up to date.
func (n *Node) openAuditTrail(context.Context) error {
	dir := n.view.Static.MetadataLogDir()
	n.trail.Open(n.dirs.Files(dir), dir)
	n.tasks.onStop(func() error {
		return within("save the audit trail", func() { _ = n.trail.Flush() }) // it logs a failure
	})
	n.tasks.start("save the audit trail", n.trail.Save)
	n.tasks.start("replicate the audit trail", func(ctx context.Context) error { return n.trail.Replicate(ctx, auditPeers{n}) })
	return nil
}

// auditPeers implements [trail.Peers] with the other voters that run ottla.
type auditPeers struct{ *Node }

func (p auditPeers) Watch() (controllers []trail.Controller, _ <-chan struct{}) {
	img, changed := p.view.Watch()
	for c := range img.Controllers() {
		if at, votes := p.metadata.VoterEndpoint(c.ID, p.view.Static.ControllerListener()); votes && c.ID != p.view.NodeID && metadata.RunsOttla(c.Features) {
			controllers = append(controllers, trail.Controller{ID: c.ID, Incarnation: c.Incarnation, Address: at.String()})
		}
	}
	return controllers, changed
}

func (p auditPeers) Send(ctx context.Context, to trail.Controller, lines []byte) error {
	resp, err := p.peers.CheckedControllers.Call(ctx, to.Address, "audit", &protocol.ReportAuditRequest{Lines: lines})
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.(*protocol.ReportAuditResponse).ErrorCode)
}
