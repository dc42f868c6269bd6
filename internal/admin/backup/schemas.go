package backup

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/admin/rawlog"
	"ottla/internal/admin/schemas"
	"ottla/internal/protocol/records"
	"ottla/internal/schema/registry/state"
)

// A Registry is the content of the schema registry: the latest record of each key of _schemas, in
// the order of the topic. The records are verbatim, since GUIDs and compaction depend on the bytes.
type Registry struct {
	Records []SchemaRecord `json:"records"`
}

// A SchemaRecord is a record of _schemas.
type SchemaRecord struct {
	Key    []byte `json:"key"`
	Value  []byte `json:"value"` // nil for a tombstone
	TimeMs int64  `json:"timestamp_ms"`
}

// State returns what the records add up to. Like a registry it skips those that it cannot use.
func (r *Registry) State() *state.State {
	s := state.New()
	for _, record := range r.Records {
		if change, err := state.Decode(state.Record{Key: record.Key, Value: record.Value}, record.TimeMs); err == nil {
			_ = s.Apply(change)
		}
	}
	return s
}

// Versions returns the number of versions, with the softly deleted ones. r may be nil.
func (r *Registry) Versions() int {
	if r == nil {
		return 0
	}
	_, versions := r.State().Size()
	return versions
}

// Registry returns the content of the cluster's schema registry, or nil if it runs none.
func (r *Reader) Registry(ctx context.Context) (*Registry, error) {
	registry := schemas.BuiltIn(r.client, r.timeout)
	if running, err := registry.Running(ctx); !running {
		return nil, err
	}
	if _, _, err := registry.OwnConfig(ctx, ""); err != nil { // it responds once its topic exists
		return nil, err
	}
	latest, err := r.latestSchemaRecords(ctx)
	if err != nil {
		hint := ""
		if errors.Is(err, kerr.TopicAuthorizationFailed) {
			hint = "allow Read on that topic, or add --skip schemas"
		}
		return nil, admin.Failed("read topic "+records.SchemasTopic, err, "", hint)
	}
	saved := new(Registry)
	for _, record := range slices.SortedFunc(maps.Values(latest), func(a, b *kgo.Record) int { return cmp.Compare(a.Offset, b.Offset) }) {
		saved.Records = append(saved.Records, SchemaRecord{record.Key, record.Value, record.Timestamp.UnixMilli()})
	}
	return saved, nil
}

// WithoutRegistryTopic leaves _schemas out of a list if the cluster runs the registry, which
// creates that topic itself. It does not modify the list.
func (r *Reader) WithoutRegistryTopic(ctx context.Context, topics []Topic) ([]Topic, error) {
	i := slices.IndexFunc(topics, func(t Topic) bool { return t.Name == records.SchemasTopic })
	if i < 0 {
		return topics, nil
	}
	if running, err := schemas.BuiltIn(r.client, r.timeout).Running(ctx); !running {
		return topics, err
	}
	return slices.Concat(topics[:i], topics[i+1:]), nil
}

// latestSchemaRecords reads _schemas to its end, and returns the latest record of each key. It
// fetches by itself, since a consumer would wait for a last offset that compaction has removed.
func (r *Reader) latestSchemaRecords(ctx context.Context) (map[string]*kgo.Record, error) {
	const topic = records.SchemasTopic
	ends, err := r.admin.ListEndOffsets(ctx, topic)
	if err = cmp.Or(err, ends.Error()); err != nil {
		return nil, err
	}
	starts, err := r.admin.ListStartOffsets(ctx, topic)
	if err = cmp.Or(err, starts.Error()); err != nil {
		return nil, err
	}
	m, err := r.admin.Metadata(kadm.WithAuthorizedOps(ctx), topic) // which bypasses the client's cache
	if err = cmp.Or(err, m.Topics[topic].Err); err != nil {
		return nil, err
	}
	latest := map[string]*kgo.Record{}
	var sequence state.Sequence // a restore cannot apply it, since the offsets are gone
	for offset := starts[topic][0].Offset; offset < ends[topic][0].Offset; {
		fetched, next, err := r.fetchFirstPartition(ctx, m.Topics[topic], offset)
		if err != nil {
			return nil, err
		}
		for _, record := range fetched {
			own := slices.ContainsFunc(record.Headers, func(h kgo.RecordHeader) bool { return h.Key == state.OwnHeader })
			if own || sequence.Counts(state.SeqOf(state.Record{Key: record.Key, Value: record.Value}), record.Offset) {
				latest[string(record.Key)] = record
			}
		}
		offset = next
	}
	return latest, nil
}

// fetchFirstPartition returns records of partition 0 from an offset below its end, and the offset
// to fetch next.
func (r *Reader) fetchFirstPartition(ctx context.Context, topic kadm.TopicDetail, offset int64) ([]*kgo.Record, int64, error) {
	const fetchBytes = 8 << 20
	fetcher := rawlog.Fetcher{Client: r.client, MaxBytes: fetchBytes, PartitionBytes: fetchBytes, MaxWait: r.timeout}
	resp := maps.Collect(fetcher.Fetch(ctx, topic, map[int32]int64{0: offset}))[0]
	if resp.Err != nil {
		return nil, 0, resp.Err
	}
	fetched, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Topic: topic.Topic, Offset: offset}, &resp.FetchResponseTopicPartition, kgo.DefaultDecompressor(), nil)
	if fetched.Err == nil && next <= offset {
		return nil, 0, kerr.OffsetNotAvailable
	}
	return fetched.Records, next, fetched.Err
}
