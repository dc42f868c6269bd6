package group

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func joinAs(group, member string) *kmsg.JoinGroupRequest {
	r := kmsg.NewPtrJoinGroupRequest()
	r.Version, r.Group, r.MemberID, r.ProtocolType, r.SessionTimeoutMillis, r.RebalanceTimeoutMillis = 9, group, member, consumerProtocol, 45000, 300000
	r.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription("t")}}
	return r
}

// firstJoin sends a JoinGroup without a member id, and returns the id that the client is given.
func firstJoin(c *crowd, group, clientID string) (id string) {
	c.tickets++
	out := c.machine.Step(c.now, c.tickets, Op{Request: joinAs(group, ""), ClientID: clientID, ClientHost: "/10.0.0.1"})
	resp := out.Answers[0].Response.(*kmsg.JoinGroupResponse)
	if resp.ErrorCode != kerr.MemberIDRequired.Code {
		c.t.Fatalf("a join without member id: %s", code(resp.ErrorCode))
	}
	return resp.MemberID
}

// TestUnusedMemberIDsAreBounded: 20,000 clients join and never come back. Their client ids are as
// long as a request allows, and they take a few MiB. The last clients may still join, the first
// are told to start again.
func TestUnusedMemberIDsAreBounded(t *testing.T) {
	c := newCrowd(t, 0, 1)
	empty := heapBytes()
	first := firstJoin(c, "g", "first")
	for i := range 20_000 {
		firstJoin(c, fmt.Sprint("g", i%10), strings.Repeat("é", 16_000))
	}
	last := firstJoin(c, "g", "last")
	if grown := heapBytes() - empty; grown > 4<<20 {
		t.Errorf("20,000 member ids that nobody uses take %d bytes", grown)
	}
	if answers := c.ask(joinAs("g", first)); len(answers) != 1 || answers[0].Response.(*kmsg.JoinGroupResponse).ErrorCode != kerr.UnknownMemberID.Code {
		t.Errorf("the first client comes back and is answered %+v", answers)
	}
	if answers := c.ask(joinAs("g", last)); len(answers) != 0 {
		t.Errorf("the last client comes back and is answered %+v", answers)
	}
	if answers := c.tick(); len(answers) != 1 || answers[0].Response.(*kmsg.JoinGroupResponse).ErrorCode != 0 {
		t.Errorf("the last client joined, and the generation began with %+v", answers)
	}
	c.machine.Tick(c.now.Add(45 * time.Second))
	if n := c.machine.pending.Len(); n != 0 {
		t.Errorf("after the session timeout %d ids are still pending", n)
	}
}

// TestUnusedGroupsAreBounded: 3,000 clients each ask to join a group of their own, with as long a
// name as a request allows, and never come back. The groups take a few MiB, and go when the
// clients' time is over. One with a committed offset stays.
func TestUnusedGroupsAreBounded(t *testing.T) {
	c := newCrowd(t, 0, 1)
	if code := commitByID(c.world, c.ofTopic["t"], 1); code != "ok" {
		t.Fatal(code)
	}
	firstJoin(c, "g", "c")
	empty := heapBytes()
	for i := range 3000 {
		firstJoin(c, fmt.Sprint(strings.Repeat("g", 30_000), i), "c")
	}
	if grown := heapBytes() - empty; grown > 6<<20 {
		t.Errorf("3,000 groups that nobody uses take %d bytes", grown)
	}
	c.machine.Tick(c.now.Add(45 * time.Second))
	if n := c.machine.groupCount(); n != 1 || c.machine.group("g") == nil {
		t.Errorf("after the session timeout there are %d groups", n)
	}
}

func TestMemberIDOfALongClientID(t *testing.T) {
	c := newCrowd(t, 0, 1)
	id := firstJoin(c, "g", strings.Repeat("é", 200))
	if prefix, _, _ := strings.Cut(id, "-"); prefix != strings.Repeat("é", 127) {
		t.Errorf("the member id begins with %q", prefix)
	}
}
