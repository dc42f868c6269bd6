package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/auth"
	"ottla/internal/errcode"
	"ottla/internal/protocol"
)

// describePrincipals tells ottla's own client as whom this node authenticates to other nodes.
func (b *Broker) describePrincipals(ctx context.Context, req *protocol.DescribePrincipalsRequest) *protocol.DescribePrincipalsResponse {
	if !b.authorizer.AllowsCluster(ctx, auth.Describe) {
		return errcode.Response[*protocol.DescribePrincipalsResponse](req, kerr.ClusterAuthorizationFailed)
	}
	resp := &protocol.DescribePrincipalsResponse{SuperUsers: b.view.Static.String("super.users")}
	for _, l := range b.status.Logins() {
		resp.Logins = append(resp.Logins, protocol.DescribePrincipalsResponseLogin{Mechanism: l.Mechanism, User: l.User})
	}
	img := b.view.Image()
	for br := range img.Brokers() {
		resp.Nodes = append(resp.Nodes, br.ID)
	}
	for c := range img.Controllers() {
		resp.Nodes = append(resp.Nodes, c.ID)
	}
	return resp
}
