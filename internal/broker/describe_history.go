package broker

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/auth"
	"ottla/internal/errcode"
	"ottla/internal/host/localapi"
	"ottla/internal/observe/history"
	"ottla/internal/protocol"
)

// describeHistory returns this broker's part of the charts. It leaves out the topics and groups
// that the sender may not describe. Without Describe on the cluster, the sender gets no figures of
// the broker, and no user but itself.
func (b *Broker) describeHistory(ctx context.Context, req *protocol.DescribeHistoryRequest) *protocol.DescribeHistoryResponse {
	q := history.Query{Kind: history.Kind(req.Kind), Span: history.Span(req.Span), End: time.UnixMilli(req.EndMs), Largest: int(req.Largest), Totals: req.Totals}
	if !q.Kind.Has(q.Span) || q.Largest < 0 {
		return errcode.Response[*protocol.DescribeHistoryResponse](req, kerr.InvalidRequest)
	}
	ctx = auth.Quietly(ctx)
	resp, ofCluster := new(protocol.DescribeHistoryResponse), b.authorizer.AllowsCluster(ctx, auth.Describe)
	if !ofCluster {
		resp.OnlyUser = localapi.ChargedClient(ctx).User
	}
	visible := func(s history.Subject) bool {
		switch q.Kind {
		case history.Topic:
			return b.authorizer.AllowsTopic(ctx, auth.Describe, s.Name)
		case history.Group, history.Partition:
			return b.authorizer.Allows(ctx, auth.Describe, auth.Group, s.Name) && b.authorizer.AllowsTopic(ctx, auth.Describe, s.Topic)
		}
		return ofCluster || q.Kind == history.User && s.Name == resp.OnlyUser
	}
	slices.Sort(req.Names)
	b.Charts.Sample()
	found, first := b.Charts.Store.Read(q, slices.DeleteFunc(b.Charts.Store.Subjects(q.Kind), func(s history.Subject) bool {
		_, named := slices.BinarySearch(req.Names, s.Name)
		return len(req.Names) > 0 && !named || !visible(s)
	}))
	resp.FirstMs, resp.NowMs = first.UnixMilli(), time.Now().UnixMilli()
	resp.Series = each(found, func(s history.Series) protocol.DescribeHistoryResponseSeries {
		return protocol.DescribeHistoryResponseSeries{Name: s.Name, Topic: s.Topic, Partition: s.Partition, Values: history.Encode(s.Values)}
	})
	return resp
}
