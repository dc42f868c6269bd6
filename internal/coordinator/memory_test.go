package coordinator

import (
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/capacity"
)

// TestTrackerFollowsLeadership: a broker is charged for the groups that it coordinates, and has the
// whole limit only while it leads all partitions that it hosts.
func TestTrackerFollowsLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, "ottla.memory.groups.bytes=30000")
		req := kmsg.NewPtrOffsetCommitRequest()
		req.Group, req.Topics = "g", []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 1)}}
		b.groups.Handle(auth.With(t.Context(), &auth.Session{Principal: auth.Principal{Type: auth.UserType, Name: "a"}}), req, func(kmsg.Response) {})
		synctest.Wait()
		tracker := b.trackers[capacity.Groups]
		charged := tracker.Usage().Held["User:a"]
		b.leader(2)
		if u := tracker.Usage(); u.Used != 0 || u.Limit != 20000 { // it usually leads two of three
			t.Errorf("as a follower: %+v", u)
		}
		b.leader(1)
		if u := tracker.Usage(); charged == 0 || u.Held["User:a"] != charged || u.Limit != 30000 {
			t.Errorf("as the leader again: %+v, and before %d bytes", u, charged)
		}
	})
}
