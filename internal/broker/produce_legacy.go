package broker

import (
	"sync"

	"ottla/internal/record"
)

// firstBatchVersion is the version from which Produce must have record batches. As in Apache Kafka,
// earlier ones may have any format.
const firstBatchVersion = 3

// A convertedBatch has the memory of the batch that a message set has become, until it is appended.
type convertedBatch struct{ bytes []byte }

var convertedBatches = sync.Pool{New: func() any { return new(convertedBatch) }}

// convert returns a message set as a batch, and adapts the rules to that.
func (c *convertedBatch) convert(rules *record.Produce, set []byte) ([]byte, error) {
	batch, err := rules.Convert(c.bytes, set)
	if err == nil {
		c.bytes = batch
	}
	rules.NoZstd = false // the topic has chosen the codec
	return batch, err
}
