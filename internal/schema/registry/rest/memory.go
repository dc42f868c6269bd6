package rest

import (
	"context"
	"time"

	"ottla/internal/auth"
	"ottla/internal/schema/budget"
	"ottla/internal/schema/registry/state"
)

const (
	// freeBytes is the memory that a request may take at each stage without a lease. The number of
	// connections bounds that, and slow clients cannot block the requests that stay below it.
	freeBytes = 64 << 10
	// maxWait is how long after its start a request may still wait for memory. It leaves time to
	// respond within the listener's 30 seconds.
	maxWait = 20 * time.Second
	// copies is how often a text is in memory while it is decoded from JSON, or encoded.
	copies = 4
	// maxValues bounds the JSON values of a body, and valueBytes is the memory of a decoded one.
	maxValues, valueBytes = 100_000, 512
	// listedBytes is the memory for each version of the registry while a list is selected.
	listedBytes = 64
)

func (r *request) principal() string { return auth.From(r.ctx).Principal.String() }

// hold waits for memory, and keeps it until releaseMemory.
func (r *request) hold(pool *budget.Pool, bytes int64) error {
	if bytes <= freeBytes {
		return nil
	}
	ctx, cancel := context.WithDeadline(r.ctx, r.began.Add(maxWait))
	defer cancel()
	lease, err := pool.Acquire(ctx, r.principal(), bytes)
	r.leases = append(r.leases, lease)
	return err
}

func (r *request) releaseMemory() {
	for _, l := range r.leases {
		l.Release()
	}
	r.leases = nil
}

// compute is [budget.Pool.Do] for work that parses, prints or compares schemas.
func (r *request) compute(work func(*budget.Lease) error) error {
	ctx, cancel := context.WithDeadline(r.ctx, r.began.Add(maxWait))
	defer cancel()
	return r.Registry.Budget().Parsing.Do(ctx, r.principal(), work)
}

// listing returns a handler that waits for the memory to sort all versions.
func listing(handle func(*request) (any, error)) func(*request) (any, error) {
	return func(r *request) (any, error) {
		versions, err := read(r, func(s *state.State) (int, error) {
			_, versions := s.Size()
			return versions, nil
		})
		if err == nil {
			err = r.hold(r.Registry.Budget().Responses, listedBytes*int64(versions))
		}
		if err != nil {
			return nil, err
		}
		defer r.releaseMemory()
		return handle(r)
	}
}

// encodingBytes estimates the memory for sending a response. A list is encoded item by item, unless
// it is buffered.
func encodingBytes(response any, buffered bool) int64 {
	switch response := response.(type) {
	case string:
		return copies * int64(len(response))
	case schemaText:
		return copies * int64(len(response))
	case interface{ Size() int64 }:
		return copies * response.Size()
	case list:
		var largest, sum int64
		for item := range response {
			bytes := encodingBytes(item, false)
			if largest, sum = max(largest, bytes), sum+listedBytes; buffered {
				sum += bytes
			}
		}
		return largest + sum
	}
	return copies * listedBytes
}
