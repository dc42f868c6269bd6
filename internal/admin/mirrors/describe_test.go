package mirrors

import (
	"testing"

	"ottla/internal/protocol"
)

// TestSourceDownIsOneProblem: whatever each broker makes of it.
func TestSourceDownIsOneProblem(t *testing.T) {
	view := func(broker int32, problems ...string) brokerView {
		return brokerView{broker: broker, mirrors: []protocol.MirrorStatus{{Problems: problems,
			Partitions: []protocol.MirrorPartition{{Topic: "a", Leader: 2, Problem: protocol.MirrorBlocked}}}}}
	}
	views := []brokerView{view(1, "ACLs do not follow the source: refused."), view(2, protocol.MirrorSourceDown+": port 1."), view(3, protocol.MirrorSourceDown+": port 2.")}
	if m := merge(&views[0].mirrors[0], views); m.ProblemCount != 1 || m.Problems[0] != protocol.MirrorSourceDown+": port 1." {
		t.Errorf("%d problems: %q", m.ProblemCount, m.Problems)
	}
	if m := merge(&views[0].mirrors[0], views[:1]); m.ProblemCount != 2 {
		t.Errorf("while the source responds, there are %d problems", m.ProblemCount)
	}
}
