package mirror_test

import (
	"encoding/binary"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"ottla/internal/protocol"
	"ottla/internal/transport/memnet"
)

// TestOldSource: Kafka 2.1 has no topic ids, and compares no leader epochs in a fetch. The new
// topic has the old one's leader epoch and producer id, and is longer.
func TestOldSource(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New()
		a := startCluster(t, network, "a", nil)
		b := startClusterWith(t, network, "b", nil, func(conn net.Conn) net.Conn { return &oldBroker{Conn: conn} })
		a.createTopic("t", 1)
		a.write("t", 0, "a")
		a.commit("g", "t", 0, 1)
		b.mirror(a, "t")
		b.awaitCopy(a, "t")
		time.Sleep(10 * time.Second)
		if got := b.committed("g", "t", 0); got != 1 {
			t.Errorf("the group is at %d, want 1", got)
		}

		must(t, b.mirrors.Pause(t.Context(), "m"))
		time.Sleep(time.Second)
		_, err := a.admin.DeleteTopic(t.Context(), "t")
		must(t, err)
		a.createTopic("t", 1)
		a.write("t", 0, "x")
		a.write("t", 0, "y")
		must(t, b.mirrors.Resume(t.Context(), "m", nil))
		b.awaitProblem("t", 0, protocol.SourceTruncated)
		time.Sleep(time.Minute)
		b.expect("t", 0, "0:a")
	})
}

// TestOldSourceLosesSession: the source restarts with another log between two fetches. The client
// connects again without an error, so only the lost session shows that.
func TestOldSourceLosesSession(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var down atomic.Bool
		restarted := make(chan struct{})
		restart := func(_ kmsg.Request, resp kmsg.Response) {
			if resp, ok := resp.(*kmsg.FetchResponse); ok && down.Swap(false) {
				<-restarted
				resp.ErrorCode, resp.Topics = kerr.FetchSessionIDNotFound.Code, nil
			}
		}
		network := memnet.New()
		a := startCluster(t, network, "a", nil)
		b := startClusterWith(t, network, "b", nil, func(conn net.Conn) net.Conn { return &editedBroker{Conn: &oldBroker{Conn: conn}, edit: restart} })
		a.createTopic("t", 1)
		a.write("t", 0, "a")
		b.mirror(a, "t")
		b.awaitCopy(a, "t")

		down.Store(true)
		time.Sleep(time.Second)
		_, err := a.admin.DeleteTopic(t.Context(), "t")
		must(t, err)
		a.createTopic("t", 1)
		a.write("t", 0, "x")
		a.write("t", 0, "y")
		close(restarted)
		b.expect("t", 0, "0:a")
		b.awaitProblem("t", 0, protocol.SourceTruncated)
	})
}

// An oldBroker is a connection whose response to a first request, ApiVersions, has the versions of
// Kafka 2.1.
type oldBroker struct {
	net.Conn
	request  *kmsg.ApiVersionsRequest // nil before the first write
	replaced bool
	unread   []byte
}

func (c *oldBroker) Write(b []byte) (int, error) {
	if c.request == nil {
		c.request = &kmsg.ApiVersionsRequest{Version: int16(binary.BigEndian.Uint16(b[6:]))}
		c.replaced = int16(binary.BigEndian.Uint16(b[4:])) != c.request.Key()
	}
	return c.Conn.Write(b)
}

func (c *oldBroker) Read(b []byte) (int, error) {
	if !c.replaced {
		c.replaced = true
		if err := c.replaceVersions(); err != nil {
			return 0, err
		}
	}
	if len(c.unread) == 0 {
		return c.Conn.Read(b)
	}
	n := copy(b, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

func (c *oldBroker) replaceVersions() error {
	head := make([]byte, 8) // the size and the correlation id
	if _, err := io.ReadFull(c.Conn, head); err != nil {
		return err
	}
	body := make([]byte, binary.BigEndian.Uint32(head)-4)
	if _, err := io.ReadFull(c.Conn, body); err != nil {
		return err
	}
	resp := c.request.ResponseKind().(*kmsg.ApiVersionsResponse)
	if err := resp.ReadFrom(body); err != nil {
		return err
	}
	old := kversion.V2_1_0()
	resp.ApiKeys = slices.DeleteFunc(resp.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return !old.HasKey(k.ApiKey) })
	for i := range resp.ApiKeys {
		resp.ApiKeys[i].MaxVersion, _ = old.LookupMaxKeyVersion(resp.ApiKeys[i].ApiKey)
	}
	c.unread = resp.AppendTo(head)
	binary.BigEndian.PutUint32(c.unread, uint32(len(c.unread)-4))
	return nil
}
