package tiered

import (
	"errors"
	"io/fs"
	"strings"
	"testing"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/objstore"
)

func TestEntriesOfOtherPrograms(t *testing.T) {
	disk, segment := vfs.NewMem(), SegmentName{Topic: "a", TopicID: uuid.UUID{1}, ID: uuid.UUID{2}}
	store, unreadable := objstore.NewDirectory(disk, "/cold"), "lost+found"
	for _, folder := range []string{"", clusters, probes + "own/", segment.TopicFolder(), segment.Folder()} {
		for _, name := range []string{".DS_Store", "Thumbs.db", "lost+found/1"} {
			if err := store.Put(t.Context(), folder+name, strings.NewReader("x"), 1); err != nil {
				t.Fatal(err)
			}
		}
	}
	disk.Inject(func(op vfs.Op) error {
		if op.Kind == vfs.OpReadDir && strings.HasSuffix(op.Path, unreadable) {
			return fs.ErrPermission
		}
		return nil
	})
	first := newClaim(store, "own", 1, false)
	first.expect(t, false, "") // Such a file is no witness.
	newClaim(store, "own", 2, false).expect(t, true, "")
	first.expect(t, true, "")
	if ids, err := CheckListing(t.Context(), store); err != nil || len(ids) != 1 {
		t.Errorf("the store has the clusters %q, %v", ids, err)
	}
	putEmpty(t, store, segment.String()+LogSuffix)
	if topics, err := StoredTopics(t.Context(), store); err != nil || len(topics) != 1 {
		t.Errorf("the store has the topics %+v, %v", topics, err)
	}
	putEmpty(t, store, clusters+"not.a.uuid")
	first.restarted(store).expect(t, false, "belongs to cluster not.a.uuid")

	unreadable = "0" // a partition, whose segments must not seem absent
	_, checkErr := CheckListing(t.Context(), store)
	if _, err := StoredTopics(t.Context(), store); !errors.Is(err, fs.ErrPermission) || !errors.Is(checkErr, fs.ErrPermission) {
		t.Errorf("with an unreadable partition: %v, %v", err, checkErr)
	}
}
