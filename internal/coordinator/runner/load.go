package runner

import (
	"errors"
	"fmt"
	"time"

	"ottla/internal/protocol/records"
	"ottla/internal/record"
)

// load replays the log into a new machine, and begins to serve. The caller has the turn.
func (p *partition[Op]) load() error {
	if err := p.log.Ready(p.ctx); err != nil {
		return fmt.Errorf("wait for the partition: %w", err)
	}
	select {
	case p.runner.loading <- struct{}{}:
		defer func() { <-p.runner.loading }()
	case <-p.ctx.Done():
		return p.ctx.Err()
	}
	p.known = p.runner.current.Load()
	p.newMachine()
	p.parked = map[Ticket]func(any, error){}
	if err := p.replay(); err != nil {
		p.dropMachine()
		return err
	}
	p.hold(p.machine.Loaded(time.Now()))
	p.mu.Lock()
	p.mu.state = serving
	p.mu.Unlock()
	return nil
}

// replay reads the log from its start to its end.
func (p *partition[Op]) replay() error {
	offset, end := p.log.Bounds()
	var buf []byte
	for offset < end && p.ctx.Err() == nil {
		b, err := p.log.Read(offset, p.known.LoadBufferBytes, buf)
		if err != nil {
			return fmt.Errorf("read at offset %d: %w", offset, err)
		}
		if len(b) == 0 {
			break
		}
		buf = b[:0]
		next, err := p.replayBatches(b, offset)
		if err != nil {
			return fmt.Errorf("replay from offset %d (ottla log dump shows the records): %w", offset, err)
		}
		if next <= offset {
			return fmt.Errorf("replay from offset %d: no whole batch in %d bytes", offset, len(b))
		}
		offset = next
	}
	p.end = max(offset, end)
	return p.ctx.Err()
}

// replayBatches replays the whole batches in b that begin at an offset or hold it, and returns the
// offset after the last.
func (p *partition[Op]) replayBatches(b []byte, from int64) (next int64, err error) {
	next = from
	for len(b) >= record.HeaderSize {
		h, err := record.ParseHeader(b)
		if err != nil {
			return 0, err
		}
		if len(b) < h.Size() {
			break
		}
		batch := b[:h.Size()]
		b = b[h.Size():]
		if h.NextOffset() <= from {
			continue
		}
		if err := record.CheckCRC(batch); err != nil {
			return 0, err
		}
		if err := p.replayBatch(batch, &h); err != nil {
			return 0, err
		}
		next = h.NextOffset()
	}
	return next, nil
}

func (p *partition[Op]) replayBatch(batch []byte, h *record.Header) error {
	if h.Attributes.Control() {
		marker, ok, err := record.ParseEndTxnMarker(batch)
		if ok && err == nil {
			p.machine.Replay(Record{Time: time.UnixMilli(h.MaxTimestamp), Txn: &Txn{ProducerID: h.ProducerID, ProducerEpoch: h.ProducerEpoch, End: &marker}})
		}
		return err
	}
	var txn *Txn
	if h.Attributes.Transactional() {
		txn = &Txn{ProducerID: h.ProducerID, ProducerEpoch: h.ProducerEpoch}
	}
	return record.Iterate(batch, func(r record.Record) error {
		k, v, err := p.runner.options.Decode(r.Key, r.Value)
		if unknown, ok := errors.AsType[*records.UnknownError](err); ok && unknown.Message == nil {
			return nil // a newer release keeps this kind of record here
		}
		if err != nil {
			return fmt.Errorf("record at offset %d: %w", r.Offset, err)
		}
		p.machine.Replay(Record{Key: k, Value: v, Time: time.UnixMilli(r.Timestamp), Headers: r.Headers, Txn: txn})
		return nil
	})
}
