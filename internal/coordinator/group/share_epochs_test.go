package group

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordinator/share"
)

// TestLateRequestsOfDeletedShareGroup: a group is deleted and made again. Then copies of the old
// group's requests arrive, and a write of the partition's leader. None changes the new group.
func TestLateRequestsOfDeletedShareGroup(t *testing.T) {
	for _, restart := range []bool{false, true} {
		w := newShareWorld(t)
		w.topic("t", 1)
		key := share.Key{Group: "g", TopicID: w.ofTopic["t"]}
		var late []share.Op
		for _, req := range []kmsg.Request{alterShare("t-0@100"), alterShare("t-0@200"), &kmsg.DeleteGroupsRequest{Groups: []string{"g"}}} {
			w.do(req, "c")
			w.persist(func(op share.Op) share.Result {
				late = append(late, op)
				return w.ask(op)
			})
		}
		if len(late) != 3 || w.group() != nil {
			t.Fatalf("the group was not deleted, after %+v", late)
		}
		late = append(late, share.Op{Kind: share.Write, Key: key, State: share.State{StateEpoch: late[1].State.StateEpoch, StartOffset: 300}})
		if restart {
			w.restart()
		}
		w.do(alterShare("t-0@5"), "c")
		w.persist(w.ask)
		for _, op := range late {
			w.ask(share.Op{Kind: share.Read, Key: key})
			w.ask(op)
			if r := w.ask(share.Op{Kind: share.Read, Key: key}); r.Code != 0 || r.State.StartOffset != 5 {
				t.Fatalf("restart %t: after %+v the new group starts at %d, want 5: %v", restart, op, r.State.StartOffset, r.Err())
			}
		}
	}
}
