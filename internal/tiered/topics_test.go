package tiered

import (
	"context"
	"iter"
	"math/rand/v2"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ottla/internal/base/uuid"
	"ottla/internal/objstore"
)

// A shuffledListing is a store that lists its names in an order that depends on the seed.
type shuffledListing struct {
	objstore.Store
	names []string
	seed  uint64
}

func (s shuffledListing) List(context.Context, string) iter.Seq2[objstore.Object, error] {
	return func(yield func(objstore.Object, error) bool) {
		for _, i := range rand.New(rand.NewPCG(s.seed, 0)).Perm(len(s.names)) {
			if !yield(objstore.Object{Name: s.names[i], Size: 1}, nil) {
				return
			}
		}
	}
}

func TestStoredTopicsInAnyOrder(t *testing.T) {
	a, b := uuid.UUID{1}, uuid.UUID{2}
	first, last := SegmentName{Topic: "a", TopicID: a, Partition: 0, BaseOffset: 9, ID: uuid.UUID{3}}, SegmentName{Topic: "a", TopicID: a, Partition: 0, BaseOffset: 10, ID: uuid.UUID{4}}
	unfinished, other := SegmentName{Topic: "a", TopicID: a, Partition: 1, BaseOffset: 0, ID: uuid.UUID{5}}, SegmentName{Topic: "b", TopicID: b, Partition: 0, BaseOffset: 0, ID: uuid.UUID{6}}
	names := []string{first.Folder() + settingsObject, unfinished.String() + LogSuffix}
	for _, n := range []SegmentName{first, last, other} {
		names = append(names, n.String()+LogSuffix, n.String()+IndexesSuffix, n.String()+ManifestSuffix)
	}
	want := []StoredTopic{
		{Topic: "a", TopicID: a, Partitions: 2, Segments: 2, Unfinished: 1, Bytes: 7,
			settings: []objstore.Object{{Name: names[0], Size: 1}}, last: map[int32]SegmentName{0: last}},
		{Topic: "b", TopicID: b, Partitions: 1, Segments: 1, Bytes: 3, last: map[int32]SegmentName{0: other}},
	}
	for seed := range uint64(20) {
		got, err := StoredTopics(t.Context(), shuffledListing{names: names, seed: seed})
		if diff := cmp.Diff(want, got, cmp.AllowUnexported(StoredTopic{})); diff != "" || err != nil {
			t.Fatalf("seed %d: %v (-want +got)\n%s", seed, err, diff)
		}
	}
}
