package broker_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/record"
	"ottla/test/testnode"
)

// TestRefusedFirstBatch: a new producer may begin with a later sequence, unless it will send the
// records of its first batch again.
func TestRefusedFirstBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, connect := testnode.StartInBubble(t, testnode.NewDisk(t), nil)
		defer testnode.MustClose(t, b)
		c := connect()
		c.CreateTopic("t", 1, "max.message.bytes", "1000")
		now := time.Now().UnixMilli()
		small, large, future := record.Record{Timestamp: now}, record.Record{Timestamp: now, Value: make([]byte, 1000)}, record.Record{Timestamp: 2 * now}
		for name, test := range map[string]struct {
			first        []record.Record
			corrupt      bool
			code, second *kerr.Error
		}{
			"a large record":   {first: []record.Record{large}, code: kerr.MessageTooLarge},
			"invalid records":  {first: []record.Record{small, future}, code: kerr.InvalidTimestamp},
			"a batch to split": {first: []record.Record{small, large}, code: kerr.MessageTooLarge, second: kerr.OutOfOrderSequenceNumber},
			"a batch to retry": {first: []record.Record{small}, corrupt: true, code: kerr.CorruptMessage, second: kerr.OutOfOrderSequenceNumber},
		} {
			id := &kmsg.InitProducerIDResponse{ProducerID: -1}
			testnode.Await(t, "a producer id", func() bool {
				id = testnode.Ask[*kmsg.InitProducerIDResponse](c, &kmsg.InitProducerIDRequest{Version: 1})
				return id.ErrorCode == 0
			})
			send := func(sequence int, corrupt bool, records ...record.Record) *kerr.Error {
				builder := record.NewBuilder(nil, record.BatchOptions{Producer: &record.ProducerState{ID: id.ProducerID, BaseSequence: int32(sequence)}})
				for _, r := range records {
					builder.Append(r)
				}
				batch := builder.Bytes()
				if corrupt {
					batch[len(batch)-1]++
				}
				return kerr.TypedErrorForCode(produceAt(c, 7, batch).ErrorCode)
			}
			synctest.Wait() // for the metadata that has the id's block
			if first, second := send(0, test.corrupt, test.first...), send(len(test.first), false, small); first != test.code || second != test.second {
				t.Errorf("%s: the first batch gets %v and the second %v, want %v and %v", name, first, second, test.code, test.second)
			}
		}
	})
}
