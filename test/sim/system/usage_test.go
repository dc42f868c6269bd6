//go:build slow

package system

import (
	"fmt"
	"slices"

	"ottla/internal/protocol"
)

func drawInspect(d *draw) string { return fmt.Sprint("broker=", 1+d.IntN(d.brokers)) }

// inspectBroker sends the requests of `ottla cluster check` and `ottla cluster usage`. The first
// writes to each disk, amid its faults. The second must list the client that asks.
func inspectBroker(r *run, s step) {
	c := r.newClient()
	defer c.close()
	c.bootstrap = int32(s.int("broker")) // or the next one that responds
	c.insist("inspect a broker", func() error {
		if _, err := callAny[*protocol.CheckNodeResponse](c, new(protocol.CheckNodeRequest)); err != nil {
			return err
		}
		resp, err := callAny[*protocol.DescribeUsageResponse](c, new(protocol.DescribeUsageRequest))
		if err != nil {
			return err
		}
		const roomy = 300 // with so few clients a broker replaces none
		if c.number < roomy && !slices.ContainsFunc(resp.Clients, func(e protocol.UsageEntry) bool { return e.ClientID == c.clientID && e.Requests > 0 }) {
			r.fail("usage", "node %d has not counted the requests of %s", c.bootstrap, c.clientID)
		}
		return nil
	})
}
