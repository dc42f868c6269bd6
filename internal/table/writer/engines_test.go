package writer

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/iceberg-go"

	"ottla/internal/protocol"
	"ottla/internal/schema/typed"
	"ottla/internal/table"
	"ottla/internal/table/datafile"
	"ottla/internal/table/format"
)

// addDeletes does what another engine's DELETE of some keys does. It writes a delete file for each
// data file, whose manifest entry names that if named is set.
func (c *cluster) addDeletes(content iceberg.ManifestEntryContent, named bool, keys ...string) {
	deleteSchema := typed.Type{Kind: typed.Struct, Fields: []typed.Field{
		{Name: "file_path", ID: datafile.DeletePathID, Type: typed.Type{Kind: typed.String}}, {Name: "pos", ID: datafile.DeletePathID - 1, Type: typed.Type{Kind: typed.Long}},
	}}
	c.rewrite(func(m *format.Metadata) {
		ctx, s, schema := c.t.Context(), m.Current(), must(m.Schema())
		var manifest, list bytes.Buffer
		out := must(iceberg.NewManifestWriter(2, &manifest, m.Specs[0], m.Schemas[0], s.ID, iceberg.WithManifestWriterContent(iceberg.ManifestContentDeletes)))
		for f, err := range format.Files(ctx, c.dir(), m) {
			w, pos := datafile.NewWriter(c.dir(), deleteSchema, datafile.Options{}), int64(-1)
			must(0, datafile.Scan(ctx, c.dir(), must(f, err), schema, func(row typed.Value) error {
				if pos++; !slices.Contains(keys, string(row.Items[schema.Index("_key")].Bytes)) {
					return nil
				}
				return w.Write(ctx, datafile.Day{}, typed.ItemsValue([]typed.Value{typed.BytesValue([]byte(f.Location)), typed.IntValue(pos)}))
			}))
			for _, d := range must(w.Close(ctx)) {
				partition := map[int]any{}
				if f.Day.Valid {
					partition[m.LastPartitionID] = f.Day.Days
				}
				b := must(iceberg.NewDataFileBuilder(m.Specs[0], content, d.Location, iceberg.ParquetFile, partition, nil, nil, d.Rows, d.Bytes))
				if bounds := map[int][]byte{datafile.DeletePathID: []byte(f.Location)}; named {
					b.LowerBoundValues(bounds).UpperBoundValues(bounds)
				} else if content == iceberg.EntryContentEqDeletes {
					b.EqualityFieldIDs([]int{1})
				}
				must(0, out.Add(iceberg.NewManifestEntry(iceberg.EntryStatusADDED, &s.ID, nil, nil, b.Build())))
			}
		}
		must(0, out.Close())
		m.LastSequenceNumber++
		deletes := must(out.ToManifestFile(fmt.Sprintf("%s/metadata/deletes%d.avro", m.Location, m.LastSequenceNumber), int64(manifest.Len())))
		all := append(must(iceberg.ReadManifestList(bytes.NewReader(must(format.ReadFile(ctx, c.dir(), s.ManifestList))))), deletes)
		s.SequenceNumber, s.ManifestList = m.LastSequenceNumber, deletes.FilePath()+".list"
		must(0, iceberg.WriteManifestList(2, &list, s.ID, nil, &s.SequenceNumber, 0, all))
		must(0, c.dir().Put(ctx, deletes.FilePath(), manifest.Bytes()))
		must(0, c.dir().Put(ctx, s.ManifestList, list.Bytes()))
	})
}

func (c *cluster) expectFiles(data, deletes string) {
	c.t.Helper()
	if s := c.metadata().Current().Summary; s["total-data-files"] != data || s["total-delete-files"] != deletes || c.status().Upkeep != "" {
		c.t.Fatalf("the snapshot has %v, want %s data and %s delete files; status %+v", s, data, deletes, c.status())
	}
}

func TestRewriteBringsNoDeletedRowBack(t *testing.T) {
	for _, named := range []bool{false, true} {
		inCluster(t, protocol.TableLastValue, 1, func(c *cluster) {
			c.tables["t"].Spec.Upkeep = false
			c.produce(0, "a=1", "b=1", "c=1")
			c.start()
			c.expect("_key", "a", "b", "c")
			c.produce(0, "d=1", "e=1")
			c.wait()
			c.addDeletes(iceberg.EntryContentPosDeletes, named, "b", "c", "d")
			c.produce(0, "a=2", "c=2")
			c.wait()
			c.expectRows("_key:_raw", "a:2", "c:2", "e:1")
			c.produce(0, "e=2")
			c.expect("_key:_raw", "a:2", "c:2", "e:2")
			c.expectFiles("3", "0")
		})
	}
}

// Files with equality deletes stay as they are, until the retention removes them.
func TestUpkeepBesideDeleteFiles(t *testing.T) {
	const day = 24 * time.Hour
	for content, merged := range map[iceberg.ManifestEntryContent][2]string{iceberg.EntryContentPosDeletes: {"1", "0"}, iceberg.EntryContentEqDeletes: {"2", "1"}} {
		inCluster(t, protocol.TableAppend, 1, func(c *cluster) {
			c.produce(0, "a=1", "b=1")
			c.start()
			c.wait()
			c.addDeletes(content, false, "a")
			for _, record := range []string{"c=1", "d=1"} {
				c.produce(0, record)
				c.wait()
			}
			pass(day + 2*upkeepPeriod)
			if c.expectFiles(merged[0], merged[1]); content == iceberg.EntryContentPosDeletes {
				c.expectRows("_key", "b", "c", "d")
				c.addDeletes(content, true, "b")
			}
			c.produce(0, "e=1")
			c.alter(func(t *table.Definition) { t.Spec.RetentionMs = day.Milliseconds() })
			pass(day)
			c.expect("_key", "e")
			c.expectFiles("1", "0")
		})
	}
}

func TestUpkeepThatCannotRunIsShown(t *testing.T) {
	inCluster(t, protocol.TableAppend, 1, func(c *cluster) {
		expect := func(part string) {
			t.Helper()
			pass(2 * sweepPeriod)
			if got := c.status().Upkeep; !strings.Contains(got, part) || (got == "") != (part == "") {
				t.Fatalf("the upkeep has the problem %q, want %q", got, part)
			}
		}
		c.produce(0, "a")
		c.start()
		expect("")
		c.rewrite(func(m *format.Metadata) { m.Properties["gc.enabled"] = "false" })
		expect("gc.enabled")
		c.rewrite(func(m *format.Metadata) { delete(m.Properties, "gc.enabled") })
		c.inject(func(op string, do func() error) error {
			if op == "delete" {
				return errInjected
			}
			return do()
		})
		c.produce(0, "b")
		pass(2 * sweepPeriod)
		expect(errInjected.Error())
		c.inject(nil)
		expect("")
	})
}
