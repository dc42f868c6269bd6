//go:build slow

package system

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/audit"
	"ottla/internal/auth"
	"ottla/internal/protocol"
)

// An entry of the audit trail is on the disks of all controllers trailLag after its change, if the
// cluster has had no fault for trailCalm by then. A request that a fault has left hanging and the
// pause after it take less.
const (
	trailLag  = time.Second
	trailCalm = 20 * time.Second
)

// changeAudited changes a quota of a new client id twice, through a "broker". In the end each
// controller must have the entries, whatever faults follow. If there was a fault around the changes
// it may lack them, but has no wrong ones.
func changeAudited(r *run, s step) {
	c := r.newClient()
	defer c.close()
	c.bootstrap = int32(s.int("broker"))
	name, want := fmt.Sprint("audited-", c.number), []string{"alter 1000 2000", "create none 1000"}
	for _, rate := range []float64{1000, 2000} {
		res := c.admin(&kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
			Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "client-id", Name: &name}},
			Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: rate}},
		}}})
		if res.err != nil || res.inDoubt { // the change may still come, and after the next one
			return
		}
	}
	certain := r.sleep(trailLag) && r.calmFor() > trailCalm
	r.leaveForRest(func() {
		reader := r.newClient()
		defer reader.close()
		_ = reader.retry("read the audit trail of "+name, func() (err error) {
			for _, m := range r.machines {
				got, missing := trailOf(r.ctx, m, name, c.clientID)
				switch {
				case errors.Is(missing, errNoController):
				case missing != nil:
					err = missing
				case slices.ContainsFunc(got, func(entry string) bool { return !slices.Contains(want, entry) }) || len(got) > len(want):
					r.fail("audit-trail", "node %d has the entries %q for %s, want %q", m.id, got, name, want)
				case certain && !slices.Equal(got, want) && !r.history.isBeyondBudget():
					err = fmt.Errorf("node %d has the entries %q for %s, want %q", m.id, got, name, want)
				}
			}
			return err
		})
	})
}

var errNoController = errors.New("the node is not a controller")

// trailOf returns the confirmed entries that a controller has for the quota of a client id.
func trailOf(ctx context.Context, m *machine, name, sender string) (entries []string, _ error) {
	n := m.node()
	if n == nil {
		return nil, fmt.Errorf("node %d is down", m.id)
	}
	if n.Controller() == nil {
		return nil, errNoController
	}
	filter, err := json.Marshal(audit.Filter{Resource: "client-id=" + name})
	must(err)
	resp, err := n.Controller().Call(auth.AsNode(ctx), &protocol.DescribeAuditRequest{Filter: filter, Limit: 100})
	var all []audit.Entry
	if err == nil {
		err = json.Unmarshal(resp.(*protocol.DescribeAuditResponse).Entries, &all)
	}
	for _, e := range all {
		switch old := "none"; {
		case e.Unconfirmed:
		case e.ClientID != sender || len(e.Changes) != 1:
			entries = append(entries, fmt.Sprintf("%+v", e))
		default:
			if e.Changes[0].Old != nil {
				old = *e.Changes[0].Old
			}
			entries = append(entries, fmt.Sprint(e.Action, " ", old, " ", *e.Changes[0].New))
		}
	}
	return entries, err
}
