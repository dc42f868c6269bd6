package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/audit"
	"ottla/internal/protocol"
)

// ErrNoAuditTrail says that the cluster keeps no audit trail.
var ErrNoAuditTrail = errors.New("the cluster keeps no audit trail: its active controller or all its brokers run Apache Kafka")

// An AuditPage has entries of the audit trail.
type AuditPage struct {
	Entries []audit.Entry `json:"entries" doc:"the newest first"`
	More    bool          `json:"more" doc:"there are older ones"`
}

// AuditPageSize is the most entries that one request should ask for.
const AuditPageSize = 2000

// Audit returns the newest entries of the audit trail that a filter selects and the client may see.
// It returns limit of them, or all if that is 0, and any more that have the time of the last.
func (c *Cluster) Audit(ctx context.Context, f audit.Filter, limit int) (AuditPage, error) {
	all, sanitized := AuditPage{Entries: []audit.Entry{}}, f.Sanitized()
	isFull := func() bool { return limit > 0 && len(all.Entries) >= limit }
	for size := min(cmp.Or(limit, AuditPageSize), AuditPageSize); ; size = AuditPageSize {
		page, err := c.auditPage(ctx, f, size)
		if err != nil {
			return AuditPage{}, err
		}
		for _, e := range page.Entries {
			switch {
			case !sanitized.Matches(&e): // the controller lacks a field of the filter
			case isFull() && !e.Time.Equal(all.Entries[len(all.Entries)-1].Time):
				all.More = true
				return all, nil
			default:
				all.Entries = append(all.Entries, e)
			}
		}
		if all.More = page.More && len(page.Entries) > 0; !all.More || isFull() {
			return all, nil
		}
		f.Until = page.Entries[len(page.Entries)-1].Time
	}
}

func (c *Cluster) auditPage(ctx context.Context, f audit.Filter, size int) (page AuditPage, _ error) {
	const what = "read the audit trail"
	filter, err := json.Marshal(f)
	if err != nil {
		return page, fmt.Errorf("%s: %w", what, err)
	}
	answer, err := c.askAnyWithAPI(ctx, &protocol.DescribeAuditRequest{Filter: filter, Limit: int32(size), TimeoutMs: int32(c.wait.Milliseconds())})
	if err == nil {
		resp := answer.(*protocol.DescribeAuditResponse)
		if err = kerr.ErrorForCode(resp.ErrorCode); err == nil {
			page.More, err = resp.More, json.Unmarshal(resp.Entries, &page.Entries)
		}
	}
	if errors.Is(err, kerr.UnsupportedVersion) {
		return page, ErrNoAuditTrail
	}
	return page, Failed(what, err, "", "")
}

// askAnyWithAPI sends a request to any broker that has its API; during an upgrade only some do. It
// returns kerr.UnsupportedVersion if none does.
func (c *Cluster) askAnyWithAPI(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp, err := c.client.Request(ctx, req)
	if err == nil || ctx.Err() != nil {
		return resp, err
	}
	brokers, err := c.admin.ListBrokers(ctx)
	if err != nil {
		return nil, err
	}
	err = kerr.UnsupportedVersion
	for _, id := range brokers.NodeIDs() {
		if broker := c.client.Broker(int(id)); !LacksAPI(ctx, c.client, broker, req.Key()) {
			if resp, err = broker.Request(ctx, req); err == nil {
				break
			}
		}
	}
	return resp, err
}
