package report

import (
	"slices"
	"strings"
	"testing"
)

func TestFurthestBehind(t *testing.T) {
	const mark = "furthest behind.** "
	contest := func(workload, metric string, apache, ottla float64) Results {
		return append(rounds(Apache, workload, metric, apache), rounds(Ottla, workload, metric, ottla)...)
	}
	half, ahead := contest(oneProducer.workload, "mb_s", 60, 30), contest("failover/kill-leader", "gap_s", 9, 0.1)
	saturated := append(rounds(Apache, manyPartitions.workload, "p50_ms", 5), rounds(Ottla, manyPartitions.workload, "saturated", 1)...)
	for want, rs := range map[string]Results{
		"in flight | 30 MB/s | 60 MB/s |":              slices.Concat(half, ahead, contest("day-xfs/shipper", "p99_ms", 10, 19)),
		"a log shipper | 21 ms | 10 ms |":              slices.Concat(half, ahead, contest("day-xfs/shipper", "p99_ms", 10, 21)),
		"producer test | 10 MB/s | 50 MB/s |":          slices.Concat(half, contest(guaranteeLoads[0].workload, "mb_s", 50, 10)),
		"from the disk | 5 MB/s | 50 MB/s |":           slices.Concat(half, contest("features/backlog", "mb_s", 50, 5)),
		"one record | 100 commits/s | 900 commits/s |": slices.Concat(half, contest("features/transactions/1", "commits_s", 900, 100)),
		"partitions | saturated | 5 ms |":              slices.Concat(half, saturated),
	} {
		table := InShort(rs)
		if _, last, _ := strings.Cut(table, mark); !strings.Contains(last, want) || strings.Count(table, want[strings.Index(want, "|"):]) != 1 {
			t.Errorf("the marked row, and no other, must end in %q:\n%s", want, table)
		}
	}
	if table := InShort(ahead); strings.Contains(table, mark) {
		t.Errorf("a row is marked although ottla is ahead:\n%s", table)
	}
}
