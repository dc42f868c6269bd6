package controller

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
	"ottla/internal/quorum"
)

// TestLargeRequest: a request whose records do not fit into one batch goes out in several, and one
// with a record that no batch takes is refused. Neither costs the cluster its controller.
func TestLargeRequest(t *testing.T) {
	fs := vfs.NewMem()
	if err := fs.MkdirAll("data", 0o755); err != nil {
		t.Fatal(err)
	}
	n := openNode(t, fs, uuid.Random())
	defer func() { n.close(t) }()
	n.register(t, 1)
	alter := func(sizes ...int) *kmsg.AlterClientQuotasRequest {
		req := kmsg.NewPtrAlterClientQuotasRequest()
		req.SetVersion(1)
		for i, size := range sizes {
			user, name := kmsg.NewAlterClientQuotasRequestEntryEntity(), strings.Repeat(fmt.Sprint(i), size)
			user.Type, user.Name = quotaUser, &name
			op := kmsg.NewAlterClientQuotasRequestEntryOp()
			op.Key, op.Value = "producer_byte_rate", 1
			req.Entries = append(req.Entries, kmsg.AlterClientQuotasRequestEntry{Entity: []kmsg.AlterClientQuotasRequestEntryEntity{user}, Ops: []kmsg.AlterClientQuotasRequestEntryOp{op}})
		}
		return req
	}
	for i, entry := range ask[*kmsg.AlterClientQuotasResponse](t, n.controller, alter(3<<20, 3<<20, 3<<20, 10)).Entries {
		if entry.ErrorCode != 0 {
			t.Errorf("of 9 MiB of quotas, number %d was answered with error code %d", i, entry.ErrorCode)
		}
	}
	if code := ask[*kmsg.AlterClientQuotasResponse](t, n.controller, alter(9<<20)).Entries[0].ErrorCode; code != 44 {
		t.Errorf("a quota of 9 MiB was answered with error code %d, want POLICY_VIOLATION", code)
	}
	if _, active := n.controller.Active(); !active {
		t.Fatal("the controller is not active any more")
	}
	// The broker's registration and its answer, in an entry of their own, say that offsets are
	// still counted right.
	again := n.register(t, 2)
	if hb := ask[*kmsg.BrokerHeartbeatResponse](t, n.controller, heartbeatOf(1, again, again)); hb.ErrorCode != 0 || hb.IsFenced {
		t.Errorf("heartbeat with the epoch of the answer: %+v", hb)
	}
}

// TestFencingInTheMiddle: a broker of many partitions is fenced, and the leadership is lost when a
// part of that is committed. The next active controller drops the part and fences the broker anew.
func TestFencingInTheMiddle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, c := startLeading(t, time.Millisecond)
		epochs := map[int32]int64{}
		for id := range int32(2) {
			epochs[id] = ask[*kmsg.BrokerRegistrationResponse](t, c, registrationOf(id, 1)).BrokerEpoch
			ask[*kmsg.BrokerHeartbeatResponse](t, c, heartbeatOf(id, epochs[id], 1<<40))
		}
		const topics, partitions = 4, 10_000
		for i := range topics {
			create := creationOf(fmt.Sprint("t", i))
			create.Topics[0].NumPartitions, create.Topics[0].ReplicationFactor = partitions, 2
			if code := ask[*kmsg.CreateTopicsResponse](t, c, create).Topics[0].ErrorCode; code != 0 {
				t.Fatalf("create: error code %d", code)
			}
		}
		fence := func() (code int16) {
			hb := heartbeatOf(1, epochs[1], 1<<40)
			hb.WantFence = true
			return ask[*kmsg.BrokerHeartbeatResponse](t, c, hb).ErrorCode
		}

		q.setDelay(time.Hour)
		refused := make(chan int16)
		go func() { refused <- fence() }()
		synctest.Wait()
		q.commit()
		synctest.Wait()
		q.lose()
		if code := <-refused; code != 41 {
			t.Errorf("the heartbeat was answered with error code %d, want NOT_CONTROLLER", code)
		}
		if led, fenced := q.ledBy(t, 1); led != topics*partitions/2 || fenced {
			t.Errorf("after a part of it the broker leads %d partitions, fenced: %v; want all its %d", led, fenced, topics*partitions/2)
		}

		q.setDelay(time.Millisecond)
		q.lead(1, 3)
		synctest.Wait()
		if code := fence(); code != 0 {
			t.Errorf("error code %d", code)
		}
		if led, fenced := q.ledBy(t, 1); led != 0 || !fenced {
			t.Errorf("the broker leads %d partitions, fenced: %v; want none, and fenced", led, fenced)
		}
	})
}

func (q *fakeQuorum) setDelay(d time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.delay = d
}

// ledBy reads what was committed as a broker does, and returns how many partitions a broker leads
// and whether it is fenced.
func (q *fakeQuorum) ledBy(t *testing.T, id int32) (led int, fenced bool) {
	t.Helper()
	q.mu.Lock()
	defer q.mu.Unlock()
	loader := metadata.NewLoader(metadata.Empty)
	for i, m := range q.types {
		version, _ := records.MetadataRecordVersion(m, 33)
		_, err := loader.Batch(metadata.Batch{BaseOffset: int64(i), LastOffset: int64(i), Epoch: 1, Values: [][]byte{records.AppendMetadata(nil, m, version)}})
		if err != nil {
			t.Fatal(err)
		}
	}
	for topic := range loader.Image().Topics() {
		for _, p := range topic.Partitions() {
			if p.Leader == id {
				led++
			}
		}
	}
	return led, loader.Image().Broker(id).Fenced
}

// TestSplit: whatever the sizes of records, all are there once and in order, between the two that
// make a transaction of them, and no batch is larger than it must be.
func TestSplit(t *testing.T) {
	for _, sizes := range [][]int{{1}, {maxBatchBytes}, {1, maxRecordBytes, 1}, {maxBatchBytes / 2, maxBatchBytes / 2, maxBatchBytes / 2}, slices.Repeat([]int{1000}, 10_000)} {
		e := &entry{}
		var values [][]byte
		for i, size := range sizes {
			value := make([]byte, size)
			value[0] = byte(i)
			values = append(values, value)
		}
		e.add(make([]records.Message, len(sizes)), values)
		batches := e.split(33)
		var got [][]byte
		for i, batch := range batches {
			size := 0
			for _, v := range batch {
				size += len(v)
			}
			if size > maxBatchBytes && len(batch) > 1 || size > quorum.MaxBatchBytes || e.batches[i] != len(batch) {
				t.Errorf("batch %d of %d has %d records of %d bytes, counted as %d", i, len(batches), len(batch), size, e.batches[i])
			}
			got = append(got, batch...)
		}
		if len(batches) > 1 {
			got = got[1 : len(got)-1]
		}
		if !slices.EqualFunc(got, values, func(a, b []byte) bool { return &a[0] == &b[0] }) {
			t.Errorf("%d records came out as %d, or others", len(values), len(got))
		}
	}
}
