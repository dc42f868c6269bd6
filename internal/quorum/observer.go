package quorum

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/sleep"
	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage"
)

// ObserverOptions say who this node is and where it finds the controllers.
type ObserverOptions struct {
	FS          vfs.FS
	Dir         string // the metadata log directory, which holds __cluster_metadata-0
	ClusterID   string
	NodeID      int32
	DirectoryID uuid.UUID // of Dir
	// Controllers are asked for the leader. If they are configured by
	// controller.quorum.bootstrap.servers, their NodeID is -1.
	Controllers []Replica
	Call        Caller
	Log         LogOptions
	// RequestTimeout ends a call that is not answered (controller.quorum.request.timeout.ms);
	// default 2 s.
	RequestTimeout time.Duration
	// RetryBackoff is the wait after an error (controller.quorum.retry.backoff.ms); it doubles up
	// to observerMaxBackoff. Default 20 ms.
	RetryBackoff time.Duration
	// FetchMaxBytes and FetchSnapshotMaxBytes bound one answer of the leader
	// (controller.quorum.fetch.max.bytes, controller.quorum.fetch.snapshot.max.bytes). A single
	// batch that is larger comes as a whole. Default 1 MiB each.
	FetchMaxBytes, FetchSnapshotMaxBytes int32
	Logger                               *slog.Logger
	OnFailure                            func(error) // called once, on a goroutine of its own, when the disk failed
}

func (o *ObserverOptions) defaults() {
	o.RequestTimeout, o.RetryBackoff = cmp.Or(o.RequestTimeout, 2*time.Second), cmp.Or(o.RetryBackoff, 20*time.Millisecond)
	o.FetchMaxBytes, o.FetchSnapshotMaxBytes = cmp.Or(o.FetchMaxBytes, 1<<20), cmp.Or(o.FetchSnapshotMaxBytes, 1<<20)
}

const (
	// observerWait is how long the leader holds a fetch when there is nothing new
	// (KafkaRaftClient.MAX_FETCH_WAIT_MS).
	observerWait = 500 * time.Millisecond
	// observerMaxBackoff is the longest wait after errors, unless RetryBackoff is longer.
	observerMaxBackoff = time.Second
)

// An Observer follows the metadata log of the controllers, ottla's or Apache's. Its one goroutine,
// the fetcher, fetches from the leader. Nobody else appends to the log.
type Observer struct {
	logReader
	o      ObserverOptions
	ctx    context.Context // of the fetcher
	cancel context.CancelFunc
	done   chan struct{}
	close  sync.Once
	// snapshotting is a slot that is taken while a snapshot is being written or fetched.
	snapshotting chan struct{}

	// Only the fetcher uses the fields below.

	listener  string // of the controllers, by which they are reached
	target    Endpoint
	versions  versions // of target
	asked     int      // how many of the configured controllers were asked so far
	endpoints map[int32]Endpoint
	failures  int              // since the last useful answer
	refusals  map[string]int16 // by host:port: the error code with which a controller turned down the last fetch
	followed  bool             // a controller of this cluster has answered
	saved     int32            // the epoch in quorum-state; -1 if that is to be written anew
	// sameHistory says that checkHistory has passed, and no fetch has failed since.
	sameHistory bool
	oldEpoch    int32 // the last one that noteOldLeader logged
}

// versions are the highest that both the controller and this node know. fetch is 0 while they are
// unknown.
type versions struct{ fetch, fetchSnapshot int16 }

// errAsk says that after a pause another controller should be asked.
var errAsk = errors.New("ask another controller")

// errNoResponse is the errAsk of a controller that did not respond.
var errNoResponse = fmt.Errorf("no response: %w", errAsk)

// OpenObserver opens the log in o.Dir and begins to follow the controllers.
func OpenObserver(ctx context.Context, o ObserverOptions) (*Observer, error) {
	if len(o.Controllers) == 0 {
		return nil, errors.New("no controllers to follow: set controller.quorum.bootstrap.servers")
	}
	o.defaults()
	b := &Observer{o: o, done: make(chan struct{}), snapshotting: make(chan struct{}, 1), endpoints: make(map[int32]Endpoint),
		refusals: make(map[string]int16)}
	var err error
	if b.log, err = openObserverLog(&o); err != nil {
		return nil, err
	}
	// An observer writes this file for controllers that may come after it. It goes by the
	// controllers that there are, for the file may be damaged.
	if q, err := readQuorumState(o.FS, b.log.dir); err != nil || q == nil {
		b.saved = -1
	} else {
		b.saved = q.LeaderEpoch
	}
	if at := o.Controllers[0].Endpoints; len(at) > 0 {
		b.listener = at[0].Name
	}
	for _, r := range o.Controllers {
		if r.NodeID >= 0 && len(r.Endpoints) > 0 {
			b.endpoints[r.NodeID] = r.Endpoints[0]
		}
	}
	b.ctx, b.cancel = context.WithCancel(context.WithoutCancel(ctx))
	b.ask()
	go b.run()
	return b, nil
}

// LeaderEndpoint implements [Quorum].
func (b *Observer) LeaderEndpoint() (Endpoint, bool) {
	v := b.log.view()
	if v.leader.id < 0 {
		return Endpoint{}, false
	}
	return v.leader.endpoint, v.leader.endpoint != Endpoint{}
}

// Stored implements [Quorum].
func (b *Observer) Stored(yield func(Event) error) error {
	return b.log.stored(b.log.log.End(), yield)
}

// SaveSnapshot implements [Quorum]. It does nothing while a snapshot is being fetched, for that one
// is newer.
func (b *Observer) SaveSnapshot(id SnapshotID, write func(emit func(value []byte)) error) error {
	select {
	case b.snapshotting <- struct{}{}:
	default:
		return nil
	}
	defer func() { <-b.snapshotting }()
	saved, err := b.log.saveSnapshot(id, time.Now().UnixMilli(), write)
	if err != nil || !saved {
		return err
	}
	return b.log.adopt(id)
}

// Close implements [Quorum].
func (b *Observer) Close() error {
	b.cancel()
	<-b.done
	var err error
	b.close.Do(func() { err = b.log.close() })
	return err
}

func (b *Observer) run() {
	err := b.follow()
	if b.ctx.Err() != nil {
		err = ErrClosed
	}
	b.log.fail(err)
	close(b.done)
	if err == ErrClosed {
		return
	}
	b.o.Logger.Error("the metadata log cannot be followed any more", "error", err)
	if b.o.OnFailure != nil {
		b.o.OnFailure(err)
	}
}

// follow fetches until the disk fails or the observer is closed. It returns the reason.
func (b *Observer) follow() error {
	backoff := sleep.Backoff{Min: b.o.RetryBackoff, Max: max(b.o.RetryBackoff, observerMaxBackoff)}
	atOnce := false // the last fetch had no pause before it
	for b.ctx.Err() == nil {
		err := b.fetch()
		if err == nil {
			b.failures, atOnce = 0, false
			backoff.Reset()
			continue
		}
		if !errors.Is(err, errAsk) {
			return err
		}
		b.failures++
		b.sameHistory = false
		failed := b.target
		b.ask()
		// A controller that is down must not use up the short pauses in which the others elect.
		if atOnce = !atOnce && errors.Is(err, errNoResponse) && b.target != failed; !atOnce {
			_ = backoff.Wait(b.ctx) // the loop ends with ctx
		}
	}
	return b.ctx.Err()
}

// ask chooses whom to ask next. That is the leader if its address is known, and after a failure
// another of the controllers that are configured, or that the log names.
func (b *Observer) ask() {
	v := b.log.view()
	if b.failures%2 == 0 && v.leader.id >= 0 && (v.leader.endpoint != Endpoint{}) {
		b.turnTo(v.leader.endpoint)
		return
	}
	known := slices.Concat(b.o.Controllers, v.voters)
	for range known {
		r := known[b.asked%len(known)]
		b.asked++
		if at, ok := endpointAt(b.listener, r.Endpoints); ok && b.turnTo(at) {
			return
		}
	}
}

// turnTo makes e the target, and reports whether that was another before.
func (b *Observer) turnTo(e Endpoint) (turned bool) {
	if turned = e.Host != b.target.Host || e.Port != b.target.Port; turned {
		b.target, b.versions = e, versions{}
	}
	return turned
}

// call sends a request to the target.
func (b *Observer) call(req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(b.ctx, b.o.RequestTimeout)
	defer cancel()
	resp, err := b.o.Call(ctx, b.target, req)
	if err != nil {
		b.versions = versions{} // it may be started again with another release
		b.o.Logger.Debug("a controller did not respond", "controller", b.target, "error", err)
		return nil, errNoResponse
	}
	return resp, nil
}

// learnVersions asks the target which versions it knows, unless that is known.
func (b *Observer) learnVersions() error {
	if b.versions.fetch > 0 {
		return nil
	}
	req := kmsg.NewPtrApiVersionsRequest()
	req.SetVersion(3)
	req.ClientSoftwareName, req.ClientSoftwareVersion = "ottla", "1"
	resp, err := b.call(req)
	if err != nil {
		return err
	}
	versions := versions{}
	for _, k := range resp.(*kmsg.ApiVersionsResponse).ApiKeys {
		switch k.ApiKey {
		case int16(kmsg.Fetch):
			versions.fetch = min(k.MaxVersion, 18)
		case int16(kmsg.FetchSnapshot):
			versions.fetchSnapshot = min(k.MaxVersion, 1)
		}
	}
	if versions.fetch < 12 {
		b.o.Logger.Warn("a controller does not support KRaft's Fetch: is this its controller listener?", "controller", b.target)
		return errAsk
	}
	b.versions = versions
	return nil
}

// fetch asks the target for what comes next, and writes it. It returns errAsk if another controller
// should be asked, or the same one later. Any other error ends the observer.
func (b *Observer) fetch() error {
	if err := b.learnVersions(); err != nil {
		return err
	}
	req := b.fetchRequest()
	resp, err := b.call(req)
	if err != nil {
		return err
	}
	r := resp.(*kmsg.FetchResponse)
	if r.ErrorCode != 0 || len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
		return b.turnedDown(r.ErrorCode)
	}
	delete(b.refusals, b.target.String())
	b.followed = true
	p := &r.Topics[0].Partitions[0]
	for _, e := range r.Brokers {
		b.endpoints[e.NodeID] = Endpoint{Host: e.Host, Port: uint16(e.Port)}
	}
	moved, err := b.follows(p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch)
	if err != nil {
		return err
	}
	if p.ErrorCode != 0 {
		return b.fetchError(p.ErrorCode, moved)
	}
	if p.DivergingEpoch.EndOffset >= 0 {
		return b.truncate(p.DivergingEpoch.Epoch, p.DivergingEpoch.EndOffset)
	}
	if p.SnapshotID.EndOffset >= 0 {
		return b.fetchSnapshot(SnapshotID{EndOffset: p.SnapshotID.EndOffset, Epoch: p.SnapshotID.Epoch})
	}
	if err := b.checkHistory(b.log.log.End().Offset); err != nil {
		return err
	}
	return b.take(record.SentBy(req.Topics[0].Partitions[0].CurrentLeaderEpoch, p.RecordBatches), p.HighWatermark)
}

// turnedDown logs that the target refuses this node's fetches, once for each reason. It returns
// what fetch returns: an error that ends the observer if it has never followed anybody, and all
// controllers belong to another cluster.
func (b *Observer) turnedDown(code int16) error {
	if known, ok := b.refusals[b.target.String()]; !ok || known != code {
		message := "a controller rejected a fetch of the metadata log"
		if code == kerr.InconsistentClusterID.Code {
			message = "a controller belongs to another cluster than this node: check controller.quorum.voters, or bootstrap.servers, and log.dirs"
		}
		b.o.Logger.Warn(message, "controller", b.target, "clusterId", b.o.ClusterID, "error", kerr.ErrorForCode(code))
	}
	b.refusals[b.target.String()] = code
	foreign := func(r Replica) bool {
		return len(r.Endpoints) > 0 && b.refusals[r.Endpoints[0].String()] == kerr.InconsistentClusterID.Code
	}
	if b.followed || slices.ContainsFunc(b.o.Controllers, func(r Replica) bool { return !foreign(r) }) {
		return errAsk
	}
	return fmt.Errorf("%s belongs to cluster %s, and all configured controllers to another: check controller.quorum.voters, or bootstrap.servers, and log.dirs: %w",
		b.o.Dir, b.o.ClusterID, kerr.InconsistentClusterID)
}

func (b *Observer) fetchRequest() *kmsg.FetchRequest {
	v := b.log.view()
	req := kmsg.NewPtrFetchRequest()
	req.SetVersion(b.versions.fetch)
	req.ClusterID = &b.o.ClusterID
	req.ReplicaID = b.o.NodeID
	if req.Version >= 15 {
		req.ReplicaID = -1
		req.ReplicaState.ID, req.ReplicaState.Epoch = b.o.NodeID, -1
	}
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = int32(observerWait/time.Millisecond), 0, b.o.FetchMaxBytes
	req.SessionEpoch = -1
	p := kmsg.NewFetchRequestTopicPartition()
	p.CurrentLeaderEpoch = v.leader.epoch
	p.FetchOffset, p.LastFetchedEpoch = b.log.log.End().Offset, b.log.lastEpoch(&v)
	p.LogStartOffset = b.log.log.StartOffset()
	p.PartitionMaxBytes = b.o.FetchMaxBytes
	if req.Version >= 17 {
		p.ReplicaDirectoryID = b.o.DirectoryID
	}
	if req.Version >= 18 {
		p.HighWatermark = v.end.Offset
	}
	topic := kmsg.NewFetchRequestTopic()
	topic.Topic, topic.TopicID = Topic, uuid.Metadata
	topic.Partitions = append(topic.Partitions, p)
	req.Topics = append(req.Topics, topic)
	return req
}

// follows notes the leader that a controller named, and reports whether that is news. It ignores a
// leader of an older epoch than the last one.
func (b *Observer) follows(id, epoch int32) (moved bool, err error) {
	old := b.log.view().leader
	b.noteOldLeader(id, epoch, old.epoch)
	endpoint, known := b.endpoints[id]
	if epoch < old.epoch || epoch == old.epoch && (id == old.id || id < 0) && (endpoint == old.endpoint || !known) {
		return false, nil
	}
	if epoch != b.saved {
		if err := saveQuorumState(b.o.FS, b.log.dir, quorumState{LeaderID: id, LeaderEpoch: epoch, VotedID: NoLeader}); err != nil {
			return false, err
		}
		b.saved = epoch
	}
	b.log.update(func(v *view) { v.leader = leadership{id: id, epoch: epoch, offset: -1, endpoint: endpoint} })
	if id >= 0 && known {
		b.turnTo(endpoint)
	}
	return true, nil
}

// fetchError decides what to do after an error of the partition. The results are those of fetch.
func (b *Observer) fetchError(code int16, moved bool) error {
	switch code {
	case kerr.FencedLeaderEpoch.Code, kerr.NotLeaderForPartition.Code, kerr.UnknownLeaderEpoch.Code:
		if moved {
			return nil // the answer named the leader: ask that one
		}
	default:
		b.o.Logger.Warn("a controller rejected a fetch of the metadata log", "controller", b.target,
			"offset", b.log.log.End().Offset, "error", kerr.ErrorForCode(code))
	}
	return errAsk
}

// truncate cuts the log to where it agrees with the leader's (KIP-595). In the leader's log, epoch
// ends at offset end.
func (b *Observer) truncate(epoch int32, end int64) error {
	leo := b.log.log.End().Offset
	ourEpoch, ourEnd := b.log.log.Epochs().End(epoch, leo)
	to := ourEnd
	if ourEpoch == epoch {
		to = min(end, ourEnd)
	}
	v := b.log.view()
	if to < v.end.Offset {
		return b.otherHistory(max(to, 0))
	}
	if to >= leo || to < 0 {
		to = max(v.end.Offset, b.log.log.StartOffset()) // no common epoch: keep only what is committed
	}
	if err := b.checkTruncation(to); err != nil {
		return err
	}
	b.o.Logger.Info("truncating the metadata log to where it diverges from the leader's", "from", leo, "to", to, "epoch", epoch)
	return b.log.log.TruncateTo(to)
}

// take appends batches, and shows readers what is committed according to hw.
func (b *Observer) take(batches []byte, hw int64) error {
	if _, err := b.log.log.AppendAsFollower(batches); err != nil {
		failed := new(storage.DirFailedError)
		if errors.As(err, &failed) || errors.Is(err, storage.ErrClosed) {
			return fmt.Errorf("append to %s: %w", b.log.dir, err)
		}
		b.o.Logger.Warn("a controller sent a part of the metadata log that is corrupt or not contiguous", "controller", b.target, "error", err)
		return errAsk
	}
	v := b.log.view()
	end := b.log.log.End()
	if hw < end.Offset {
		var err error
		if end, err = b.log.log.Position(max(hw, v.end.Offset)); err != nil {
			return err
		}
	}
	if end.Offset <= v.end.Offset {
		return nil
	}
	voters := v.voters
	err := b.log.scan(v.end.Offset, end, func(_ record.Header, batch []byte) error {
		var ignored leadership // the leader's answers say who leads now
		return absorb(batch, &ignored, &voters)
	})
	if err != nil {
		return err
	}
	b.log.update(func(v *view) { v.end, v.voters = end, voters })
	return nil
}

// fetchSnapshot fetches a snapshot and has the log begin behind it.
func (b *Observer) fetchSnapshot(id SnapshotID) error {
	if v := b.log.view(); id.EndOffset < v.end.Offset || id == bootstrapID {
		return errAsk // readers have seen more already
	}
	select {
	case b.snapshotting <- struct{}{}:
		defer func() { <-b.snapshotting }()
	case <-b.ctx.Done():
		return b.ctx.Err()
	}
	path := checkpointPath(b.log.dir, id)
	file, err := b.o.FS.Create(path + partSuffix)
	if err != nil {
		return fmt.Errorf("create snapshot: %w", err)
	}
	err = b.receiveSnapshot(id, file)
	if err == nil {
		err = file.Sync()
	}
	if err = errors.Join(err, file.Close()); err != nil {
		return errors.Join(err, ignoreNotExist(b.o.FS.Remove(path+partSuffix)))
	}
	if err := checkSnapshot(b.o.FS, path+partSuffix); err != nil {
		b.o.Logger.Warn("a controller sent a corrupt snapshot", "controller", b.target, "error", err)
		return errors.Join(errAsk, ignoreNotExist(b.o.FS.Remove(path+partSuffix)))
	}
	if err := b.o.FS.Rename(path+partSuffix, path); err != nil {
		return fmt.Errorf("write snapshot %s: %w", path, err)
	}
	if err := b.o.FS.SyncDir(b.log.dir); err != nil {
		return fmt.Errorf("write snapshot %s: %w", path, err)
	}
	return b.log.beginBehind(id)
}

// receiveSnapshot writes a snapshot into file, piece by piece.
func (b *Observer) receiveSnapshot(id SnapshotID, file vfs.File) error {
	for position, size := int64(0), int64(1); position < size; {
		p, err := b.fetchChunk(id, position)
		if err != nil {
			return err
		}
		if _, err := file.WriteAt(p.Bytes, position); err != nil {
			return fmt.Errorf("write snapshot: %w", err)
		}
		position, size = position+int64(len(p.Bytes)), p.Size
	}
	return nil
}

func (b *Observer) fetchChunk(id SnapshotID, position int64) (*kmsg.FetchSnapshotResponseTopicPartition, error) {
	req := kmsg.NewPtrFetchSnapshotRequest()
	req.SetVersion(b.versions.fetchSnapshot)
	req.ClusterID, req.ReplicaID, req.MaxBytes = &b.o.ClusterID, b.o.NodeID, b.o.FetchSnapshotMaxBytes
	p := kmsg.NewFetchSnapshotRequestTopicPartition()
	p.CurrentLeaderEpoch, p.Position = b.log.view().leader.epoch, position
	p.SnapshotID.EndOffset, p.SnapshotID.Epoch = id.EndOffset, id.Epoch
	if req.Version >= 1 {
		p.ReplicaDirectoryID = b.o.DirectoryID
	}
	topic := kmsg.NewFetchSnapshotRequestTopic()
	topic.Topic = Topic
	topic.Partitions = append(topic.Partitions, p)
	req.Topics = append(req.Topics, topic)
	resp, err := b.call(req)
	if err != nil {
		return nil, err
	}
	r := resp.(*kmsg.FetchSnapshotResponse)
	if r.ErrorCode != 0 || len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
		return nil, errAsk
	}
	a := &r.Topics[0].Partitions[0]
	if a.ErrorCode != 0 || a.Position != position || len(a.Bytes) == 0 {
		b.o.Logger.Warn("a controller rejected a fetch of a snapshot", "controller", b.target, "snapshot", id, "error", kerr.ErrorForCode(a.ErrorCode))
		return nil, errAsk
	}
	return a, nil
}
