//go:build interop

package interop

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/e2e/padding"
)

// TestPadding checks that each client gets every record once, in order and without an error, from
// fetch responses that end in a padding.
func TestPadding(t *testing.T) {
	b := startBroker(t, t.TempDir(), groupSettings...)
	clients := newClients(t)
	for topic, codec := range padding.Codecs {
		b.createTopic(t, topic)
		var records []*kgo.Record
		var want strings.Builder
		for i := range count {
			r := &kgo.Record{Topic: topic, Partition: int32(i % partitions), Timestamp: time.UnixMilli(1700000000000 + int64(i)),
				Key: fmt.Appendf(nil, "k%d", i), Value: fmt.Appendf(nil, "padded-%d", i), Headers: []kgo.RecordHeader{{Key: "h", Value: []byte("padded")}}}
			records = append(records, r)
			fmt.Fprintf(&want, "%d %d %d k%d padded-%d h=padded\n", r.Partition, i/partitions, r.Timestamp.UnixMilli(), i, i)
		}
		padding.Produce(t, b.address, codec, records)
		for _, reader := range clients {
			t.Run(reader.name+"/"+topic, func(t *testing.T) {
				proxy := padding.Start(t, b.address, true)
				var got string
				if reader.name == "kafkajs" { // it reads as a group, and prints the topic first
					got = strings.ReplaceAll(reader.call(t, "consume", proxy.Addr(), "group-"+topic, fmt.Sprint(count), topic), topic+" ", "")
				} else {
					got = reader.call(t, "consume", proxy.Addr(), topic)
				}
				if diff := firstDifference(byPartition(got), byPartition(want.String())); diff != "" {
					t.Error(diff)
				}
				proxy.CheckSent(partitions)
			})
		}
	}
}

// byPartition sorts a reader's lines by their partition, and keeps the order within each.
func byPartition(out string) string {
	partition := func(line string) string {
		p, _, _ := strings.Cut(line, " ")
		return p
	}
	lines := slices.SortedStableFunc(strings.Lines(out), func(a, b string) int { return cmp.Compare(partition(a), partition(b)) })
	return strings.Join(lines, "")
}
