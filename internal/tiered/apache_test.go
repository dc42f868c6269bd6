package tiered

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/vfs"
	"ottla/internal/objstore"
	"ottla/internal/record"
	"ottla/internal/storage"
	"ottla/internal/storage/segment"
	"ottla/internal/tiered/state"
)

// What is in testdata was written by Apache Kafka 4.4.0 with Aiven's plugin 1.0.0, while a producer
// wrote transactions of 100 records each: two of the five partitions of __remote_log_metadata, and
// some of the objects.

const apacheBroker = 1 // its id

// apacheRecords calls f with the records of a partition of __remote_log_metadata.
func apacheRecords(t *testing.T, partition int, f func(value []byte, r *state.Record)) {
	t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("testdata/remote-%d.log", partition))
	if err != nil {
		t.Fatal(err)
	}
	for len(b) > 0 {
		h, err := record.ParseHeader(b)
		if err == nil {
			err = record.Iterate(b, func(r record.Record) error {
				decoded, err := decodeEntry(&kgo.Record{Value: r.Value})
				f(r.Value, &decoded.record)
				return err
			})
		}
		if err != nil {
			t.Fatal(err)
		}
		b = b[h.Size():]
	}
}

// apacheCatalog returns what the records say.
func apacheCatalog(t *testing.T) *Catalog {
	c := NewCatalog()
	for _, partition := range []int{0, 4} {
		apacheRecords(t, partition, func(_ []byte, r *state.Record) { c.apply(int32(partition), r) })
	}
	return c
}

// Our records about a segment are Apache's, and are written to the same partition.
func TestApacheRecords(t *testing.T) {
	for _, partition := range []int32{0, 4} {
		apacheRecords(t, int(partition), func(value []byte, r *state.Record) {
			s := &r.Segment
			if got := encodeRecord(r, apacheBroker).Value; !bytes.Equal(got, value) {
				t.Errorf("record of kind %d about %s is\n%x, Apache has\n%x", r.Kind, s, got, value)
			}
			if got := metadataPartition(s.Key(), 5); got != partition {
				t.Errorf("the records about %s go to partition %d, Apache's to %d", s, got, partition)
			}
		})
	}
}

// Our manifests and indexes are those of the plugin.
func TestManifestOfPlugin(t *testing.T) {
	store := objstore.NewDirectory(vfs.OS, "testdata/objects")
	c, compared := apacheCatalog(t), 0
	for _, p := range c.keys() {
		for _, s := range query(c, p, (*state.Partition).Segments) {
			want, err := os.ReadFile("testdata/objects/" + s.String() + ManifestSuffix)
			if err != nil {
				continue // not all of them are there
			}
			compared++
			x, err := readIndexes(t.Context(), store, s)
			if err != nil {
				t.Fatal(err)
			}
			got, indexes, err := newManifest(s, apacheBroker, &x.Indexes)
			if err != nil {
				t.Fatal(err)
			}
			var a, b any
			if err := errors.Join(json.Unmarshal(want, &a), json.Unmarshal(got, &b)); err != nil {
				t.Fatal(err)
			}
			// The plugin notes the time at which the copying began, which the record of its end
			// replaces.
			for _, m := range []any{a, b} {
				delete(m.(map[string]any)["remoteLogSegmentMetadata"].(map[string]any), "eventTimestampMs")
			}
			if diff := cmp.Diff(a, b); diff != "" {
				t.Errorf("manifest of %s (-plugin +ottla)\n%s", s, diff)
			}
			if all, err := os.ReadFile("testdata/objects/" + s.String() + IndexesSuffix); err != nil || !bytes.Equal(all, indexes) {
				t.Errorf("indexes of %s: %x, the plugin has %x, %v", s, indexes, all, err)
			}
		}
	}
	if compared != 2 {
		t.Errorf("%d manifests were compared", compared)
	}
}

// A pluginTopic is a log whose only segment the plugin has stored.
type pluginTopic struct {
	segment *Segment
	log     *storage.Log
	reader  *Reader
}

// openPluginTopic returns the topic with a cache in the log directory /data of a disk.
func openPluginTopic(t *testing.T, disk vfs.FS) pluginTopic {
	return openPluginTopicIn(t, disk, 0, openLogDir(t, disk, "/data"))
}

// openPluginTopicIn returns the topic with a cache in log directories, and in bytes of memory.
func openPluginTopicIn(t *testing.T, disk vfs.FS, memory int64, dirs ...*storage.Dir) pluginTopic {
	c := apacheCatalog(t)
	var s *Segment
	for _, p := range c.keys() {
		if all := query(c, p, (*state.Partition).Segments); len(all) > 0 && all[0].Topic == "cold2" {
			s = all[0]
		}
	}
	store := objstore.NewDirectory(vfs.OS, "testdata/objects")
	x, err := readIndexes(t.Context(), store, s)
	if err != nil {
		t.Fatal(err)
	}
	config := storage.DefaultLogConfig()
	config.Remote, config.ProducerIDExpiration = true, math.MaxInt64
	log, err := storage.OpenLog(storage.LogOptions{
		FS: vfs.NewMem(), Path: "/data/cold2-0", Topic: s.Topic, TopicID: s.TopicID, Config: config, Logger: slog.New(slog.DiscardHandler),
	})
	if err == nil {
		err = log.StartBehind(storage.Past{Producers: x.Producers, Epochs: x.Epochs}, s.LastOffset+1)
	}
	if err != nil {
		t.Fatal(err)
	}
	unbounded := func() int64 { return math.MaxInt64 }
	r := NewReader(ReaderOptions{
		Store: store, Catalog: c, FS: disk, Dirs: dirs, Memory: memory, Segments: segment.NewCache(10, slog.New(slog.DiscardHandler)), Size: unbounded, AtATime: func() int { return 2 },
		Rate: unbounded, Arrived: func(topicpartition.ByID) {}, Logger: slog.New(slog.DiscardHandler),
	})
	t.Cleanup(r.Close)
	time.Sleep(2 * time.Second) // until the directories have measured the space for the cache
	return pluginTopic{s, log, r}
}

// read returns the whole segment. The caller releases it.
func (p pluginTopic) read(t *testing.T) storage.Slice {
	t.Helper()
	read := func() (storage.Slice, int64, error) { return p.reader.Read(p.log, 0, 1<<20, p.log.End(), true) }
	slice, next, err := read()
	for i := 0; i < 2 && errors.Is(err, storage.ErrRemote); i++ { // the contents are fetched, then the records; either may be quicker than the read
		synctest.Wait()
		slice, next, err = read()
	}
	if err != nil || next != p.segment.LastOffset+1 || int64(slice.Size()) != p.segment.Size {
		t.Fatalf("%d of %d bytes up to offset %d, %v", slice.Size(), p.segment.Size, next, err)
	}
	return slice
}

// What the plugin stored is read like what ottla stores.
func TestReadWhatThePluginStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPluginTopic(t, vfs.NewMem())
		slice, log := p.read(t), p.log
		defer slice.Release()
		b := make([]byte, slice.Size())
		if _, err := slice.ReadInto(b); err != nil {
			t.Fatal(err)
		}
		n := 0
		for len(b) > 0 {
			h, err := record.ParseHeader(b)
			if err == nil {
				err = record.Iterate(b, func(r record.Record) error {
					if want := fmt.Sprintf("%0500d", n); !strings.HasSuffix(string(r.Value), want) {
						t.Errorf("record %d is %s", n, r.Value)
					}
					n++
					return nil
				})
			}
			if err != nil {
				t.Fatal(err)
			}
			b = b[h.Size():]
		}
		if n != 100 || log.Producers().List()[0].LastSequence != 99 {
			t.Errorf("%d records; producers are %+v", n, log.Producers().List())
		}
	})
}
