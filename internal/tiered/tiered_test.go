package tiered

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/objstore"
)

func id(t *testing.T, s string) uuid.UUID {
	u, err := uuid.Parse(s)
	if err != nil {
		t.Fatal(err)
	}
	return u
}

// The name is the example in the plugin's source.
func TestSegmentName(t *testing.T) {
	const name = "topic-MWJ6FHTfRYy67jzwZdeqSQ/7/00000000000000001234-tqimKeZwStOEOwRzT3L5oQ"
	want := SegmentName{Topic: "topic", TopicID: id(t, "MWJ6FHTfRYy67jzwZdeqSQ"), Partition: 7, BaseOffset: 1234, ID: id(t, "tqimKeZwStOEOwRzT3L5oQ")}
	if want.String() != name {
		t.Errorf("%v, want %s", want, name)
	}
	if got, suffix, ok := ParseSegmentName(name + ".rsm-manifest"); got != want || suffix != ManifestSuffix || !ok {
		t.Errorf("read as %+v, %s, %t", got, suffix, ok)
	}
	for _, other := range []string{"", "a/b/c", "topic/7/00000000000000001234-tqimKeZwStOEOwRzT3L5oQ.log", "a" + name, name[:len(name)-1] + ".log",
		strings.Replace(name, "/7/", "/07/", 1) + ".log", strings.Replace(name, "0000000", "", 1) + ".log"} {
		if got, _, ok := ParseSegmentName(other); ok && got == want {
			t.Errorf("%q was read as %+v", other, got)
		}
	}
}

func TestStoredTopics(t *testing.T) {
	store := objstore.NewDirectory(vfs.NewMem(), "/cold")
	a, again, b := uuid.UUID{1}, uuid.UUID{2}, uuid.UUID{3}
	for _, s := range []struct {
		name     SegmentName
		suffixes string
	}{
		{SegmentName{Topic: "a", TopicID: a, Partition: 0, BaseOffset: 0, ID: uuid.UUID{10}}, ".log .indexes .rsm-manifest"},
		{SegmentName{Topic: "a", TopicID: a, Partition: 0, BaseOffset: 50, ID: uuid.UUID{11}}, ".log .indexes .rsm-manifest"},
		{SegmentName{Topic: "a", TopicID: a, Partition: 0, BaseOffset: 50, ID: uuid.UUID{12}}, ".log"},
		{SegmentName{Topic: "a", TopicID: a, Partition: 1, BaseOffset: 0, ID: uuid.UUID{13}}, ".log .indexes .rsm-manifest"},
		{SegmentName{Topic: "a", TopicID: again, Partition: 0, BaseOffset: 0, ID: uuid.UUID{14}}, ".log .indexes"}, // the topic was made again
		{SegmentName{Topic: "a-b", TopicID: b, Partition: 3, BaseOffset: 7, ID: uuid.UUID{15}}, ".log .indexes .rsm-manifest .unknown"},
	} {
		for suffix := range strings.FieldsSeq(s.suffixes) {
			if err := store.Put(t.Context(), s.name.String()+suffix, strings.NewReader("12345"), 5); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := store.Put(t.Context(), "somebody/elses", strings.NewReader("12345"), 5); err != nil {
		t.Fatal(err)
	}
	got, err := StoredTopics(t.Context(), store)
	want := []StoredTopic{
		{Topic: "a", TopicID: a, Partitions: 2, Segments: 3, Unfinished: 1, Bytes: 50},
		{Topic: "a", TopicID: again, Partitions: 1, Unfinished: 1, Bytes: 10},
		{Topic: "a-b", TopicID: b, Partitions: 1, Segments: 1, Bytes: 15},
	}
	if diff := cmp.Diff(want, got, cmpopts.IgnoreFields(StoredTopic{}, "Newest"), cmpopts.IgnoreUnexported(StoredTopic{})); diff != "" || err != nil {
		t.Errorf("(-want +got) %v\n%s", err, diff)
	}
}

// TestRestorable: the settings of a topic changed while one of its partitions had no leader.
func TestRestorable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, of := objstore.NewDirectory(vfs.NewMem(), "/cold"), SegmentName{Topic: "a", TopicID: uuid.UUID{1}, ID: uuid.UUID{2}}
		for _, p := range []struct {
			partition int32
			settings  string
		}{
			{1, `{"partitions":2,"config":{"retention.ms":"3600000"},"leaderEpoch":7}`},
			{0, `{"partitions":3,"config":{"retention.ms":"-1"},"leaderEpoch":4}`},
		} {
			of.Partition = p.partition
			for name, text := range map[string]string{of.String() + LogSuffix: "records", of.Folder() + settingsObject: p.settings} {
				if err := store.Put(t.Context(), name, strings.NewReader(text), int64(len(text))); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(time.Hour)
		}
		topics, err := StoredTopics(t.Context(), store)
		if err != nil || len(topics) != 1 {
			t.Fatalf("the store has the topics %v (%v)", topics, err)
		}
		settings, epoch, err := topics[0].Restorable(t.Context(), store)
		if err != nil || settings.Partitions != 3 || settings.Config["retention.ms"] != "-1" || epoch <= 7 {
			t.Errorf("the topic would be restored with the settings %+v and leader epoch %d (%v)", settings, epoch, err)
		}
	})
}
