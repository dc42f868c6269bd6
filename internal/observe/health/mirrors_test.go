package health

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ottla/internal/protocol"
)

// TestMirrors: a problem names the mirror, the partitions, the cause and the remedy. None takes the
// broker out of service.
func TestMirrors(t *testing.T) {
	row := func(id int32, phase protocol.MirrorPhase, problem protocol.MirrorProblem) protocol.MirrorPartition {
		return protocol.MirrorPartition{Topic: "orders", Partition: id, Phase: phase, Problem: problem, Message: fmt.Sprintf("Cause %d. Remedy.", id)}
	}
	running := protocol.MirrorStatus{
		Spec: protocol.MirrorSpec{Name: "dr", Source: "east:9092"}, Problems: []string{"The source does not respond: refused."},
		Partitions: []protocol.MirrorPartition{
			row(0, protocol.PhaseMirroring, ""), row(1, protocol.PhaseMirroring, protocol.LagNearsLimit), row(2, protocol.PhaseMirroring, protocol.SourceDeleted),
		},
	}
	for id := range int32(1000) {
		running.Partitions = append(running.Partitions, row(10+id, protocol.PhaseMirroring, protocol.SourceTruncated))
	}
	promoted := protocol.MirrorStatus{Spec: protocol.MirrorSpec{Name: "move"}, Partitions: []protocol.MirrorPartition{
		row(3, protocol.PhaseStopped, protocol.LateWrites), row(4, protocol.PhaseStopping, protocol.MirrorBlocked),
	}}
	sound := protocol.MirrorStatus{Spec: protocol.MirrorSpec{Name: "sound"}, Partitions: running.Partitions[:1]}
	problems := Problems(Facts{Node: 2, State: "running", Mirrors: []protocol.MirrorStatus{running, promoted, sound}})
	var got []string
	for _, p := range problems {
		got = append(got, fmt.Sprintf("%s %s %s: %s. %s", p.Severity, p.Kind, p.Path, p.What, p.Means))
	}
	want := []string{
		"critical mirror_blocked /mirrors/move: 1 partition of mirror move on broker 2 is blocked. orders-4: Cause 4. Remedy.",
		"warning mirror_halted /mirrors/dr: The source has truncated its log, so 1,000 partitions of mirror dr on broker 2 have stopped copying. orders-10: Cause 10. Remedy. " +
			"`ottla mirror describe dr` has the details of orders-11, orders-12, orders-13, orders-14 and 995 more.",
		"warning mirror_halted /mirrors/dr: The source has deleted records, so 1 partition of mirror dr on broker 2 has stopped copying. orders-2: Cause 2. Remedy.",
		"warning mirror_late_writes /mirrors/move: 1 partition of mirror move on broker 2 was written at the source after the promotion. orders-3: Cause 3. Remedy. " +
			"Then `ottla mirror delete move` clears this problem.",
		"warning mirror_blocked /mirrors/dr: Mirror dr cannot follow its source. The source does not respond: refused. " +
			"The mirror retries by itself. Until it succeeds a promotion is refused, and a failover loses what it has not copied.",
		"warning mirror_lag /mirrors/dr: 1 partition of mirror dr on broker 2 lags by half of the source's retention. orders-1: Cause 1. Remedy.",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	if err := Ready(problems); err != nil {
		t.Errorf("the broker is not ready: %v", err)
	}
}
