package broker

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/errcode"
	"ottla/internal/record"
	"ottla/internal/replica"
)

// excuseFirstBatch lets a producer begin with a later sequence, if err refuses its first batch for
// good. aiokafka uses up the sequences of such a batch, and begins no new epoch. See
// [producerstate.State.CheckFirst].
//
// A batch of several records that is too large may still come: the Java client splits it and sends
// the parts, which its later batches must not overtake.
func excuseFirstBatch(part *replica.Partition, batch []byte, err error) {
	h, unreadable := record.ParseHeader(batch)
	if unreadable != nil || !h.HasProducer() || h.BaseSequence != 0 {
		return
	}
	code := kerr.ErrorForCode(errcode.Of(err))
	if kerr.IsRetriable(code) || errors.Is(code, kerr.UnknownServerError) || errors.Is(code, kerr.MessageTooLarge) && h.Count > 1 {
		return
	}
	part.UntrackProducer(h.ProducerID)
}
