package broker

import (
	"context"
	"errors"
	"io/fs"
	"sync"
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/broker/hosting"
	"ottla/internal/errcode"
	"ottla/internal/host/localapi"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/quota"
	"ottla/internal/replica"
	"ottla/internal/storage"
	"ottla/internal/tiered"
	"ottla/internal/transport"
)

// Replica ids of clients that are not followers.
const (
	consumerID      int32 = -1
	debugConsumerID int32 = -2 // may read from any replica
)

// fetchReplica returns the broker id of the follower that fetches, or
// consumerID or debugConsumerID.
func fetchReplica(req *kmsg.FetchRequest) int32 {
	if req.Version >= 15 {
		return req.ReplicaState.ID
	}
	return req.ReplicaID
}

// fetch answers with the records of the session's dirty partitions, or waits until there are
// enough. The answer pins ranges of segments and sends them from the file to the socket.
func (b *Broker) fetch(ctx context.Context, r *transport.Request) (transport.Response, transport.Pending) {
	req := r.Body.(*kmsg.FetchRequest)
	f := fetches.Get().(*fetching)
	f.broker, f.ctx, f.r, f.req, f.replica, f.now = b, ctx, r, *req, fetchReplica(req), time.Now()
	f.asksCompaction = f.replica == consumerID && protocol.AsksCompaction(req)
	f.waiter.wake = r.Wake
	f.fetchWork = fetchWorks.Get().(*fetchWork)
	if err := f.check(); err != nil {
		return f.refuse(err), nil
	}
	if f.stranger && req.SessionEpoch == initialEpoch { // its session could displace a consumer's
		req.SessionEpoch = finalEpoch
	}
	var err error
	if f.session, err = b.sessions.resolve(auth.From(ctx).Principal, req, f.now); err != nil {
		if f.takesSteady && errors.Is(err, errAcknowledged) {
			unexpected(b.logger, "fetch", err)
		}
		f.errorCode, r.ErrorCode = errcode.Of(err), errcode.Of(err)
		return f.answer(), nil
	}
	f.req.Topics, f.req.ForgottenTopics = nil, nil // the session knows them
	f.deadline = f.now
	if f.session.size() > 0 { // else there is nothing to wait for
		f.deadline = f.now.Add(time.Duration(req.MaxWaitMillis) * time.Millisecond)
	}
	if !f.collect(f.now) {
		return nil, f
	}
	f.confirmOutOfRange() // Poll must not block; after a wait the consumer has to ask again
	return f.answer(), nil
}

// A fetching is a Fetch that is being handled. It is a transport.Pending while it waits, and a
// transport.FrameWriter once it has an answer. After that it is reused.
type fetching struct {
	broker  *Broker
	ctx     context.Context
	r       *transport.Request
	req     kmsg.FetchRequest // without topics once session is set
	session *session
	waiter  fetchWaiter
	replica int32
	// stranger says that the client fetches as a replica and may not.
	stranger bool
	// takesSteady says that the follower takes steady partitions.
	takesSteady bool
	// asksCompaction says that the consumer is a mirror, which needs the compaction marks.
	asksCompaction bool
	now            time.Time

	deadline  time.Time
	syncs     fetchSyncs
	errorCode int16

	img    *metadata.Image
	near   func(broker int32) bool // see nearer
	left   int                     // bytes that the answer may still hold
	bytes  int                     // bytes found
	spared int                     // see storage.Slice.Spared
	ranges int                     // that they are in, see addRange
	urgent bool
	// overQuota says that the consumer has had too much already, and gets no records.
	overQuota bool
	// tellsHighWatermarks says that a follower gets those too that have no records with them.
	tellsHighWatermarks bool
	stream              storage.Stream // of the results
	*fetchWork
}

// A fetchWork is the memory that a fetch reads partitions with. It grows with their number, so a
// fetch that waits has none.
type fetchWork struct {
	candidates []candidate
	results    []fetchResult
	steady     steadyWork
	pieces     []fetchPiece
	frame      protocol.FetchFrame
}

// A fetchResult is the outcome for one partition.
type fetchResult struct {
	candidate
	protocol.FetchPartition
	from *replica.Partition // nil if there is no replica to read
	read replica.ReadResult
	err  error
	// unconfirmed is the error that replaces err if the leader is confirmed, see confirmOutOfRange.
	unconfirmed error
}

var (
	fetches    = sync.Pool{New: func() any { return new(fetching) }}
	fetchWorks = sync.Pool{New: func() any { return new(fetchWork) }}
)

// check returns an error if the request as a whole is invalid.
func (f *fetching) check() error {
	switch {
	case f.req.MaxBytes < 0, f.req.IsolationLevel != 0 && f.req.IsolationLevel != 1:
		return kerr.InvalidRequest
	case f.replica >= 0 && !f.broker.authorizer.AllowsCluster(f.ctx, auth.ClusterAction):
		f.stranger = true
	case f.replica >= 0:
		f.r.Conn.MarkNode()
		_, offers := protocol.Acknowledged(&f.req)
		f.takesSteady = offers && f.req.Version >= 15
		if protocol.IsDiskFull(&f.req) {
			f.broker.Replicas.FollowerIsFull(f.replica)
		}
	}
	return nil
}

// refuse answers a request that is invalid as a whole. Up to version 12 each partition has the
// error too. Versions before 7 have no other place for it, and a client would take the answer for
// an empty one. Source: FetchRequest.getErrorResponse.
func (f *fetching) refuse(err error) transport.Response {
	f.errorCode, f.r.ErrorCode = errcode.Of(err), errcode.Of(err)
	f.answer()
	if f.req.Version > 12 {
		return f
	}
	for i := range f.req.Topics {
		t := &f.req.Topics[i]
		f.frame.Topic(t.Topic, t.TopicID)
		for j := range t.Partitions {
			p := protocol.NewFetchPartition(t.Partitions[j].Partition)
			p.ErrorCode, p.AbortedTransactions = f.errorCode, []kmsg.FetchResponseTopicPartitionAbortedTransaction{}
			f.frame.Partition(p)
		}
	}
	return f
}

// Deadline implements transport.Pending.
func (f *fetching) Deadline() time.Time { return f.syncs.deadline(f.deadline) }

// Bytes implements transport.Pending. The cache limits the sessions that live on.
func (f *fetching) Bytes() int64 {
	n := int64(unsafe.Sizeof(*f)) + f.syncs.bytes()
	if !f.session.kept {
		n += int64(f.session.room) * partitionBytes
	}
	return n
}

// Poll implements transport.Pending.
func (f *fetching) Poll(now time.Time) (transport.Response, bool) {
	if !f.collect(now) {
		return nil, false
	}
	return f.answer(), true
}

// collect reads the dirty partitions, and reports whether to respond now: if they have enough
// records, if one has an error, or if the time is over. Only an error overrides [fetchSyncs].
func (f *fetching) collect(now time.Time) bool {
	if f.fetchWork == nil { // it has waited
		f.fetchWork = fetchWorks.Get().(*fetchWork)
		f.urgent = f.syncs.prune(now)
	}
	f.now, f.img = now, f.broker.view.Image()
	f.near = f.nearer()
	f.left, f.ranges = int(min(f.req.MaxBytes, int32(f.broker.view.Config().Int("fetch.max.bytes")))), 0
	if f.replica < 0 && f.broker.quotas.Rules() != nil {
		f.heedQuota()
	}
	f.lookAtDirty()
	if f.awaitsSyncs() || f.bytes+f.spared < int(f.req.MinBytes) && !f.urgent && now.Before(f.deadline) {
		f.putBack()
		return false
	}
	f.session.idle(&f.waiter)
	return true
}

// lookAtDirty reads the dirty partitions, until the response is full.
func (f *fetching) lookAtDirty() {
	steady := false
	if f.replica >= 0 {
		now := f.now
		if !now.Before(f.deadline) { // a fetch that is ended early is given its deadline as the time
			now = time.Now()
		}
		f.tellsHighWatermarks = f.session.markHighWatermarks(now, f.deadline, time.Duration(f.req.MaxWaitMillis)*time.Millisecond)
		steady = f.beginRound(now)
		defer f.steady.round.End()
	}
	f.candidates = f.session.take(f.candidates[:0], &f.waiter)
	for i := range f.candidates {
		if f.left <= 0 && f.bytes > 0 && f.incremental() {
			f.requeue(f.candidates[i:]) // the next fetch begins with them
			break
		}
		if c := &f.candidates[i]; !steady || !f.lookSteady(c) {
			f.steady.round.End() // look may wait for a disk
			f.look(*c)
			if len(f.results)%looksPerCheck == 0 && time.Since(f.now) > slowPlan && f.r.Conn.Err() != nil {
				f.left, f.urgent = 0, true // further looks read nothing
			}
		}
	}
}

// A fetch that has been looking at partitions for slowPlan waits for a disk. After every
// looksPerCheck of them, it asks whether its client is still there.
const slowPlan, looksPerCheck = 10 * time.Millisecond, 8

// heedQuota bounds the answer by the consumer's quota. A delay alone would not do: it holds for one
// connection only, and after a large answer it would last for minutes.
func (f *fetching) heedQuota() {
	client := localapi.ChargedClient(f.ctx)
	most, limited := f.broker.quotas.Burst(quota.Fetch, client)
	if !limited {
		return
	}
	f.left = int(min(float64(f.left), most))
	if d := f.broker.quotas.Charge(quota.Fetch, client, 0, time.Now()); d > 0 {
		f.r.Throttle(d)
		f.left, f.urgent, f.overQuota = 0, true, true
	}
}

// incremental reports whether the answer has only the partitions with news.
func (f *fetching) incremental() bool {
	return f.req.Version >= 7 && f.req.SessionEpoch != initialEpoch && f.req.SessionEpoch != finalEpoch
}

// putBack releases the results. Partitions with news stay dirty, so that they are read again.
func (f *fetching) putBack() {
	for i := range f.results {
		r := &f.results[i]
		if f.hasNews(r) || r.read.More {
			f.session.requeue(r.part)
		}
	}
	for i := range f.steady.results {
		f.session.requeue(f.steady.results[i].part)
	}
	f.release()
	f.bytes, f.spared, f.urgent = 0, 0, false
}

// release unpins what is pinned, and ends the work.
func (f *fetching) release() {
	f.stream.Close()
	if f.replica < 0 && f.ranges > 1 {
		f.broker.moreRanges.Add(int64(1 - f.ranges))
	}
	f.ranges = 0
	f.endWork()
}

// endWork gives the memory for reading partitions to other fetches. It releases the slices that the
// results still have.
func (f *fetching) endWork() {
	w := f.fetchWork
	if w == nil {
		return
	}
	for i := range w.results {
		w.results[i].read.Slice.Release()
	}
	clear(w.pieces)
	clear(w.results)
	clear(w.candidates)
	w.results, w.candidates, w.pieces = w.results[:0], w.candidates[:0], w.pieces[:0]
	w.steady.reset()
	w.frame.Reset(0, 0)
	fetchWorks.Put(w)
	f.fetchWork = nil
}

func (f *fetching) requeue(candidates []candidate) {
	f.session.mu.Lock()
	defer f.session.mu.Unlock()
	for _, c := range candidates {
		f.session.queueLocked(c.part)
	}
}

// hasNews reports whether the answer must have the partition.
func (f *fetching) hasNews(r *fetchResult) bool {
	return !f.incremental() || r.err != nil || r.RecordsSize > 0 || r.read.Diverging != nil || r.read.ReadFrom != nil ||
		r.HighWatermark != r.sentHighWatermark || r.LogStartOffset != r.sentLogStart || r.asksToSync()
}

// asksToSync reports whether the answer is the first to ask a follower to sync its log so far.
func (r *fetchResult) asksToSync() bool { return r.SyncTo > 0 && r.SyncTo != r.sentSyncTo }

// look reads a partition and adds the result.
func (f *fetching) look(c candidate) {
	f.results = append(f.results, fetchResult{candidate: c, FetchPartition: protocol.NewFetchPartition(c.want.partition)})
	r := &f.results[len(f.results)-1]
	var err error
	if r.from, err = f.find(r); err != nil {
		r.part.unfollow()
		f.failed(r, err)
		return
	}
	r.part.follow(r.from, f.interestIn(r)) // before the read, so that no news is missed
	pending, waits := f.pendingSync(r)
	if r.read, err = f.read(r); err != nil {
		f.failed(r, err)
		return
	}
	if waits && r.reachesEnd() {
		f.syncs.add(pending)
	}
	r.HighWatermark, r.LastStableOffset, r.LogStartOffset = r.read.HighWatermark, r.read.LastStableOffset, r.read.LogStartOffset
	r.RecordsSize, r.SyncTo, r.Compaction = r.read.Slice.Size(), r.read.SyncTo, r.read.Compaction
	r.Arrival = r.read.Arrival
	if r.OpenTxns = r.read.OpenTxns; len(r.OpenTxns) > 0 && r.HighWatermark != r.sentHighWatermark {
		f.urgent = true // a new follower may be joining the ISR by this fetch
	}
	if d := r.read.Diverging; d != nil {
		r.DivergingEpoch = protocol.EpochEndOffset{Epoch: d.Epoch, EndOffset: d.Offset}
		f.urgent = true
	}
	if id := r.read.ReadFrom; id != nil {
		r.PreferredReadReplica = *id
		f.urgent = true
	}
	if f.broker.rackAware && f.replica >= 0 && r.HighWatermark != r.sentHighWatermark {
		f.deadline = earlier(f.deadline, f.now.Add(highWatermarkDelay))
	}
	if r.read.Held > 0 { // then the follower is answered without records, and asks again
		f.deadline = earlier(f.deadline, f.now.Add(r.read.Held))
	}
	if f.req.IsolationLevel == 1 {
		r.AbortedTransactions = aborted(r.read)
	}
	// No records will be added to an older segment, so the reader can go on with the next
	// one (DelayedFetch).
	f.urgent = f.urgent || r.read.Older || r.asksToSync() && f.session.kept // else it would be asked again and again
	f.addRecords(r)
}

// addRecords counts the records of a result. Once the response is full, what is left comes with
// the next fetch.
func (f *fetching) addRecords(r *fetchResult) {
	s := &r.read.Slice
	if s.Size() == 0 {
		// What is left of the response is too small for this batch, and likely for the others. A
		// look at each would read its header, perhaps from the disk.
		if r.read.More && !r.read.Repairing && r.read.Held == 0 && f.bytes > 0 && f.left < int(r.want.maxBytes) {
			f.left, f.urgent = 0, true
		}
		return
	}
	f.bytes, f.spared, f.left = f.bytes+s.Size(), f.spared+s.Spared, f.left-s.Size()
	if hasShare := f.stream.Add(f.broker.reads, s); f.addRange() || hasShare && f.replica < 0 {
		f.left, f.urgent = 0, true
	}
}

// consumersShare is how many answers with maxRanges ranges consumers may have together. They keep
// half of the cache of open segments then.
const consumersShare = 4

// addRange counts a range of records, and reports whether the answer may have no more. An answer
// keeps its segments open until it is sent. Consumers that read nothing would otherwise leave no
// room for a segment that somebody wants to write to. From then on each answer has one range,
// and slow readers have to give way.
func (f *fetching) addRange() (full bool) {
	f.ranges++
	if f.replica >= 0 {
		return f.ranges >= f.broker.maxRanges
	}
	if f.ranges > 1 {
		f.broker.moreRanges.Add(1)
	}
	// The ranges of many responses may be in the same few segments.
	if min(f.broker.moreRanges.Load(), f.broker.dirs.Segments.Len()) >= int64(consumersShare*f.broker.maxRanges) {
		f.broker.Symptoms.NoteShortenedFetch()
		f.r.Note(transport.ShortenedFetch)
		return true
	}
	return f.ranges >= f.broker.maxRanges
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

// find returns the replica of a partition, or an error if the client may not read it.
func (f *fetching) find(r *fetchResult) (*replica.Partition, error) {
	byID := f.req.Version >= 13
	topic := topicIn(f.img, byID, r.want.topic, r.want.topicID)
	switch {
	case f.stranger:
		return nil, kerr.TopicAuthorizationFailed
	case topic == nil && byID:
		return nil, kerr.UnknownTopicID
	case topic == nil && f.replica < 0 && !f.broker.authorizer.AllowsTopic(f.ctx, auth.Read, r.want.topic):
		return nil, kerr.TopicAuthorizationFailed
	case topic == nil:
		return nil, kerr.UnknownTopicOrPartition
	case f.replica < 0 && !f.broker.authorizer.AllowsTopic(f.ctx, auth.Read, topic.Name):
		return nil, kerr.TopicAuthorizationFailed
	}
	return hosting.Locate(f.broker.Replicas, topic, r.want.partition)
}

func (f *fetching) read(r *fetchResult) (replica.ReadResult, error) {
	o := replica.ReadOptions{
		// A first batch is returned even if it is too large, or the client could never continue.
		Offset: r.want.offset, MaxBytes: max(0, min(int(r.want.maxBytes), f.left)), MinOne: f.bytes == 0 && !f.overQuota,
		LeaderEpoch: r.want.leaderEpoch, LastFetchedEpoch: r.want.lastFetchedEpoch, Isolation: replica.Isolation(f.req.IsolationLevel),
		AnyReplica: f.replica == debugConsumerID || f.replica == consumerID && f.req.Version >= 11, // KIP-392
		Near:       f.near, WithMarks: f.replica == debugConsumerID || f.asksCompaction, AwaitsRepair: f.replica == consumerID, Plans: true,
		ForRepair: f.replica == debugConsumerID && f.broker.authorizer.AllowsCluster(f.ctx, auth.ClusterAction),
	}
	if f.replica < 0 {
		return r.from.Read(o)
	}
	epoch := int64(-1)
	if f.req.Version >= 15 {
		epoch = f.req.ReplicaState.Epoch
	}
	return r.from.ReadAsReplica(o, replica.FollowerFetch{
		Replica: f.replica, LogStartOffset: r.want.logStartOffset, SyncedOffset: r.want.synced, BrokerEpoch: epoch,
	})
}

// failed adds an error to a partition's result. An error is answered at once. Only for a
// replica that is being opened the request waits, so that the client need not look for a
// leader that is here, and for remote storage that fails, or clients would ask again and again.
func (f *fetching) failed(r *fetchResult, err error) {
	if f.successorMayHave(r, err) {
		r.unconfirmed, err = err, &replica.NotLeaderError{Leader: -1, LeaderEpoch: -1}
	}
	f.setError(r, err)
}

func (f *fetching) setError(r *fetchResult, err error) {
	r.err, r.ErrorCode = err, errcode.ForVersion(kmsg.Fetch, f.req.Version, err)
	// A consumer of a follower goes back to the leader if the follower's log begins too late.
	if missing := new(storage.OffsetOutOfRangeError); errors.As(err, &missing) {
		r.LogStartOffset = missing.Start
	}
	if corrupt, ok := errors.AsType[*storage.CorruptError](err); ok && f.replica == debugConsumerID {
		r.CorruptTo = corrupt.Next
	}
	if errors.Is(err, storage.ErrRemote) {
		r.HighWatermark, r.LogStartOffset = r.from.HighWatermark(), r.from.LogStartOffset()
	}
	f.urgent = f.urgent || !errors.Is(err, replica.ErrOpening) && !errcode.Is[*tiered.StoreError](err)
	if leader, epoch, ok := errcode.Leader(err); ok {
		r.CurrentLeader = protocol.LeaderAndEpoch{LeaderID: leader, LeaderEpoch: epoch}
	}
	if r.ErrorCode == kerr.UnknownServerError.Code || errcode.Is[*fs.PathError](err) {
		unexpected(f.broker.logger, "fetch", err)
	}
}

func aborted(read replica.ReadResult) []kmsg.FetchResponseTopicPartitionAbortedTransaction {
	out := make([]kmsg.FetchResponseTopicPartitionAbortedTransaction, len(read.Aborted))
	for i, t := range read.Aborted {
		out[i] = kmsg.NewFetchResponseTopicPartitionAbortedTransaction()
		out[i].ProducerID, out[i].FirstOffset = t.ProducerID, t.FirstOffset
	}
	return out
}

// Cancel implements transport.Pending.
func (f *fetching) Cancel() {
	f.session.idle(&f.waiter)
	if !f.session.kept {
		f.session.close()
	}
	f.recycle()
}

// recycle releases the pinned segments and makes f ready for another request.
func (f *fetching) recycle() {
	f.release()
	*f = fetching{}
	fetches.Put(f)
}
