package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// forProducerIDs is the purpose of the connection on which blocks are requested.
const forProducerIDs = "producer-ids"

// ProducerIDs gives out producer ids from blocks of a thousand, which the controller assigns to
// this broker (KIP-730). When a block is used up, one caller asks for the next and the others wait.
type ProducerIDs struct {
	allocate func(ctx context.Context) (first int64, count int32, err error)
	asking   chan struct{} // holds a token while a caller asks for a block

	mu struct {
		sync.Mutex
		next, end int64
	}
}

// NewProducerIDs returns the producer ids of a broker. It has no block yet.
func NewProducerIDs(l *Lifecycle) *ProducerIDs {
	return &ProducerIDs{allocate: l.allocateProducerIDs, asking: make(chan struct{}, 1)}
}

// Next returns an id that no broker has given out before.
func (p *ProducerIDs) Next(ctx context.Context) (int64, error) {
	for {
		if id, ok := p.take(); ok {
			return id, nil
		}
		select {
		case p.asking <- struct{}{}:
		case <-ctx.Done():
			return 0, ctx.Err()
		}
		err := p.refill(ctx)
		<-p.asking
		if err != nil {
			return 0, fmt.Errorf("allocate a block of producer ids: %w", err)
		}
	}
}

func (p *ProducerIDs) take() (id int64, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.next == p.mu.end {
		return 0, false
	}
	p.mu.next++
	return p.mu.next - 1, true
}

// refill gets the next block, unless another caller just did. The caller holds the token.
func (p *ProducerIDs) refill(ctx context.Context) error {
	p.mu.Lock()
	empty := p.mu.next == p.mu.end
	p.mu.Unlock()
	if !empty {
		return nil
	}
	first, count, err := p.allocate(ctx)
	if err != nil {
		return err
	}
	p.mu.Lock()
	p.mu.next, p.mu.end = first, first+int64(count)
	p.mu.Unlock()
	return nil
}

// allocateProducerIDs asks the controller for a block.
func (l *Lifecycle) allocateProducerIDs(ctx context.Context) (first int64, count int32, err error) {
	req := kmsg.NewPtrAllocateProducerIDsRequest()
	req.BrokerID, req.BrokerEpoch = l.view.NodeID, l.Epoch()
	answer, err := l.controllers.Attempt(ctx, forProducerIDs, req)
	if err != nil {
		return 0, 0, err
	}
	resp, ok := answer.(*kmsg.AllocateProducerIDsResponse)
	if !ok {
		return 0, 0, errors.New("the controller sent an unexpected response")
	}
	return resp.ProducerIDStart, resp.ProducerIDLen, kerr.ErrorForCode(resp.ErrorCode)
}
