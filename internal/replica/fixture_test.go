package replica

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
	"ottla/internal/record"
	"ottla/internal/replica/state"
	"ottla/internal/storage"
)

// A fixture is broker 1 with its file systems in memory.
type fixture struct {
	t      testing.TB
	fs     vfs.FS
	dirs   []*storage.Dir
	set    *Set
	image  *metadata.Image
	config Config
	failed chan uuid.UUID
}

func newFixture(t testing.TB, fsys vfs.FS, change func(*Options), paths ...string) *fixture {
	f := &fixture{t: t, fs: fsys, image: metadata.Empty, failed: make(chan uuid.UUID, 1)}
	f.config = Config{Log: storage.DefaultLogConfig(), MinInSyncReplicas: 1}
	o := Options{
		NodeID: 1, Config: func(string, *metadata.Image) Config { return f.config },
		OnDirFailure: func(id uuid.UUID, err error) { f.failed <- id },
	}
	for _, path := range paths {
		f.ok(fsys.MkdirAll(path, 0o755))
		f.ok(fsys.SyncDir(filepath.Dir(path)))
		d, err := storage.OpenDir(context.Background(), storage.DirOptions{
			FS: fsys, Path: path, NodeID: 1, FlushThreads: 1, OnFailure: func(err error) { f.set.DirFailed(path, err) },
		})
		f.ok(err)
		if !d.Formatted() {
			f.ok(d.Format("cluster", 1))
		}
		f.dirs = append(f.dirs, d)
	}
	o.Dirs = f.dirs
	if change != nil {
		change(&o)
	}
	o.Fetch.OpenLine = func(ctx context.Context, broker int32, purpose string) Line {
		return callLine(func(req kmsg.Request) (kmsg.Response, error) { return o.Fetch.Call(ctx, broker, purpose, req) })
	}
	f.set = NewSet(o)
	f.ok(f.set.Load(context.Background()))
	t.Cleanup(func() { f.close(false) })
	return f
}

func (f *fixture) close(clean bool) {
	if f.set == nil {
		return
	}
	f.ok(f.set.Close(context.Background()))
	for _, d := range f.dirs {
		err := d.Close(context.Background(), 5, clean)
		if d.Err() == nil {
			f.ok(err)
		}
	}
	f.set = nil
}

func (f *fixture) ok(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// apply gives the set new metadata.
func (f *fixture) apply(messages ...records.Message) {
	f.t.Helper()
	d := metadata.NewDelta(f.image)
	for _, m := range messages {
		f.ok(d.Replay(m))
	}
	f.image = d.Apply(f.image.Offset+1, 1)
	f.set.Apply(d)
}

var topicA = uuid.UUID{0: 7, 15: 9}

func topic(id uuid.UUID, name string) records.Message {
	return &records.TopicRecord{TopicID: id, Name: name}
}

func partition(id uuid.UUID, leader, epoch int32, replicas, isr []int32) records.Message {
	r := records.NewPartitionRecord()
	r.TopicID, r.PartitionID, r.Leader, r.LeaderEpoch, r.Replicas, r.ISR = id, 0, leader, epoch, replicas, isr
	r.Directories = make([]uuid.UUID, len(replicas))
	return r
}

// inDirectory assigns a partition's only replica to a log directory.
func inDirectory(m records.Message, dir uuid.UUID) records.Message {
	m.(*records.PartitionRecord).Directories = []uuid.UUID{dir}
	return m
}

func change(id uuid.UUID, edit func(*records.PartitionChangeRecord)) records.Message {
	r := records.NewPartitionChangeRecord()
	r.TopicID, r.PartitionID = id, 0
	edit(r)
	return r
}

// lead makes broker 1 the leader of partition 0 of topic a.
func (f *fixture) lead(replicas, isr []int32) *Partition {
	f.t.Helper()
	f.apply(topic(topicA, "a"), partition(topicA, 1, 0, replicas, isr))
	return f.ready(topicA)
}

func (f *fixture) ready(id uuid.UUID) *Partition {
	f.t.Helper()
	p, err := f.set.Get(id, 0)
	f.ok(err)
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	f.ok(p.Ready(ctx))
	return p
}

func batch(timestamp int64, values ...string) ([]byte, record.Header) {
	b := record.NewBuilder(nil, record.BatchOptions{})
	for i, v := range values {
		b.Append(record.Record{Timestamp: timestamp + int64(i), Value: []byte(v)})
	}
	bytes := b.Bytes()
	h, err := record.ParseHeader(bytes)
	if err != nil {
		panic(err)
	}
	return bytes, h
}

func (f *fixture) append(p *Partition, values ...string) Appended {
	f.t.Helper()
	b, h := batch(1000, values...)
	a, err := p.Append(b, h, AppendOptions{LeaderEpoch: -1, Acks: -1})
	f.ok(err)
	return a
}

// read returns the values that a reader gets from an offset on.
func (f *fixture) read(p *Partition, offset int64, i Isolation) []string {
	f.t.Helper()
	r, err := p.Read(ReadOptions{Offset: offset, MaxBytes: 1 << 20, MinOne: true, LeaderEpoch: -1, LastFetchedEpoch: -1, Isolation: i})
	f.ok(err)
	defer r.Slice.Release()
	b := make([]byte, r.Slice.Size())
	_, err = r.Slice.ReadInto(b)
	f.ok(err)
	var values []string
	for len(b) > 0 {
		h, err := record.ParseHeader(b)
		f.ok(err)
		f.ok(record.Iterate(b[:h.Size()], func(r record.Record) error {
			if r.Offset >= offset {
				values = append(values, string(r.Value))
			}
			return nil
		}))
		b = b[h.Size():]
	}
	return values
}

func (f *fixture) sees(p *Partition, i Isolation, want ...string) {
	f.t.Helper()
	got := f.read(p, 0, i)
	if len(got) != len(want) {
		f.t.Fatalf("read %q, want %q", got, want)
	}
	for k := range got {
		if got[k] != want[k] {
			f.t.Fatalf("read %q, want %q", got, want)
		}
	}
}

func (f *fixture) fetch(p *Partition, broker int32, offset int64, epoch int32) ReadResult {
	f.t.Helper()
	r, err := p.ReadAsReplica(ReadOptions{Offset: offset, MaxBytes: 1 << 20, LeaderEpoch: -1, LastFetchedEpoch: epoch},
		state.Fetch{Replica: broker, SyncedOffset: offset, BrokerEpoch: -1})
	f.ok(err)
	r.Slice.Release()
	return r
}

func ptr[T any](v T) *T { return &v }

// gather returns the values of a metric by their labels.
func (f *fixture) gather(r *prometheus.Registry, name string) []float64 {
	f.t.Helper()
	families, err := r.Gather()
	f.ok(err)
	var values []float64
	for _, family := range families {
		if family.GetName() != name {
			continue
		}
		for _, m := range family.Metric {
			values = append(values, m.GetGauge().GetValue()+m.GetCounter().GetValue())
		}
	}
	return values
}

// A callLine is a Line that sends its requests as a test's FetchOptions.Call does.
type callLine func(kmsg.Request) (kmsg.Response, error)

func (l callLine) Call(req kmsg.Request) (kmsg.Response, error) { return l(req) }

func (callLine) Release() {}

func (l callLine) Interrupt() { _, _ = l(kmsg.NewPtrApiVersionsRequest()) }
