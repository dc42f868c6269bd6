package mirror_test

import (
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
	"ottla/internal/transport/memnet"
	"ottla/test/testenv/disguise"
)

// TestOldSource: Kafka 2.1 has no topic ids, and compares no leader epochs in a fetch. The new
// topic has the old one's leader epoch and producer id, and is longer.
func TestOldSource(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New()
		a := startCluster(t, network, "a", nil)
		b := startClusterWith(t, network, "b", nil, disguise.Old)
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
		b := startClusterWith(t, network, "b", nil, func(conn net.Conn) net.Conn { return disguise.Edited(disguise.Old(conn), restart) })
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
		b.awaitProblem("t", 0, protocol.SourceTruncated)
		b.expect("t", 0, "0:a")
	})
}
