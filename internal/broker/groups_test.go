package broker_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/vfs"
	"ottla/internal/protocol/records"
	"ottla/test/testnode"
)

// TestGroupsWhileTheirPartitionMoves: the groups of a partition that moves to another log directory
// go on. Whoever commits at the last moment of the move waits for its end.
func TestGroupsWhileTheirPartitionMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := testnode.NewDisk(t)
		b, connect, err := testnode.StartOnTwoDirs(t, disk, map[string]string{"offsets.topic.num.partitions": "1", "group.initial.rebalance.delay.ms": "5000"})
		if err != nil {
			t.Fatal(err)
		}
		defer testnode.MustClose(t, b)
		member, other := connect(), connect()
		other.CreateTopic("t", 1)
		other.AwaitCoordinator("g")
		join := kmsg.NewPtrJoinGroupRequest()
		join.SetVersion(3)
		join.Group, join.ProtocolType, join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = "g", "consumer", 10_000, 10_000
		join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
		member.Send(join)
		synctest.Wait()

		to, moved := "/a", make(chan struct{})
		if _, err := disk.Stat("/a/" + records.GroupTopic + "-0"); err == nil {
			to = "/b"
		}
		disk.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpRename && strings.HasPrefix(op.Path, to+"/"+records.GroupTopic) {
				<-moved
			}
			return nil
		})
		if err := b.Broker().Replicas.Move(records.GroupTopic, 0, to); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		commit := testnode.CommitRequest("h", 5)
		other.Send(commit)
		synctest.Wait()
		close(moved)
		if code := testnode.ResponseTo[*kmsg.OffsetCommitResponse](other, commit).Topics[0].Partitions[0].ErrorCode; code != 0 {
			t.Errorf("a commit was answered with %v", kerr.ErrorForCode(code))
		}
		if code := testnode.ResponseTo[*kmsg.JoinGroupResponse](member, join).ErrorCode; code != 0 {
			t.Errorf("a member that was joining was answered with %v", kerr.ErrorForCode(code))
		}
	})
}

// TestMorePartitionsForGroups: a group is found by its id and the number of partitions of
// __consumer_offsets. With another number it would not find its offsets, so that cannot be changed.
func TestMorePartitionsForGroups(t *testing.T) {
	c := testnode.Dial(t, testnode.Start(t, testnode.NewDisk(t), nil))
	c.CreateTopic("t", 1)
	c.CommitOffset("g", 5)

	more := &kmsg.CreatePartitionsRequest{Version: 3, TimeoutMillis: 5000, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: records.GroupTopic, Count: 7}}}
	if code := testnode.Ask[*kmsg.CreatePartitionsResponse](c, more).Topics[0].ErrorCode; code != kerr.InvalidPartitions.Code {
		t.Errorf("CreatePartitions was answered with %v", kerr.ErrorForCode(code))
	}
	fetch := &kmsg.OffsetFetchRequest{Version: 7, Group: "g", Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}}}
	var resp *kmsg.OffsetFetchResponse
	testnode.Await(t, "the offsets", func() bool { resp = testnode.Ask[*kmsg.OffsetFetchResponse](c, fetch); return resp.ErrorCode == 0 })
	if got := resp.Topics[0].Partitions[0].Offset; got != 5 {
		t.Errorf("the committed offset is %d, want 5", got)
	}
}
