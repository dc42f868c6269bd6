package hosting

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/broker/autocreate"
	"ottla/internal/coordinator/runner"
	"ottla/internal/errcode"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
	"ottla/internal/record"
	"ottla/internal/replica"
	"ottla/internal/schema/registry"
	"ottla/internal/storage"
)

// schemasFetchBytes is about how much one fetch of _schemas returns.
const schemasFetchBytes = 1 << 20

// A SchemasLog implements [registry.Log].
type SchemasLog struct {
	Cluster
	Replicas *replica.Set
	Topics   *autocreate.Creator
}

// local returns this broker's replica of _schemas.
func (l *SchemasLog) local() (*replica.Partition, error) {
	topic := l.View.Image().TopicByName(records.SchemasTopic)
	if topic == nil {
		return nil, kerr.UnknownTopicOrPartition
	}
	return Locate(l.Replicas, topic, 0)
}

// Leadership implements [registry.Log].
func (l *SchemasLog) Leadership() (epoch int32, leads bool) {
	part, err := l.local()
	if err != nil {
		return -1, false
	}
	_, epoch, leads = part.Leadership()
	return epoch, leads
}

// IsUnwritable implements [registry.Log].
func (l *SchemasLog) IsUnwritable() bool {
	if l.MayBeStale() {
		return false
	}
	img := l.View.Image()
	p := schemasPartition(img)
	return p == nil || img.Broker(p.Leader) == nil || !l.hasRegistry(img.Broker(p.Leader)) || len(p.ISR) < l.minISR(img, records.SchemasTopic, p)
}

// hasRegistry reports whether a broker runs ottla, and so has a registry.
func (l *SchemasLog) hasRegistry(b *metadata.Broker) bool {
	return metadata.RunsOttla(b.Features) || b.ID == l.View.NodeID
}

// ConfirmLeader implements [registry.Log].
func (l *SchemasLog) ConfirmLeader(ctx context.Context) error {
	if _, err := l.leader(ctx); err != nil {
		return err
	}
	img := l.View.Image()
	if schemasPartition(img) == nil {
		return registry.ErrNoLeader
	}
	if err := l.confirmEpoch(ctx, img, records.SchemasTopic, 0); err != nil {
		return fmt.Errorf("%w that its replicas confirm: %w", registry.ErrNoLeader, err)
	}
	return nil
}

// IsMirrored implements [registry.Log].
func (l *SchemasLog) IsMirrored(epoch int32) bool {
	p := schemasPartition(l.View.Image())
	return p != nil && p.Mirrored != nil && (p.Mirrored.IsReadOnly() || epoch < p.Mirrored.Epoch)
}

// EndsInFailover implements [registry.Log]. Only a promotion shows that the copy is complete, and
// only until its mirror is deleted.
func (l *SchemasLog) EndsInFailover(epoch int32) bool {
	img := l.View.Image()
	p := schemasPartition(img)
	if p == nil || !p.Mirrored.In(protocol.PhaseStopped) || epoch >= p.Mirrored.Epoch {
		return false
	}
	m := img.Mirror(p.Mirrored.Mirror)
	return m == nil || m.State != protocol.Promoted
}

// HasForeignIDs implements [registry.Log].
func (l *SchemasLog) HasForeignIDs() bool { return l.View.Image().HasForeignRecords() }

// IsEmpty reports whether _schemas has never had a record. It does not create the topic.
func (l *SchemasLog) IsEmpty(ctx context.Context) (bool, error) {
	if schemasPartition(l.View.Image()) == nil {
		return true, nil
	}
	f, err := l.Fetch(ctx, registry.Position{}, 0)
	return f.End == 0, err
}

// Check implements [registry.Log].
func (l *SchemasLog) Check() error {
	img := l.View.Image()
	topic := img.TopicByName(records.SchemasTopic)
	if topic == nil {
		return nil
	}
	if n := topic.PartitionCount(); n != 1 {
		return fmt.Errorf("_schemas has %d partitions, and a registry reads only the first. Recreate it with one", n)
	}
	if policy := l.View.Config().Topic(img.Config(metadata.TopicResource(topic.Name))).List("cleanup.policy"); slices.Contains(policy, "delete") {
		return errors.New("retention would delete schemas. Run `ottla topic alter _schemas -c cleanup.policy=compact`")
	}
	return nil
}

// Append implements [registry.Log].
func (l *SchemasLog) Append(ctx context.Context, batch []byte, epoch int32) (offset int64, err error) {
	h, err := record.ParseHeader(batch)
	if err != nil {
		return 0, err
	}
	part, err := l.local()
	if err != nil {
		return 0, fmt.Errorf("%w: %w", registry.ErrNoLeader, err)
	}
	end, err := internalLog{part, l.Cluster}.Append(batch, epoch)
	switch {
	case errors.Is(err, runner.ErrNotLeader):
		return 0, registry.ErrNoLeader
	case errcode.Is[*replica.ReadOnlyError](err):
		return 0, fmt.Errorf("%w: %w", registry.ErrReadOnly, err)
	case err != nil:
		return 0, err
	}
	return end - int64(h.Count), part.AwaitDurable(ctx, epoch, end)
}

// Fetch implements [registry.Log].
func (l *SchemasLog) Fetch(ctx context.Context, from registry.Position, wait time.Duration) (registry.Fetched, error) {
	if _, leads := l.Leadership(); leads { // the replica learns that before the metadata shows it
		return l.FetchHere(ctx, from, wait)
	}
	leader, err := l.leader(ctx)
	if err != nil {
		return registry.Fetched{}, err
	}
	if leader == l.View.NodeID {
		return l.FetchHere(ctx, from, wait)
	}
	purpose := "read schemas"
	if wait > 0 { // it blocks its connection, so each kind of wait has its own
		purpose = "await schemas for " + wait.String()
	}
	response, err := l.call(ctx, leader, purpose, &protocol.FetchSchemasRequest{
		TopicID: from.TopicID, Offset: from.Offset, LastEpoch: from.LastEpoch, Purged: from.Purged, WaitMs: int32(wait.Milliseconds()),
	})
	if err != nil {
		return registry.Fetched{}, err
	}
	r := response.(*protocol.FetchSchemasResponse)
	return registry.Fetched{
		TopicID: r.TopicID, Compacted: r.Compacted, Purged: r.Purged, Reset: r.Reset, Batches: r.Batches, HighWatermark: r.HighWatermark, End: r.End,
	}, kerr.ErrorForCode(r.ErrorCode)
}

// Forward implements [registry.Log].
func (l *SchemasLog) Forward(ctx context.Context, command []byte) ([]byte, error) {
	leader, err := l.leader(ctx)
	if err != nil {
		return nil, err
	}
	if leader == l.View.NodeID { // its replica does not lead yet
		return nil, registry.ErrNoLeader
	}
	response, err := l.call(ctx, leader, "write schemas", &protocol.AlterSchemasRequest{Command: command})
	if err != nil {
		return nil, err
	}
	r := response.(*protocol.AlterSchemasResponse)
	if r.ErrorCode == kerr.UnsupportedEndpointType.Code {
		return nil, fmt.Errorf("%w with a registry: set ottla.schema.registry.listener on broker %d too", registry.ErrNoLeader, leader)
	}
	return r.Response, kerr.ErrorForCode(r.ErrorCode)
}

// leader returns the leader of _schemas, and creates the topic if there is none.
func (l *SchemasLog) leader(ctx context.Context) (int32, error) {
	img := l.View.Image()
	if img.TopicByName(records.SchemasTopic) == nil {
		created := l.Topics.CreateAsNode(ctx, l.Topics.NewTopic(records.SchemasTopic))
		if img = l.View.Image(); img.TopicByName(records.SchemasTopic) == nil {
			if created.ErrorMessage != nil {
				return -1, fmt.Errorf("%w: it cannot be created with transaction.state.log.replication.factor replicas: %s", registry.ErrNoLeader, *created.ErrorMessage)
			}
			return -1, fmt.Errorf("%w: it is not created yet", registry.ErrNoLeader)
		}
	}
	p := schemasPartition(img)
	if p == nil || img.Broker(p.Leader) == nil {
		return -1, registry.ErrNoLeader
	}
	leader := img.Broker(p.Leader)
	if !l.hasRegistry(leader) {
		return -1, fmt.Errorf("%w with a registry: broker %d runs Apache Kafka", registry.ErrNoLeader, leader.ID)
	}
	return leader.ID, nil
}

// schemasPartition returns the partition of _schemas, or nil.
func schemasPartition(img *metadata.Image) *metadata.Partition {
	if topic := img.TopicByName(records.SchemasTopic); topic != nil {
		return topic.Partition(0)
	}
	return nil
}

// call sends a request to the leader. It gives up when another broker leads, since the old one may
// be frozen.
func (l *SchemasLog) call(ctx context.Context, leader int32, purpose string, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithCancel(ctx)
	var outdated bool
	done := make(chan struct{})
	go func() {
		defer close(done)
		outdated = l.View.Await(ctx, func(img *metadata.Image) bool {
			p := schemasPartition(img)
			return p == nil || p.Leader != leader
		}) == nil
		cancel()
	}()
	response, err := l.Peers.CallBroker(ctx, leader, purpose, req)
	cancel()
	if <-done; err != nil && outdated {
		return nil, fmt.Errorf("the leadership changed before broker %d responded", leader)
	}
	return response, err
}

// FetchHere is Fetch for a partition that this broker leads. Package errcode knows its errors.
func (l *SchemasLog) FetchHere(ctx context.Context, from registry.Position, wait time.Duration) (registry.Fetched, error) {
	part, err := l.local()
	if err != nil {
		return registry.Fetched{}, err
	}
	AwaitReady(ctx, part, time.Now().Add(ReadyWait))
	// These come before the read, which fails unless this broker leads.
	_, epoch, _ := part.Leadership()
	f := registry.Fetched{TopicID: part.TopicID(), End: part.LogEndOffset()}
	o := replica.ReadOptions{
		Offset: from.Offset, MaxBytes: schemasFetchBytes, MinOne: true, LeaderEpoch: epoch, LastFetchedEpoch: from.LastEpoch,
		WithMarks: true,
	}
	if from.Offset == 0 {
		o.Offset, o.LastFetchedEpoch = part.LogStartOffset(), -1
	}
	r, err := part.Read(o)
	defer r.Slice.Release()
	outOfRange := errcode.Is[*storage.OffsetOutOfRangeError](err) && from.Offset > 0
	if err != nil && !outOfRange {
		return registry.Fetched{}, err
	}
	f.HighWatermark, f.Compacted, f.Purged = r.HighWatermark, r.Compaction.Compacted, r.Compaction.Purged
	missedTombstones := f.Purged != from.Purged && from.Offset < f.Purged
	f.Reset = from.Offset > 0 && (outOfRange || r.Diverging != nil || f.TopicID != from.TopicID || missedTombstones)
	switch {
	case f.Reset:
		return f, nil
	case wait > 0:
		return registry.Fetched{}, awaitNews(ctx, part, epoch, from.Offset, wait)
	}
	f.Batches = make([]byte, r.Slice.Size())
	_, err = part.ReadIntact(&r.Slice, f.Batches)
	return f, err
}

// awaitNews returns when the record at an offset is committed, or after a time. That is an error
// if the log had the record all along. The end of the leadership is an error too.
func awaitNews(ctx context.Context, part *replica.Partition, epoch int32, offset int64, wait time.Duration) error {
	news, appended := make(chan struct{}, 1), part.LogEndOffset() > offset
	var s replica.Subscription
	part.Subscribe(&s, replica.Committed, func() { news <- struct{}{} })
	defer s.Close()
	for timeout := time.After(wait); part.HighWatermark() <= offset; s.Arm() {
		if err := part.LedSince(epoch); err != nil {
			return err
		}
		part.NoteReader()
		select {
		case <-news:
		case <-ctx.Done():
			return ctx.Err()
		case <-timeout:
			if appended {
				return context.DeadlineExceeded
			}
			return nil
		}
	}
	return nil
}
