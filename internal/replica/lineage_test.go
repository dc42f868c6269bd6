package replica

import (
	"slices"
	"testing"

	"ottla/internal/base/vfs"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// TestLeaderAwaitsLineage: a leader has an uncommitted record of epoch 0. It commits that at once
// unless another replica has led in between.
func TestLeaderAwaitsLineage(t *testing.T) {
	for _, c := range []struct {
		name    string
		level   protocol.OttlaVersion
		leaders []int32 // of the epochs from 1 on
		waits   bool
	}{
		{"no other leader", protocol.OttlaVersion3, []int32{1}, false},
		{"another leader", protocol.OttlaVersion3, []int32{2, 1}, true},
		{"a controller that takes no lineage", 0, []int32{2, 1}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFixture(t, vfs.NewMem(), nil, "/d")
			f.apply(metadata.OttlaVersionRecord(c.level))
			p := f.lead([]int32{1, 2}, []int32{1, 2})
			f.append(p, "a")
			for _, leader := range c.leaders {
				f.apply(change(topicA, func(r *records.PartitionChangeRecord) { r.Leader = leader }))
				f.ready(topicA)
			}
			f.fetch(p, 2, 1, 0)
			reports, _ := f.set.LogEnds()
			if c.waits {
				if len(reports) != 1 || reports[0].LeaderEpoch != 2 || !slices.Equal(reports[0].Epochs, []protocol.LogEndEpoch{{Epoch: 0}}) {
					t.Fatalf("reports %+v, want epoch 0 before 2", reports)
				}
				f.sees(p, ReadUncommitted)
				f.apply(metadata.LineageRecord(topicA, 0, &metadata.Lineage{LeaderEpoch: 2, Epochs: []int32{0}}))
				f.ready(topicA)
				reports, _ = f.set.LogEnds()
			}
			f.sees(p, ReadUncommitted, "a")
			if len(reports) > 0 {
				t.Errorf("reports %+v, want none", reports)
			}
		})
	}
}

// A lineage excludes a batch that the leader is about to commit. It is replaced, although the last
// epochs of the log have no gap.
func TestLeaderReplacesLineageThatExcludesItsBatch(t *testing.T) {
	f := newFixture(t, vfs.NewMem(), nil, "/d")
	f.apply(metadata.OttlaVersionRecord(protocol.OttlaVersion3))
	p := f.lead([]int32{1, 2}, []int32{1, 2})
	elect := func(leader int32) {
		f.apply(change(topicA, func(r *records.PartitionChangeRecord) { r.Leader = leader }))
		f.ready(topicA)
	}
	f.append(p, "in epoch 0")
	elect(1)
	f.append(p, "in epoch 1")
	elect(2)
	f.apply(metadata.LineageRecord(topicA, 0, &metadata.Lineage{LeaderEpoch: 2, Epochs: []int32{0}}))
	for range reportedEpochs + 1 {
		elect(1)
		f.append(p, "later")
	}
	f.fetch(p, 2, p.LogEndOffset(), -1)
	f.sees(p, ReadUncommitted)
	if reports, _ := f.set.LogEnds(); len(reports) != 1 {
		t.Errorf("reports %+v, want a lineage", reports)
	}
}
