package producerstate

import (
	"time"

	"ottla/internal/record"
)

// keptBatches is how many of a producer's last batches are recognised when they come again
// (Kafka's ProducerStateEntry.NUM_BATCHES_TO_RETAIN).
const keptBatches = 5

// A Producer is what a partition knows of one idempotent producer.
type Producer struct {
	ProducerID            int64
	ProducerEpoch         int16
	LastSequence          int32 // -1 none
	LastTimestamp         int64 // ms
	CoordinatorEpoch      int32 // of the last transaction marker, -1 none
	CurrentTxnStartOffset int64 // -1 none open
}

// A sentBatch is one of a producer's last batches.
type sentBatch struct {
	lastOffset   int64
	lastSequence int32
	offsetDelta  int32 // last offset minus first
}

func (b *sentBatch) firstOffset() int64 { return b.lastOffset - int64(b.offsetDelta) }

// firstSequence wraps as sequences do, from 0 to 2³¹-1.
func (b *sentBatch) firstSequence() int32 {
	return int32((int64(b.lastSequence) - int64(b.offsetDelta)) & (1<<31 - 1))
}

// A producer is the state of one producer id: 112 bytes.
type producer struct {
	batches          [keptBatches]sentBatch // the oldest first
	lastTimestamp    int64                  // ms, of its last batch, as the client says
	lastWritten      int64                  // ms, when that was written, or read back after a crash
	txnFirst         int64                  // first offset of the open transaction, -1 none
	coordinatorEpoch int32
	epoch            int16 // -1 none known
	count            uint8 // of batches
}

func newProducer() *producer {
	return &producer{txnFirst: -1, coordinatorEpoch: -1, epoch: record.NoProducerEpoch, lastTimestamp: record.NoTimestamp, lastWritten: record.NoTimestamp}
}

// usualDelay is more than records are usually older, or newer, than when they are written.
const usualDelay = time.Hour

// savedTime returns what a snapshot says of when the producer wrote last: the timestamp of its last
// batch, as Apache's do. If it copies old records, or its clock is wrong, that would have it
// forgotten too early or too late, and the time of the write is saved.
func (p *producer) savedTime() int64 {
	if delay := p.lastWritten - p.lastTimestamp; max(delay, -delay) > usualDelay.Milliseconds() {
		return p.lastWritten
	}
	return p.lastTimestamp
}

func (p *producer) lastSequence() int32 {
	if p.count == 0 {
		return record.NoSequence
	}
	return p.batches[p.count-1].lastSequence
}

// setEpoch begins a new epoch, in which no batch is known.
func (p *producer) setEpoch(epoch int16) {
	if p.epoch != epoch {
		p.epoch, p.count = epoch, 0
	}
}

func (p *producer) add(b sentBatch) {
	if p.count == keptBatches {
		copy(p.batches[:], p.batches[1:])
		p.count--
	}
	p.batches[p.count] = b
	p.count++
}

// plain reports whether the producer has written no transaction here.
func (p *producer) plain() bool { return p.txnFirst < 0 && p.coordinatorEpoch < 0 }

func (p *producer) fence() record.Fence {
	return record.Fence{ProducerEpoch: p.epoch, CoordinatorEpoch: p.coordinatorEpoch, Open: p.txnFirst >= 0}
}

func (p *producer) state(id int64) Producer {
	return Producer{
		ProducerID: id, ProducerEpoch: p.epoch, LastSequence: p.lastSequence(), LastTimestamp: p.lastTimestamp,
		CoordinatorEpoch: p.coordinatorEpoch, CurrentTxnStartOffset: p.txnFirst,
	}
}

// follows reports whether a batch that begins with sequence first in the given epoch may come next.
func (p *producer) follows(epoch int16, first int32) bool {
	last := p.lastSequenceIn(epoch)
	return int64(first) == int64(last)+1 || first == 0 && last == 1<<31-1
}

// lastSequenceIn returns the last sequence of an epoch, or NoSequence if that is not the current
// one.
func (p *producer) lastSequenceIn(epoch int16) int32 {
	if epoch != p.epoch {
		return record.NoSequence
	}
	return p.lastSequence()
}
