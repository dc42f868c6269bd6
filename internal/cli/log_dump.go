package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ottla/internal/admin"
	"ottla/internal/base/topicpartition"
	"ottla/internal/base/vfs"
	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
	"ottla/internal/record"
	"ottla/internal/storage"
)

// dump is one run of log dump.
type dump struct {
	deep, data bool
	print      func(DumpEntry) error
}

func (a *app) logDump() *cobra.Command {
	var d dump
	return a.leaf(leaf{
		use: "dump FILE|DIR…", short: "Dump log segments and other files of a log directory: batches, records, indexes, producer state, leader epochs.",
		example: "ottla log dump ottla-data/hello-0/00000000000000000000.log\nottla log dump ottla-data/hello-0 --print-data-log -o jsonl\n" +
			"ottla log dump ottla-data/__cluster_metadata-0 --deep",
		args: cobra.MinimumNArgs(1), result: []DumpEntry{},
		flags: func(f *pflag.FlagSet) {
			f.BoolVarP(&d.deep, "deep", "d", false, "print each record, and decode cluster metadata records; alias --deep-iteration")
			f.BoolVar(&d.data, "print-data-log", false, "print keys and values")
			f.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
				if name == "deep-iteration" {
					name = "deep"
				}
				return pflag.NormalizedName(name)
			})
		},
		run: func(ctx context.Context, args []string) error {
			end := a.dumpPrinter(&d)
			for _, path := range args {
				if err := d.path(ctx, path); err != nil {
					return err
				}
			}
			return end()
		},
	})
}

// dumpPrinter decides how entries are printed. The function that it returns must be called after
// the last entry.
func (a *app) dumpPrinter(d *dump) (end func() error) {
	end = func() error { return nil }
	file := ""
	switch a.format {
	case "json":
		var write func(any) error
		write, end = a.jsonArray()
		d.print = func(e DumpEntry) error { return write(e) }
	case "jsonl":
		d.print = func(e DumpEntry) error { return writeJSON(a.out, e, false) }
	default:
		d.print = func(e DumpEntry) error {
			if e.File != file {
				file = e.File
				fmt.Fprintln(a.text(), file)
			}
			if a.format == "name" {
				return nil
			}
			_, err := fmt.Fprintln(a.text(), "  "+e.line())
			return err
		}
	}
	return end
}

// path dumps a file, or all files of a directory that are not empty, sorted by name. Quarantined
// files are no part of a log, and are dumped only by name.
func (d *dump) path(ctx context.Context, path string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	info, err := vfs.OS.Stat(path)
	if err != nil {
		return err
	}
	if !info.IsDir() {
		if _, ok := storage.KindOf(path); !ok {
			return usagef("%s has no files to dump: specify .log, .checkpoint, .quarantine, .torn, .index, .timeindex, .txnindex, .snapshot or checkpoint files", path)
		}
		return d.file(path)
	}
	entries, err := vfs.OS.ReadDir(path)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if _, ok := storage.KindOf(e.Name()); !ok && !e.IsDir() || storage.IsQuarantined(e.Name()) {
			continue
		}
		if err := d.path(ctx, filepath.Join(path, e.Name())); err != nil {
			return err
		}
	}
	return nil
}

func (d *dump) file(path string) error {
	kind, _ := storage.KindOf(path)
	switch kind {
	case storage.KindBatches:
		return d.batches(path)
	case storage.KindIndex, storage.KindTimeIndex:
		return d.index(path)
	case storage.KindTxnIndex:
		return d.aborted(path)
	case storage.KindProducers:
		return d.producers(path)
	case storage.KindEpochs:
		return d.epochs(path)
	}
	return d.offsets(path)
}

// instant converts a timestamp of Kafka. A negative one stands for none.
func instant(ms int64) time.Time {
	if ms < 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms).UTC()
}

func (d *dump) batches(path string) error {
	decode := decoderFor(path)
	return storage.DumpSegment(vfs.OS, path, func(b storage.DumpedBatch) error {
		if b.Err != nil {
			return d.print(DumpEntry{File: path, Damage: &DumpDamage{b.Pos, b.Size, b.Err.Reason}})
		}
		h := &b.Header
		err := d.print(DumpEntry{File: path, Batch: &DumpBatch{
			Position: b.Pos, Size: b.Size, BaseOffset: h.BaseOffset, LastOffset: h.LastOffset(), Count: h.Count, LeaderEpoch: h.LeaderEpoch,
			MaxTimestamp: instant(h.MaxTimestamp), LogAppendTime: h.Attributes.LogAppendTime(), Compression: h.Attributes.Codec().String(),
			ProducerID: h.ProducerID, ProducerEpoch: h.ProducerEpoch, BaseSequence: h.BaseSequence,
			Transactional: h.Attributes.Transactional(), Control: h.Attributes.Control(), CRC: h.CRC,
		}})
		if err != nil || !d.deep && !d.data {
			return err
		}
		var printing error
		err = record.Iterate(b.Bytes, func(r record.Record) error {
			printing = d.print(DumpEntry{File: path, Record: d.record(r, h.Attributes.Control(), decode)})
			return printing
		})
		if err != nil && printing == nil {
			return d.print(DumpEntry{File: path, Damage: &DumpDamage{b.Pos, b.Size, err.Error()}})
		}
		return printing
	})
}

func (d *dump) record(r record.Record, control bool, decode func(key, value []byte) *DumpMessage) *DumpRecord {
	out := &DumpRecord{Offset: r.Offset, Timestamp: instant(r.Timestamp), KeySize: lengthOf(r.Key), ValueSize: lengthOf(r.Value)}
	for _, h := range r.Headers {
		out.Headers = append(out.Headers, string(h.Key))
	}
	switch {
	case control:
		t, err := record.ParseControlKey(r.Key)
		out.Control = t.String()
		if err != nil {
			out.Control = err.Error()
		}
	case decode != nil:
		out.Decoded = decode(r.Key, r.Value)
	case d.data && isMirrorRecord(r): // a copy of the metadata log may be in any directory
		out.Decoded = framed(records.DecodeMetadata)(r.Key, r.Value)
	}
	if d.data && out.Decoded == nil {
		out.Key, out.KeyBytes = admin.TextOrBytes(r.Key)
		out.Value, out.ValueBytes = admin.TextOrBytes(slices.Clone(r.Value))
	}
	return out
}

func lengthOf(b []byte) int {
	if b == nil {
		return -1
	}
	return len(b)
}

// decoderFor returns the decoder for the records of an internal topic, by the path of a file. It is
// nil for topics of users.
func decoderFor(path string) func(key, value []byte) *DumpMessage {
	if full, err := filepath.Abs(path); err == nil {
		path = full
	}
	switch partition := filepath.Base(filepath.Dir(path)); {
	case strings.HasPrefix(partition, records.MetadataTopic+"-"):
		return framed(records.DecodeMetadata)
	case strings.HasPrefix(partition, records.RemoteTopic+"-"):
		return framed(records.DecodeRemote)
	case strings.HasPrefix(partition, records.GroupTopic+"-"):
		return decodeGroup
	}
	return nil
}

// framed is the decoder for records without a key, whose values say what they are.
func framed(decode func([]byte) (records.Message, int16, error)) func(key, value []byte) *DumpMessage {
	return func(_, value []byte) *DumpMessage {
		m, version, err := decode(value)
		if err != nil {
			return &DumpMessage{Problem: err.Error()}
		}
		if c, ok := m.(*records.ConfigRecord); ok && c.Value != nil {
			c.Value = new(withoutSecrets(c))
		}
		return &DumpMessage{Type: typeName(m), Version: &version, Data: m}
	}
}

// withoutSecrets returns the value of a record that has one. Of a mirror's client properties it
// keeps the keys.
func withoutSecrets(c *records.ConfigRecord) string {
	const hidden = config.Hidden
	if !metadata.HasMirrorSecrets(c) {
		// The broker -1 has ottla's own records, which are no settings.
		resource := metadata.Resource{Type: metadata.ResourceType(c.ResourceType), Name: c.ResourceName}
		if resource.Type == metadata.BrokerConfig && resource != metadata.BrokerResource(-1) {
			return config.Shown(c.Name, *c.Value)
		}
		return *c.Value
	}
	var m metadata.Mirror
	if json.Unmarshal([]byte(*c.Value), &m) != nil {
		return hidden
	}
	for i := range m.SourceConfig {
		m.SourceConfig[i].Value = hidden
	}
	return *metadata.MirrorRecord(m.Name, &m).Value
}

// isMirrorRecord reports whether a record is one of the metadata log that declares a mirror.
func isMirrorRecord(r record.Record) bool {
	if r.Key != nil {
		return false
	}
	m, _, err := records.DecodeMetadata(r.Value)
	c, ok := m.(*records.ConfigRecord)
	return err == nil && ok && metadata.HasMirrorSecrets(c)
}

func decodeGroup(key, value []byte) *DumpMessage {
	k, v, err := records.DecodeGroup(key, value)
	if err != nil {
		return &DumpMessage{Problem: err.Error()}
	}
	m := &DumpMessage{Type: typeName(k), Key: k}
	if v != nil {
		m.Type, m.Data = typeName(v), v
	}
	return m
}

func typeName(m records.Message) string { return strings.TrimPrefix(fmt.Sprintf("%T", m), "*records.") }

// rest prints the bytes behind the last entry of an index.
func (d *dump) rest(path string, bytes int64) error {
	if bytes == 0 {
		return nil
	}
	return d.print(DumpEntry{File: path, Damage: &DumpDamage{Position: -1, Size: bytes, Reason: "the trailing bytes are not valid entries in ascending order"}})
}

func (d *dump) index(path string) error {
	entries, rest, err := storage.ReadIndexFile(vfs.OS, path)
	if err != nil {
		return err
	}
	for _, e := range entries {
		x := &DumpIndex{Offset: e.Offset, Timestamp: instant(e.Timestamp)}
		if e.Pos >= 0 {
			x.Position = &e.Pos
		}
		if err := d.print(DumpEntry{File: path, Index: x}); err != nil {
			return err
		}
	}
	return d.rest(path, rest)
}

func (d *dump) aborted(path string) error {
	entries, rest, err := storage.ReadTxnIndexFile(vfs.OS, path)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if err := d.print(DumpEntry{File: path, Aborted: &DumpAborted{e.ProducerID, e.FirstOffset, e.LastOffset, e.LastStableOffset}}); err != nil {
			return err
		}
	}
	return d.rest(path, rest)
}

func (d *dump) producers(path string) error {
	producers, err := storage.ReadProducerFile(vfs.OS, path)
	if err != nil {
		return d.print(DumpEntry{File: path, Damage: &DumpDamage{Position: -1, Reason: err.Error()}})
	}
	for _, p := range producers {
		err := d.print(DumpEntry{File: path, Producer: &DumpProducer{
			p.ProducerID, p.ProducerEpoch, p.LastSequence, instant(p.LastTimestamp), p.CoordinatorEpoch, p.CurrentTxnStartOffset}})
		if err != nil {
			return err
		}
	}
	return nil
}

func (d *dump) epochs(path string) error {
	starts, err := storage.ReadEpochFile(vfs.OS, path)
	if err != nil {
		return d.print(DumpEntry{File: path, Damage: &DumpDamage{Position: -1, Reason: err.Error()}})
	}
	for _, e := range starts {
		if err := d.print(DumpEntry{File: path, Epoch: &DumpEpoch{e.Epoch, e.Offset}}); err != nil {
			return err
		}
	}
	return nil
}

func (d *dump) offsets(path string) error {
	offsets, err := storage.ReadOffsetFile(vfs.OS, path)
	if err != nil {
		return d.print(DumpEntry{File: path, Damage: &DumpDamage{Position: -1, Reason: err.Error()}})
	}
	partitions := slices.SortedFunc(maps.Keys(offsets), func(a, b topicpartition.ByName) int { return strings.Compare(a.String(), b.String()) })
	for _, tp := range partitions {
		if err := d.print(DumpEntry{File: path, Offset: &DumpOffset{tp.Topic, tp.Partition, offsets[tp]}}); err != nil {
			return err
		}
	}
	return nil
}
