package controller

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/protocol"
)

// An admission sends requests to a cluster of four brokers, and checks which are refused.
type admission struct {
	mirrorScript
	asker auth.Principal
}

func newAdmission(t *testing.T) admission {
	s := newMirrorScript(t)
	for id := 2; id <= 4; id++ {
		s.do(fmt.Sprintf("register id=%d ottla", id))
		s.do(fmt.Sprintf("heartbeat id=%d", id))
	}
	return admission{mirrorScript: s}
}

// parse returns the request of a script's command. Its input follows " | ", with a space for each
// line break, and @ for the beginning of a rule's key.
func (a admission) parse(command string) kmsg.Request {
	line, input, _ := strings.Cut(command, " | ")
	cmd, args, err := datadriven.ParseLine(line)
	if err != nil {
		a.t.Fatal(err)
	}
	return a.request(&datadriven.TestData{Cmd: cmd, CmdArgs: args, Input: strings.NewReplacer(" ", "\n", "@", "ottla.topic.policy.").Replace(input)})
}

// send commits a request, and returns the errors in its response as text.
func (a admission) send(req kmsg.Request) string {
	turn := newTurn(&a.world, a.img, a.now)
	turn.asker = a.asker
	resp := turn.handle(req)(a.img.Offset + 1)
	a.commit(turn, nil)
	if r, ok := resp.(*protocol.ReportMirrorResponse); ok {
		return strings.Join(r.Refusals, "\n")
	}
	return errorsIn(reflect.ValueOf(resp).Elem())
}

func errorsIn(v reflect.Value) (text string) {
	if v.Kind() == reflect.Slice {
		for i := range v.Len() {
			text += errorsIn(v.Index(i))
		}
	}
	if v.Kind() != reflect.Struct {
		return text
	}
	if code := v.FieldByName("ErrorCode"); code.IsValid() && code.Int() != 0 {
		text = kerr.TypedErrorForCode(int16(code.Int())).Message
		if message := v.FieldByName("ErrorMessage"); message.IsValid() && !message.IsNil() {
			text += ": " + message.Elem().String()
		}
	}
	for i := range v.NumField() {
		text += errorsIn(v.Field(i))
	}
	return text
}

func (a admission) accepts(commands ...string) {
	a.t.Helper()
	for _, command := range commands {
		if got := a.send(a.parse(command)); got != "" {
			a.t.Fatalf("%s: %s", command, got)
		}
	}
}

// fails checks that a command gets an error with a text, and changes nothing.
func (a admission) fails(command string, code *kerr.Error, text string) {
	a.t.Helper()
	before := a.img
	if got := a.send(a.parse(command)); !strings.HasPrefix(got, code.Message) || !strings.Contains(got, text) || a.img != before {
		a.t.Fatalf("%s: got %q, want %s with %q; changed: %t", command, got, code.Message, text, a.img != before)
	}
}

func (a admission) refuses(command, text string) {
	a.t.Helper()
	a.fails(command, kerr.PolicyViolation, text)
}

func TestPolicyOfCounts(t *testing.T) {
	a := newAdmission(t)
	a.accepts("create a.old partitions=5 factor=1",
		"alter-config broker | @replicas=2..3 @partitions=..4 @total.partitions=20 @total.partitions.prefix.a.=10 @partitions.prefix.big=..")
	a.refuses("create t factor=1", "replicas would be 1, but the rule for all topics allows 2 to 3")
	a.refuses("create t validate-only factor=4 partitions=5", "allows 2 to 3; partitions would be 5")
	a.refuses("create t assign=1/2", "replicas would be 1")
	a.refuses("create __mine factor=1", "replicas would be 1")
	a.accepts("create __consumer_offsets _schemas __remote_log_metadata partitions=50 factor=1")
	a.refuses("add-partitions a.old count=6", "partitions would be 6")
	a.refuses("create a.1 a.2 validate-only factor=2 partitions=3", "'a.2' would violate a topic policy: total.partitions would be 11")
	a.accepts("create a.1 a.2 factor=2 partitions=2", "add-partitions a.1 count=3")
	a.refuses("add-partitions a.1 count=4 validate-only", "the rule for prefix 'a.' allows at most 10")
	a.refuses("create big factor=2 partitions=11", "total.partitions would be 21")
	a.accepts("create big factor=2 partitions=10", "delete a.old", "add-partitions a.1 count=4", "alter-config broker | -@replicas", "create t")
}

func TestPolicyOfReassignments(t *testing.T) {
	a := newAdmission(t)
	a.accepts("create old moved assign=1", "create t assign=(1,2)", "alter-config broker | @replicas=2")
	a.refuses("reassign t:0 to=1", "replicas would be 1")
	a.refuses("reassign t:0 to=(1,2,3)", "replicas would be 3")
	a.accepts("reassign t:0 to=(3,4)", "add-partitions t count=2")
	if moving, added := a.img.PartitionByName("t", 0).Replicas, a.img.PartitionByName("t", 1).Replicas; len(moving) != 4 || len(added) != 2 {
		t.Errorf("the moving partition has the replicas %v, and the new one %v", moving, added)
	}
	a.refuses("reassign t:0 to=(1,2,3,4)", "replicas would be 4")
	a.refuses("add-partitions t count=3 assign=(1,2,3,4)", "replicas would be 4")
	a.accepts("reassign moved:0 to=2", "reassign old:0 to=(1,2)", "reassign old:0", "reassign old:0 to=(1,2)", "reassign old:0 to=1")
}

// TestPolicyOfDefaultMinISR: a rule goes by the value that follows from the replication factor.
func TestPolicyOfDefaultMinISR(t *testing.T) {
	a := newAdmission(t)
	a.accepts("alter-config broker | @min.insync.replicas=2..", "create t assign=(1,2,3)")
	a.refuses("create two factor=2", "min.insync.replicas would be 1 by default")
	a.refuses("reassign t:0 to=(1,2)", "min.insync.replicas would be 1 by default")
	a.refuses("alter-config broker | min.insync.replicas=1", "'t'")
}

func TestPolicyOfSettings(t *testing.T) {
	a := newAdmission(t)
	a.accepts("create old | retention.ms=5000", "alter-config broker | @retention.ms=..1s @cleanup.policy=delete")
	a.refuses("create t", "retention.ms would be 7d by default")
	a.accepts("create t | retention.ms=1000", "alter-config topic old | segment.ms=9", "alter-config topic old | retention.ms=4000")
	a.refuses("alter-config topic old | retention.ms=4001", "at most 1s")
	a.refuses("alter-config topic t | retention.ms=-1", "would be unlimited")
	a.refuses("alter-config topic t | -retention.ms", "by default")
	a.refuses("replace-config topic t | segment.ms=9", "by default")
	a.refuses("alter-config topic t | cleanup.policy+=compact", "allows only delete")
	a.refuses("alter-config topic t | cleanup.policy-=delete", "would be empty")

	a.accepts("alter-config broker | log.retention.ms=900", "create heir")
	a.refuses("alter-config broker | log.retention.ms=2000", "'heir'")
	a.refuses("alter-config broker | -log.retention.ms", "'heir'")
	a.refuses("alter-config broker 2 | log.retention.ms=2000", "'heir'")
	a.accepts("alter-config broker | log.retention.ms=2000 @retention.ms=..2s", "delete heir", "alter-config broker 2 | log.retention.ms=3000")
	a.refuses("create heir", "3s by default")
}

func TestPolicyRulesAreValidated(t *testing.T) {
	a := newAdmission(t)
	a.fails("alter-config broker | @replicas=many", kerr.InvalidConfig, "MIN..MAX")
	a.fails("alter-config broker | @replicas.prefix.=3", kerr.InvalidConfig, "not the key of a rule")
	a.fails("alter-config broker 1 | @replicas=3", kerr.InvalidConfig, "only for the cluster")
	a.do("old-cluster")
	a.fails("alter-config broker | @replicas=3", kerr.InvalidConfig, "ottla cluster upgrade")
}

// follow reports a topic at the source of mirror m, and returns the refusals.
func (a admission) follow(topic string, partitions int, set ...protocol.Setting) string {
	return a.send(&protocol.ReportMirrorRequest{
		BrokerID: 1, BrokerEpoch: a.epochOf(1), Mirror: "m", MirrorVersion: a.img.Mirror("m").Version,
		Topics: []protocol.SourceTopic{{Topic: topic, Set: set, Partitions: make([]protocol.SourcePartition, partitions)}},
	})
}

func TestPolicyOfMirrors(t *testing.T) {
	a := newAdmission(t)
	a.accepts("alter-config broker | @partitions=..2 @retention.ms=..30d")
	a.alter(protocol.CreateMirror)
	if got := a.follow("t", 2); got != "" {
		t.Fatal(got)
	}
	before := a.img
	for _, got := range []string{a.follow("u", 3), a.follow("t", 3), a.follow("t", 2, protocol.Setting{Key: "retention.ms", Value: "-1"})} {
		if !strings.Contains(got, "would violate a topic policy") || a.img != before {
			t.Errorf("got %q; changed: %t", got, a.img != before)
		}
	}
}
