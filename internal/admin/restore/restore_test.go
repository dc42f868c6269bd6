package restore

import (
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/base/uuid"
	"ottla/internal/tiered"
)

// TestChoose: a name stands for its newest topic with a complete segment, and a topic that the
// cluster has is not restored again.
func TestChoose(t *testing.T) {
	stored := []tiered.StoredTopic{
		{Topic: "recreated", TopicID: uuid.UUID{1}, Segments: 9, Newest: time.Unix(1, 0)},
		{Topic: "recreated", TopicID: uuid.UUID{2}, Segments: 1, Unfinished: 2, Newest: time.Unix(2, 0)},
		{Topic: "recreated", TopicID: uuid.UUID{3}, Unfinished: 1, Newest: time.Unix(3, 0)},
		{Topic: "existing", TopicID: uuid.UUID{4}, Segments: 1, Newest: time.Unix(1, 0)},
		{Topic: "incomplete", TopicID: uuid.UUID{5}, Unfinished: 1, Newest: time.Unix(1, 0)},
	}
	existing := &namesakes{topics: kadm.TopicDetails{"existing": {Topic: "existing", ID: kadm.TopicID{4}}}}

	chosen, omitted, err := new(Restorer).choose(stored, existing)
	if err != nil || len(chosen) != 1 || chosen[0].TopicID != (uuid.UUID{2}) {
		t.Errorf("chosen %v, error %v", chosen, err)
	}
	if diff := cmp.Diff([]Omission{{Topic: "existing", Exists: true}, {Topic: "recreated", Unfinished: 2}}, omitted); diff != "" {
		t.Error(diff)
	}

	_, _, err = (&Restorer{Topics: []string{"incomplete"}}).choose(stored, existing)
	if !errors.As(err, new(*NotStoredError)) {
		t.Errorf("a topic without a complete segment: %v", err)
	}
}
