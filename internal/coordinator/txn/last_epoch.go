package txn

import (
	"encoding/binary"

	"ottla/internal/coordinator/runner"
)

// lastEpochHeader is the record header in __transaction_state that holds transaction.lastEpoch, as
// a big-endian int16. Kafka's TransactionLogValue has no field for it, and its version 0 has no
// tagged fields either. A record without the header, such as Apache's, stands for noEpoch: then a
// retry of InitProducerId is fenced, which is safe.
const lastEpochHeader = "ottla.last.epoch"

// lastEpochHeaders returns the headers of a record whose transactional id has that last epoch.
func lastEpochHeaders(epoch int16) []runner.Header {
	if epoch == noEpoch {
		return nil
	}
	return []runner.Header{{Key: []byte(lastEpochHeader), Value: binary.BigEndian.AppendUint16(nil, uint16(epoch))}}
}

// parseLastEpoch is the reverse of lastEpochHeaders.
func parseLastEpoch(headers []runner.Header) int16 {
	for _, h := range headers {
		if string(h.Key) == lastEpochHeader && len(h.Value) == 2 {
			return int16(binary.BigEndian.Uint16(h.Value))
		}
	}
	return noEpoch
}
