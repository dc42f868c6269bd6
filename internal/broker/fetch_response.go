package broker

import (
	"errors"
	"io"
	"slices"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/protocol"
	"ottla/internal/quota"
	"ottla/internal/storage"
	"ottla/internal/tiered"
	"ottla/internal/transport"
)

// answer completes the answer, from which the frame is written.
func (f *fetching) answer() transport.Response {
	f.frame.Reset(f.req.Version, f.r.Header.CorrelationID)
	f.frame.ErrorCode = f.errorCode
	if f.session == nil {
		return f
	}
	if f.session.kept {
		f.frame.SessionID = f.session.id
	}
	f.markRepairs()
	named := f.results[:0]
	for i := range f.results {
		r := &f.results[i]
		if !f.hasNews(r) {
			r.read.Slice.Release()
			if r.read.More {
				f.session.requeue(r.part)
			}
			continue
		}
		f.addPartition(r, len(named) == 0 || named[len(named)-1].want.topicID != r.want.topicID || named[len(named)-1].want.topic != r.want.topic)
		named = append(named, *r)
	}
	clear(f.results[len(named):])
	f.results = named
	if f.replica >= 0 {
		f.addSteady()
	}
	f.countBytes()
	if f.replica < 0 {
		f.broker.charge(f.ctx, f.r, quota.Fetch, f.bytes)
	}
	if !f.session.kept {
		f.session.close()
	}
	return f
}

// addPartition adds a partition to the frame. The partition stays dirty if it has, or may have,
// more than the answer.
func (f *fetching) addPartition(r *fetchResult, newTopic bool) {
	if newTopic {
		f.frame.Topic(r.want.topic, r.want.topicID)
	}
	f.frame.Partition(r.FetchPartition)
	if r.RecordsSize > 0 {
		r.from.CountSent(r.RecordsSize, f.replica)
	}
	if f.r.ErrorCode == 0 {
		f.r.ErrorCode = r.ErrorCode
	}
	if r.CurrentLeader.LeaderID >= 0 {
		f.nameNode(r.CurrentLeader.LeaderID)
	}
	if !f.session.kept {
		return
	}
	if r.read.Diverging != nil { // the follower only truncates, so the next response tells it all again
		f.session.noteSent(r.part, -1, -1, 0, steadyState{})
	} else {
		f.session.noteSent(r.part, r.HighWatermark, r.LogStartOffset, r.SyncTo, steadyState{r.read.Feed, r.read.End})
	}
	if r.err != nil || r.RecordsSize > 0 || r.read.More || r.read.Diverging != nil || r.read.ReadFrom != nil {
		f.session.requeue(r.part)
	}
}

// nameNode adds the address of a leader to the answer (KIP-951).
func (f *fetching) nameNode(id int32) {
	br := f.img.Broker(id)
	if br == nil {
		return
	}
	if e, ok := br.Endpoint(auth.From(f.ctx).Listener); ok {
		f.frame.Node(protocol.FetchNode{NodeID: id, Host: e.Host, Port: int32(e.Port), Rack: br.Rack})
	}
}

// Key implements transport.Response.
func (f *fetching) Key() int16 { return int16(kmsg.Fetch) }

var (
	_ transport.FrameWriter    = (*fetching)(nil)
	_ kmsg.ThrottleResponse    = (*fetching)(nil)
	_ kmsg.SetThrottleResponse = (*fetching)(nil)
)

// SetThrottle implements kmsg.SetThrottleResponse. The answer must be complete.
func (f *fetching) SetThrottle(millis int32) { f.frame.ThrottleMillis = millis }

// Throttle implements kmsg.ThrottleResponse. Source: KIP-219 raised Fetch to version 8.
func (f *fetching) Throttle() (millis int32, clientThrottles bool) {
	return f.frame.ThrottleMillis, f.req.Version >= 8
}

// A fetchPiece is bytes of an encoded response, and the records that follow them.
type fetchPiece struct {
	encoded []byte
	records storage.Slice
	key     fetchKey
	offset  int64 // that was fetched
}

// WriteFrame implements transport.FrameWriter.
func (f *fetching) WriteFrame(w *transport.FrameConn) error {
	pieces := f.encode(w)
	defer func() {
		f.stream.Close() // its loads use the pins
		for i := range pieces {
			pieces[i].records.Release()
		}
		f.recycle()
	}()
	for i := range pieces {
		p := &pieces[i]
		if _, err := w.Write(p.encoded); err != nil {
			return err
		}
		if p.records.Size() == 0 {
			continue
		}
		if err := f.sendRange(w, &p.records); err != nil {
			if errors.Is(err, tiered.ErrNotCached) {
				f.r.Note(transport.EvictedResponse)
			}
			return err
		}
		f.noteSent(p)
		p.records.Release()
	}
	return nil
}

// smallWork is up to how many partitions the work of a fetch takes less memory than its connection.
const smallWork = 8

// encode returns the pieces of the response, which take over the slices of the results.
//
// A consumer's response with large ranges may wait long for the disk or the socket, beside
// thousands of others. It keeps only a copy of its pieces: the work takes 30 times as much.
func (f *fetching) encode(w *transport.FrameConn) []fetchPiece {
	isLarge := false
	for _, part := range f.frame.Encode() {
		p := fetchPiece{encoded: part.Bytes}
		if part.Partition >= 0 {
			r := &f.results[part.Partition]
			p.records, p.key, p.offset, r.read.Slice = r.read.Slice, r.want.fetchKey, r.want.offset, storage.Slice{}
		}
		f.pieces, isLarge = append(f.pieces, p), isLarge || p.records.Size() > storage.SmallRange
	}
	if !isLarge || f.replica >= 0 || cap(f.results) <= smallWork {
		return f.pieces
	}
	pieces, encoded := slices.Clone(f.pieces), make([]byte, 0, f.frame.Size()-int64(f.bytes))
	for i := range pieces {
		encoded = append(encoded, pieces[i].encoded...)
		pieces[i].encoded = encoded[len(encoded)-len(pieces[i].encoded):]
	}
	f.session, f.img, f.near = nil, nil, nil
	f.endWork()
	w.Keep(len(encoded) + len(pieces)*int(unsafe.Sizeof(fetchPiece{})))
	return pieces
}

func (f *fetching) sendRange(w *transport.FrameConn, s *storage.Slice) error {
	if s.Size() <= storage.SmallRange {
		dst, err := w.Reserve(s.Size())
		if err == nil {
			_, err = s.ReadInto(dst)
		}
		return err
	}
	for at := 0; at < s.Size(); {
		n, err := f.stream.Next(f.ctx, f.r.Conn, s, at)
		if err == nil {
			err = w.SendFrom((*sliceSource)(s), int64(at), int64(n))
		}
		if err != nil {
			return err
		}
		at += n
	}
	return nil
}

// A sliceSource is a Slice that implements transport.Source.
type sliceSource storage.Slice

// SendTo implements transport.Source.
func (s *sliceSource) SendTo(w io.Writer, off, n int64) (int64, error) {
	return (*storage.Slice)(s).SendRange(w, int(off), int(n))
}

// Abandon implements transport.FrameWriter.
func (f *fetching) Abandon() { f.recycle() }
