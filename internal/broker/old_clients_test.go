package broker_test

import (
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/test/testnode"
)

// TestErrorsThatOldClientsDoNotKnow: one of two disks fails. Clients of old versions do not know
// the error for that. They are told one after which they look for another leader.
func TestErrorsThatOldClientsDoNotKnow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := testnode.NewDisk(t)
		b, connect, err := testnode.StartOnTwoDirs(t, disk, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer b.Close()
		c := connect()
		c.CreateTopic("t", 2)
		partition := int32(0)
		if _, err := disk.Stat("/b/t-0"); err != nil {
			partition = 1
		}
		testnode.BreakDisk(disk, "/b/")
		for version, want := range map[int16]*kerr.Error{3: kerr.NotLeaderForPartition, 4: kerr.KafkaStorageError} {
			req := testnode.ProduceRequest(uuid.Zero, partition, testnode.Batch(1))
			req.Version, req.Topics[0].Topic = version, "t"
			if code := testnode.Ask[*kmsg.ProduceResponse](c, req).Topics[0].Partitions[0].ErrorCode; code != want.Code {
				t.Errorf("Produce %d is answered with %v, want %v", version, kerr.ErrorForCode(code), want)
			}
		}
		synctest.Wait() // the partition is offline
		for version, want := range map[int16]*kerr.Error{5: kerr.NotLeaderForPartition, 6: kerr.KafkaStorageError} {
			req := testnode.FetchRequest(0, -1, testnode.From(uuid.Zero, partition, 0))
			req.Version, req.ReplicaID, req.Topics[0].Topic = version, -1, "t"
			if code := testnode.Ask[*kmsg.FetchResponse](c, req).Topics[0].Partitions[0].ErrorCode; code != want.Code {
				t.Errorf("Fetch %d is answered with %v, want %v", version, kerr.ErrorForCode(code), want)
			}
		}
	})
}
