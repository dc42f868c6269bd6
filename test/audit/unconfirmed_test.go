package audit_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/audit"
	"ottla/internal/base/vfs"
	"ottla/internal/protocol"
)

// In these tests a request fails, and takes effect all the same. The trail must name its client.

// stallOthers has the fsyncs of all nodes but the active controller hang for a time. That one then
// resigns, and its successor commits what it has proposed.
func (c *cluster) stallOthers(active int, d time.Duration) {
	resume := make(chan struct{})
	time.AfterFunc(d, func() { close(resume) })
	for id, disk := range c.disks {
		disk.Inject(func(op vfs.Op) error {
			if id != active && op.Kind == vfs.OpSync {
				<-resume
			}
			return nil
		})
	}
}

// expectNewest checks the text of the user admin's newest entry.
func (c *cluster) expectNewest(want string) {
	c.t.Helper()
	if got := text(c.entries(c.admin, audit.Filter{User: "admin"})[0]); got != want {
		c.t.Errorf("the newest entry is %q, want %q", got, want)
	}
}

func TestLateTrimAndUndeletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 1, map[string]string{
			"remote.log.storage.system.enable": "true", "ottla.remote.url": storeURL, "remote.log.manager.task.interval.ms": "1000",
			"rlmm.config.remote.log.metadata.topic.num.partitions": "1", "rlmm.config.remote.log.metadata.topic.replication.factor": "1",
			"rlmm.config.remote.log.metadata.topic.min.isr": "1",
		})
		c.createTopic("t", []int32{1}, "remote.storage.enable=true", "segment.ms=1000")
		for range 4 {
			c.produce("t", 1)
			c.wait(5 * time.Second)
		}
		for _, step := range []struct {
			req   kmsg.Request
			start int64
			entry string
		}{
			{&kmsg.DeleteRecordsRequest{TimeoutMillis: 1000, Topics: []kmsg.DeleteRecordsRequestTopic{{
				Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 2}}}}}, 2, "trim topic t: t:0 0>2 unconfirmed"},
			{&protocol.UndeleteRecordsRequest{Topic: "t", Partitions: []int32{0}, TimeoutMs: 1000}, 0, "undelete topic t: unconfirmed"},
		} {
			resume := c.stallRemoteMetadata()
			c.send(1, step.req)
			resume()
			c.wait(10 * time.Second)
			starts, err := c.admin.kadm.ListStartOffsets(t.Context(), "t")
			if c.ok(err); starts["t"][0].Offset != step.start {
				t.Fatalf("the log starts at %d, want %d", starts["t"][0].Offset, step.start)
			}
			c.expectNewest(step.entry)
		}
	})
}

// stallRemoteMetadata has node 1's writes to __remote_log_metadata hang until resume is called.
func (c *cluster) stallRemoteMetadata() (resume func()) {
	resumed := make(chan struct{})
	c.disks[1].Inject(func(op vfs.Op) error {
		if op.Kind == vfs.OpWrite && strings.Contains(op.Path, "__remote_log_metadata") {
			<-resumed
		}
		return nil
	})
	return func() { close(resumed) }
}

// TestTableDeletedDuringElection: the broker repeats the request, and either the next controller
// finds no table, or the client gives up first.
func TestTableDeletedDuringElection(t *testing.T) {
	for _, stall := range []time.Duration{4 * time.Second, time.Minute} {
		t.Run(stall.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, 3, map[string]string{"ottla.table.store.url": storeURL})
				table := protocol.TableSpec{Name: "t", Topic: "t", Mode: protocol.TableAppend}
				active := int(c.admin.Controller(t.Context()))
				c.createTopic("t", []int32{int32(active)})
				c.wait(time.Second) // another broker may have responded
				c.send(active, &protocol.AlterTableRequest{Op: protocol.CreateTable, Spec: table})
				deletion := &protocol.AlterTableRequest{Op: protocol.DeleteTable, Spec: table}
				_, err := c.user("shop").client.Broker(active).Request(t.Context(), deletion)
				c.ok(err)
				c.expect(c.admin, audit.Filter{Type: audit.Table}, "create table t") // shop may not see the table

				c.stallOthers(active, stall)
				_, _ = c.admin.client.Broker(active).Request(t.Context(), deletion) // either outcome is possible
				c.wait(stall + 20*time.Second)
				c.expect(c.admin, audit.Filter{Type: audit.Table, User: "admin"}, "create table t, delete table t")
			})
		})
	}
}

func TestVoterRemovedDuringElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 3, nil)
		active := int(c.admin.Controller(t.Context()))
		removal := new(kmsg.RemoveRaftVoterRequest)
		for _, v := range c.nodes[active].Controller().Voter().Voters() {
			if int(v.NodeID) != active {
				removal.VoterID, removal.VoterDirectoryID = v.NodeID, v.DirectoryID
			}
		}
		c.stallOthers(active, 4*time.Second)
		_, _ = c.admin.client.Broker(active).Request(t.Context(), removal) // either outcome is possible
		c.wait(20 * time.Second)
		if voters := c.nodes[active].Controller().Voter().Voters(); len(voters) != 2 {
			t.Fatalf("the voters are %+v", voters)
		}
		if len(c.entries(c.admin, audit.Filter{Type: audit.Controller, User: "admin"})) == 0 {
			t.Error("the trail has no entry")
		}
	})
}
