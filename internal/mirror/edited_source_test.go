package mirror_test

import (
	"encoding/binary"
	"io"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/protocol"
	"ottla/internal/transport/memnet"
)

// An edit changes or delays a response of the source, so that ottla can stand in for other brokers.
type edit func(kmsg.Request, kmsg.Response)

// withEditedSource runs a test with the clusters a and b, in virtual time. b gets a's responses
// through the edit that newEdit returns within the bubble.
func withEditedSource(t *testing.T, newEdit func() edit, test func(a, b *cluster)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // for an edit that still delays a response
		network, e := memnet.New(), newEdit()
		wrap := func(conn net.Conn) net.Conn { return &editedBroker{Conn: conn, edit: e} }
		test(startCluster(t, network, "a", nil), startClusterWith(t, network, "b", nil, wrap))
	})
}

// An editedBroker is a connection whose responses pass through an edit. Each write must be a whole
// request.
type editedBroker struct {
	net.Conn
	edit     edit
	requests sync.Map // by correlation id
	unread   []byte
}

func (c *editedBroker) Write(b []byte) (int, error) {
	req := kmsg.RequestForKey(int16(binary.BigEndian.Uint16(b[4:])))
	if req != nil && req.Key() != kmsg.ApiVersions.Int16() { // whose header is irregular
		req.SetVersion(int16(binary.BigEndian.Uint16(b[6:])))
		body := b[14+binary.BigEndian.Uint16(b[12:]):] // behind the client id
		if req.IsFlexible() {
			body = body[1:]
		}
		if err := req.ReadFrom(body); err != nil {
			return 0, err
		}
		c.requests.Store(binary.BigEndian.Uint32(b[8:]), req)
	}
	return c.Conn.Write(b)
}

func (c *editedBroker) Read(b []byte) (_ int, err error) {
	if len(c.unread) == 0 {
		c.unread, err = c.readResponse()
	}
	n := copy(b, c.unread)
	c.unread = c.unread[n:]
	return n, err
}

func (c *editedBroker) readResponse() ([]byte, error) {
	frame := make([]byte, 4)
	if _, err := io.ReadFull(c.Conn, frame); err != nil {
		return nil, err
	}
	frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame))...)
	if _, err := io.ReadFull(c.Conn, frame[4:]); err != nil {
		return nil, err
	}
	sent, ok := c.requests.LoadAndDelete(binary.BigEndian.Uint32(frame[4:]))
	if !ok {
		return frame, nil
	}
	req, head := sent.(kmsg.Request), 8
	if req.IsFlexible() {
		head++
	}
	resp := req.ResponseKind()
	if err := resp.ReadFrom(frame[head:]); err != nil {
		return nil, err
	}
	c.edit(req, resp)
	frame = resp.AppendTo(frame[:head:head])
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	return frame, nil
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
