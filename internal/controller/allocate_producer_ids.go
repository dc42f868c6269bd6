package controller

import (
	"encoding/binary"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/protocol/records"
)

// producerIDBlock is how many producer ids a broker gets at once. Source:
// ProducerIdsBlock.PRODUCER_ID_BLOCK_SIZE.
const producerIDBlock = 1000

// firstProducerID returns where a cluster begins to give out producer ids, by a random id. Apache
// Kafka begins at 0. But topics that are restored from remote storage have records of the lost
// cluster's producers, which are easier to tell from new ones if their ids differ.
func firstProducerID(random uuid.UUID) int64 {
	n := int64(binary.BigEndian.Uint64(random[:]) >> 16) // JSON numbers are exact up to 1<<53
	return n - n%producerIDBlock
}

// allocateProducerIDs gives a broker the next block of producer ids.
func (t *turn) allocateProducerIDs(req *kmsg.AllocateProducerIDsRequest) answer {
	resp := req.ResponseKind().(*kmsg.AllocateProducerIDsResponse)
	start := t.image().NextProducerID
	if start < 0 {
		start = firstProducerID(t.newID())
	}
	err := t.checkBroker(req.BrokerID, req.BrokerEpoch)
	switch {
	case t.image().Broker(req.BrokerID) == nil:
		err = refuse(kerr.BrokerIDNotRegistered, "no broker with id %d is registered", req.BrokerID)
	case err == nil && start > math.MaxInt64-producerIDBlock:
		err = refuse(kerr.UnknownServerError, "all producer ids are used up")
	}
	if err != nil {
		resp.ErrorCode, _ = codeOf(err)
		return reply(resp)
	}
	t.emit(&records.ProducerIdsRecord{BrokerID: req.BrokerID, BrokerEpoch: req.BrokerEpoch, NextProducerID: start + producerIDBlock})
	resp.ProducerIDStart, resp.ProducerIDLen = start, producerIDBlock
	return reply(resp)
}
