package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/protocol"
)

// Values of DescribeClusterRequest.EndpointType.
const (
	brokerEndpoints     = 1
	controllerEndpoints = 2
)

// describeCluster returns the cluster's id and its brokers, with their addresses on
// the client's listener. The request of another broker may carry a check, see package reach.
func (b *Broker) describeCluster(ctx context.Context, req *kmsg.DescribeClusterRequest) *kmsg.DescribeClusterResponse {
	resp := req.ResponseKind().(*kmsg.DescribeClusterResponse)
	if req.EndpointType != brokerEndpoints {
		resp.ErrorCode = kerr.UnsupportedEndpointType.Code
		if req.EndpointType == controllerEndpoints {
			resp.ErrorCode = kerr.MismatchedEndpointType.Code
		}
		return resp
	}
	if check, ok := protocol.ReachCheckOf(req); ok && b.authorizer.AllowsCluster(ctx, auth.ClusterAction) {
		protocol.SetReachResult(resp, b.Reach.Handle(ctx, auth.From(ctx).Listener, check))
	}
	v := listenerView{b, b.view.Image(), auth.From(ctx).Listener}
	resp.EndpointType, resp.ClusterID, resp.ControllerID = brokerEndpoints, b.view.ClusterID, b.view.NodeID
	resp.Brokers = []kmsg.DescribeClusterResponseBroker{}
	for br := range v.img.Brokers() {
		e, ok := br.Endpoint(v.listener)
		if !ok || br.Fenced && !req.IncludeFencedBrokers {
			continue
		}
		rb := kmsg.NewDescribeClusterResponseBroker()
		rb.NodeID, rb.Host, rb.Port, rb.Rack, rb.IsFenced = br.ID, e.Host, int32(e.Port), br.Rack, br.Fenced
		resp.Brokers = append(resp.Brokers, rb)
	}
	resp.ClusterAuthorizedOperations = operationsNotAsked
	if req.IncludeClusterAuthorizedOperations {
		resp.ClusterAuthorizedOperations = b.authorizer.ClusterOperations(ctx)
	}
	return resp
}
