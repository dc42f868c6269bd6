package mirrors

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/admin/rawlog"
	"ottla/internal/base/topicpartition"
	"ottla/internal/protocol"
)

// TestTorn searches partitions that have stopped. Each is a script for parseLog, with a bar before
// the abort markers of the failover. An empty one cannot be read.
func TestTorn(t *testing.T) {
	padding := strings.Repeat(" x=1", 300) // more than a window
	for _, test := range []struct {
		name       string
		partitions []string
		want       string
	}{
		{"nothing is open", []string{"7.0:a=1 7.1:commit |"}, "[] []"},
		{"open everywhere", []string{"7.0:a=1 | 7.0:abort", "7.0:b=1 | 7.0:abort"}, "[{7 0 no [t-0 t-1] []}] []"},
		{"torn", []string{"7.3:a=1 | 7.3:abort", "7.3:b=1" + padding + " 7.4:commit 7.4:c=1 7.5:commit" + padding + " |"}, "[{7 3 yes [t-0] [t-1]}] []"},
		{"aborted at the source", []string{"7.3:a=1 | 7.3:abort", "7.3:b=1 7.4:abort |"}, "[{7 3 no [t-0] []}] []"},
		{"the previous one is committed", []string{"7.3:a=1 | 7.3:abort", "7.2:b=1 7.3:commit@50 |"}, "[{7 3 no [t-0] []}] []"},
		{"the next one is committed", []string{"7.3:a=1 | 7.3:abort", "7.4:b=1 7.5:commit |"}, "[{7 3 no [t-0] []}] []"},
		{"another producer's is committed", []string{"7.3:a=1 | 7.3:abort", "8.3:b=1 8.4:commit |"}, "[{7 3 no [t-0] []}] []"},
		{"its records are compacted", []string{"7.3:a=1 | 7.3:abort", "_ 7.4:commit |"}, "[{7 3 possibly [t-0] [t-1]}] []"},
		{"also after a marker", []string{"7.3:a=1 | 7.3:abort", "7.3:commit _ 7.4:commit |"}, "[{7 3 possibly [t-0] [t-1]}] []"},
		{"also after older records", []string{"7.3:a=1 | 7.3:abort", "7.1:b=1 _ 7.4:commit |"}, "[{7 3 possibly [t-0] [t-1]}] []"},
		{"version 1, torn", []string{"7.0:a=1 7.0:commit@100 7.0:a=2 | 7.0:abort", "7.0:b=1 7.0:commit@103 7.0:b=2 7.0:commit@200 |"}, "[{7 0 possibly [t-0] [t-1]}] []"},
		{"version 1, the previous one", []string{"7.0:a=1 7.0:commit@100 7.0:a=2 | 7.0:abort", "7.0:b=1 7.0:commit@103 |"}, "[{7 0 no [t-0] []}] []"},
		{"version 1, the first one there", []string{"7.0:a=1 7.0:commit@100 7.0:a=2 | 7.0:abort", "7.0:b=2 7.0:commit@5000 |"}, "[{7 0 possibly [t-0] [t-1]}] []"},
		{"version 1, a later instance", []string{"7.0:a=1 | 7.0:abort", "7.1:b=1 7.1:commit@200 |"}, "[{7 0 no [t-0] []}] []"},
		{"version 1, maybe a later instance", []string{"7.0:a=1 | 7.0:abort", "7.0:b=1 7.0:abort@100 _ 7.1:commit@200 |"}, "[{7 0 possibly [t-0] [t-1]}] []"},
		{"a partition cannot be read", []string{"7.3:a=1 | 7.3:abort", ""}, "[{7 3 unknown [t-0] []}] [Commit markers were not searched in t-1: TOPIC_AUTHORIZATION_FAILED.]"},
		{"the markers are gone", []string{"_ | _ a=1"}, "[] [Open transactions are unknown in t-0: retention or compaction has removed the abort markers.]"},
	} {
		t.Run(test.name, func(t *testing.T) {
			var f Failover
			for i, script := range test.partitions {
				mirrored, markers, _ := strings.Cut(script, "|")
				f.Partitions = append(f.Partitions, Partition{
					Topic: "t", Partition: int32(i), Phase: protocol.PhaseStopped, End: max(parseLog(t, mirrored).end, 1), Aborted: min(parseLog(t, markers).end, 1),
				})
			}
			newSearch(&f, func(tp topicpartition.ByName) *rawlog.Cursor {
				if script := test.partitions[tp.Partition]; script != "" {
					return parseLog(t, strings.Replace(script, "|", "", 1)).cursor()
				}
				return &rawlog.Cursor{Read: func(context.Context, int64) (rawlog.Chunk, error) {
					return rawlog.Chunk{}, kerr.TopicAuthorizationFailed
				}}
			}).run(t.Context())
			if got := fmt.Sprint(f.Transactions, f.Problems); got != test.want {
				t.Errorf("got  %s\nwant %s", got, test.want)
			}
		})
	}
}
