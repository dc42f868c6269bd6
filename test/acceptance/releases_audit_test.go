//go:build slow

package acceptance

import (
	"strings"
	"testing"
)

func writeAuditTrail(t *testing.T, s site) {
	n := s.start(t)
	n.create(t, "t")
	n.run(t, "topic", "delete", "t", "--yes")
	n.stop(t)
}

func checkAuditTrail(t *testing.T, s site) {
	s.eachStart(t, func(n *dataNode) {
		out := runHere(t, "audit", "--topic", "t", "-o", "jsonl", "-b", n.address)
		if created, deleted, _ := strings.Cut(out, "\n"); !strings.Contains(created, `"action":"create"`) || !strings.Contains(deleted, `"action":"delete"`) {
			t.Errorf("the audit trail has %s", out)
		}
	})
}
