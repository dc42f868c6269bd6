package broker

import (
	"context"
	"hash/maphash"
	"slices"
	"sync"
	"time"
)

// A client does not tell the broker of a wrong CRC: it fetches the same offset again. The bytes may
// have become corrupt in the page cache, or another program may have read them from the disk, so
// that the log takes them for verified. So a batch that a connection keeps getting is verified.

const (
	// The records at an offset are verified after they were sent firstCheck times in a row, and
	// then after every checkEvery times. Clients also fetch once more what they have dropped in a
	// rebalance.
	firstCheck, checkEvery = 3, 64
	// maxSentOffsets bounds the partitions that are remembered for one connection.
	maxSentOffsets = 4096
)

// sentOffsets are the offsets from which one connection has last got the records of its partitions.
type sentOffsets struct {
	seed maphash.Seed
	mu   struct {
		sync.Mutex
		last map[uint64]sentOffset // by the hash of a fetchKey
	}
}

type sentOffset struct {
	offset int64
	times  int // in a row
}

// add notes that a partition's records were sent, and reports whether to verify them.
func (s *sentOffsets) add(partition fetchKey, offset int64) (verify bool) {
	key := maphash.Comparable(s.seed, partition)
	s.mu.Lock()
	defer s.mu.Unlock()
	last, known := s.mu.last[key]
	if !known && len(s.mu.last) >= maxSentOffsets {
		clear(s.mu.last)
	}
	if last.offset != offset {
		last = sentOffset{offset: offset}
	}
	last.times++
	s.mu.last[key] = last
	return last.times%checkEvery == firstCheck
}

// noteSent notes that the records of a piece were sent. If a consumer keeps fetching them, its
// next fetch verifies them. Followers ask for that themselves.
func (f *fetching) noteSent(p *fetchPiece) {
	if f.replica == consumerID && f.sentOffsets().add(p.key, p.offset) {
		p.records.MarkUnverified()
	}
}

// sentOffsets returns those of the fetch's connection.
func (f *fetching) sentOffsets() *sentOffsets {
	all, conn := &f.broker.sentOffsets, f.r.Conn
	if s, ok := all.Load(conn); ok {
		return s.(*sentOffsets)
	}
	s := &sentOffsets{seed: maphash.MakeSeed()}
	s.mu.last = map[uint64]sentOffset{}
	all.Store(conn, s)
	context.AfterFunc(f.ctx, func() { all.Delete(conn) })
	return s
}

// markRepairs gives a throttle time to a response that lacks records because of their repair. A
// mirror would otherwise take the empty responses for a gap that compaction has left, and skip it.
func (f *fetching) markRepairs() {
	if slices.ContainsFunc(f.results, func(r fetchResult) bool { return r.read.Repairing }) {
		f.r.Throttle(time.Millisecond)
	}
}
