//go:build interop && pipelines

package interop

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
)

const (
	eventKeys    = 170 // which the events take in turn
	eventColumns = "_kafka_partition,_offset,_timestamp,_key,id,level,price,ratio,name,born,origin,tags,counts,note"
	// eventSchema takes the type of level, and further fields.
	eventSchema = `{"type": "record", "name": "Event", "fields": [
		{"name": "id", "type": "long"},
		{"name": "level", "type": %q},
		{"name": "price", "type": {"type": "bytes", "logicalType": "decimal", "precision": 12, "scale": 2}},
		{"name": "ratio", "type": "double"},
		{"name": "name", "type": "string"},
		{"name": "born", "type": {"type": "int", "logicalType": "date"}},
		{"name": "origin", "type": {"type": "record", "name": "Origin", "fields": [{"name": "odd", "type": "boolean"}]}},
		{"name": "tags", "type": {"type": "array", "items": "string"}},
		{"name": "counts", "type": {"type": "map", "values": "long"}}%s]}`
)

// An event is an Avro record whose values follow from its id.
type event struct {
	id      int
	evolved bool // has the second schema
	record  *kgo.Record
}

func (e event) level() int      { return e.id - 50 }
func (e event) cents() int      { return (e.id - 60) * 25 }
func (e event) name() string    { return fmt.Sprint("客户 with more text than a bound has ", e.id) }
func (e event) hasNote() bool   { return e.evolved && e.id%4 != 0 }
func (e event) time() time.Time { return time.Date(2024, 10, 4+e.id%3, 0, 0, 0, e.id/3*1e6, time.UTC) }

func (e event) encode(schemaID int) []byte {
	b := binary.BigEndian.AppendUint32([]byte{0}, uint32(schemaID))
	long := func(n int) { b = binary.AppendVarint(b, int64(n)) }
	str := func(s string) { b = append(binary.AppendVarint(b, int64(len(s))), s...) }
	long(e.id)
	long(e.level())
	str(string(binary.BigEndian.AppendUint32(nil, uint32(e.cents()))))
	b = binary.LittleEndian.AppendUint64(b, math.Float64bits(float64(e.id)/4))
	str(e.name())
	long(e.level()) // born
	b = append(b, byte(e.id%2))
	for range e.id % 3 { // tags, each in a block
		long(1)
		str("t")
	}
	long(0)
	long(1) // counts
	str("n")
	long(e.id)
	long(0)
	if e.hasNote() {
		long(1)
		str("é")
	} else if e.evolved {
		long(0)
	}
	return b
}

// row returns the eventColumns as the engines print them.
func (e event) row() string {
	note := "NULL"
	if e.hasNote() {
		note = "é"
	}
	return fmt.Sprintf("%d\t%d\t%s\t%s\t%d\t%d\t%.2f\t%v\t%s\t%s\t[%t]\t[%s]\t[[n,%d]]\t%s",
		e.record.Partition, e.record.Offset, e.time().Format("2006-01-02 15:04:05.000000"), e.record.Key,
		e.id, e.level(), float64(e.cents())/100, float64(e.id)/4, e.name(), time.Unix(0, 0).UTC().AddDate(0, 0, e.level()).Format(time.DateOnly),
		e.id%2 == 1, []string{"", "t", "t,t"}[e.id%3], e.id, note)
}

// An eventTopic writes the topic events.
type eventTopic struct {
	client    *kgo.Client
	registry  *sr.Client
	schemaID  int
	evolved   bool
	committed []event // by id
}

func newEventTopic(t *testing.T, b *broker, registryURL string) *eventTopic {
	t.Helper()
	b.create(t, "events", 3)
	registry, err := sr.NewClient(sr.URLs(registryURL))
	if err != nil {
		t.Fatal(err)
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(b.address), kgo.DefaultProduceTopic("events"), kgo.TransactionalID("events"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	w := &eventTopic{client: client, registry: registry}
	w.register(t, fmt.Sprintf(eventSchema, "int", ""))
	return w
}

func (w *eventTopic) register(t *testing.T, schema string) {
	t.Helper()
	eventually(t, "the schema is registered", func() bool {
		s, err := w.registry.CreateSchema(t.Context(), "events-value", sr.Schema{Schema: schema})
		w.schemaID = s.ID
		return err == nil
	})
}

// evolve widens a field of later events, and adds one.
func (w *eventTopic) evolve(t *testing.T) {
	t.Helper()
	w.register(t, fmt.Sprintf(eventSchema, "long", `, {"name": "note", "type": ["null", "string"], "default": null}`))
	w.evolved = true
}

// write commits count events, and aborts some more.
func (w *eventTopic) write(t *testing.T, count int) {
	t.Helper()
	if err := errors.Join(w.transact(t.Context(), count, kgo.TryCommit), w.transact(t.Context(), 5, kgo.TryAbort)); err != nil {
		t.Fatal(err)
	}
}

func (w *eventTopic) transact(ctx context.Context, count int, end kgo.TransactionEndTry) error {
	var records []*kgo.Record
	first := len(w.committed)
	for id := first; id < first+count; id++ {
		e := event{id: id, evolved: w.evolved}
		e.record = &kgo.Record{
			Key: fmt.Append(nil, "k", id%eventKeys), Value: e.encode(w.schemaID), Timestamp: e.time(),
			Headers: []kgo.RecordHeader{{Key: "trace", Value: []byte{0xff, byte(id)}}, {Key: "empty"}},
		}
		records = append(records, e.record)
		if end == kgo.TryCommit {
			w.committed = append(w.committed, e)
		}
	}
	return errors.Join(w.client.BeginTransaction(), w.client.ProduceSync(ctx, records...).FirstErr(), w.client.EndTransaction(ctx, end))
}

// trickle commits events in the background until stop. No other method may be called meanwhile.
// The pauses let another engine's commit succeed within its four retries.
func (w *eventTopic) trickle(t *testing.T) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for ctx.Err() == nil {
			if err := w.transact(t.Context(), 3, kgo.TryCommit); err != nil {
				t.Error(err)
				return
			}
			select {
			case <-ctx.Done():
			case <-time.After(3 * time.Second):
			}
		}
	})
	t.Cleanup(wg.Wait)
	return func() {
		cancel()
		wg.Wait()
	}
}
