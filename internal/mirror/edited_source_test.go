package mirror_test

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/uuid"
	"ottla/internal/protocol"
	"ottla/internal/transport/memnet"
	"ottla/test/testenv/disguise"
)

type edit = disguise.Edit

// withEditedSource runs a test with the clusters a and b, in virtual time. b gets a's responses
// through the edit that newEdit returns within the bubble.
func withEditedSource(t *testing.T, newEdit func() edit, test func(a, b *cluster)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // for an edit that still delays a response
		network, e := memnet.New(), newEdit()
		wrap := func(conn net.Conn) net.Conn { return disguise.Edited(conn, e) }
		test(startCluster(t, network, "a", nil), startClusterWith(t, network, "b", nil, wrap))
	})
}

// elect gives partition 0 of a topic a later leader epoch, and truncates it to at most an offset,
// as an election may. A single node needs a mirror for that, which finds no such topic in other.
func (c *cluster) elect(other *cluster, topic string, end int64) {
	c.t.Helper()
	resp, err := c.client.Request(c.t.Context(), &protocol.AlterMirrorRequest{
		Op: protocol.CreateMirror, Spec: protocol.MirrorSpec{Name: "election", Source: other.host + ":9092", Topics: "none"},
		Truncate: []protocol.MirrorOffsets{{Topic: topic, SourceTopicID: uuid.UUID{1}.String(), Offsets: []int64{end}}},
	})
	must(c.t, err)
	if resp := resp.(*protocol.AlterMirrorResponse); resp.ErrorCode != 0 {
		c.t.Fatal(resp.ErrorMessage)
	}
	time.Sleep(time.Second)
	plan, err := c.mirrors.PlanFailover(c.t.Context(), "election")
	must(c.t, err)
	_, err = c.mirrors.FailOver(c.t.Context(), plan, nil)
	must(c.t, err)
	must(c.t, c.mirrors.Delete(c.t.Context(), "election"))
}
