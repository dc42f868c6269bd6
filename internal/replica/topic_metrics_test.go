package replica

import (
	"slices"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/protocol/records"
)

func TestTopicsBeyondTheMetricsLimit(t *testing.T) {
	r := prometheus.NewRegistry()
	f := newFixture(t, vfs.NewMem(), func(o *Options) { o.Registerer, o.MaxMetricTopics = r, 1 }, "/d")
	ids := map[string]uuid.UUID{}
	create := func(name string, values ...string) {
		ids[name] = uuid.UUID{9, name[0]}
		f.apply(topic(ids[name], name), partition(ids[name], 1, 0, []int32{1}, []int32{1}))
		f.append(f.ready(ids[name]), values...)
	}
	hasRecords := func(when string, want ...float64) { // in the order of the labels: (other) is first
		t.Helper()
		if got := f.gather(r, "ottla_topic_received_records_total"); !slices.Equal(got, want) {
			t.Errorf("%s, the series are %v, want %v", when, got, want)
		}
	}

	create("first", "1")
	create("second", "1", "2")
	create("third", "1", "2", "3")
	hasRecords("with three topics", 5, 1)

	f.apply(&records.RemoveTopicRecord{TopicID: ids["second"]})
	hasRecords("after the deletion of a summed topic", 5, 1)

	f.apply(&records.RemoveTopicRecord{TopicID: ids["first"]})
	create("later", "1", "2", "3", "4")
	f.append(f.ready(ids["third"]), "4")
	hasRecords("after a new topic got the room of a deleted one", 6, 4)
	if third, later := f.set.MetricLabel("third"), f.set.MetricLabel("later"); third != "(other)" || later != "later" {
		t.Errorf("the labels are %q and %q", third, later)
	}
}
