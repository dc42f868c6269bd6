package queue

import (
	"fmt"
	"testing"

	"ottla/internal/base/topicpartition"
	"ottla/test/testenv"
)

func TestForgottenPartitionsFreeMemory(t *testing.T) {
	withFixture(t, func(f *fixture) {
		all := make([]topicpartition.ByID, 10_000)
		for i := range all {
			all[i].Partition = int32(i)
		}
		bytes := testenv.RetainedBy(func() {
			for i := range 10 {
				se, err := f.Session(f.Context(), Member{"g", fmt.Sprint(i)}, InitialEpoch, all, all[1:])
				if err != nil {
					f.Fatal(err)
				}
				f.equal("partitions", len(se.entries), 1)
			}
		})
		if bytes > 1<<20 {
			f.Errorf("10 sessions of one partition hold %d bytes", bytes)
		}
	})
}
