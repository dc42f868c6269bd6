package storage

import (
	"cmp"
	"context"
	"errors"
	"testing"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
)

// root is the log directory of most tests.
const root = "/data/logs"

var topicID, secondID = uuid.UUID{1, 2, 3}, uuid.UUID{4, 5, 6}

// newMem returns a file system with a durable /data.
func newMem(t testing.TB) *vfs.Mem {
	t.Helper()
	fsys := vfs.NewMem()
	if err := errors.Join(fsys.MkdirAll("/data", 0o755), fsys.SyncDir("/")); err != nil {
		t.Fatal(err)
	}
	return fsys
}

// loaded opens and loads a log directory of node 1. It is formatted if it is new.
func loaded(t testing.TB, o DirOptions) *Dir {
	t.Helper()
	o.Path, o.NodeID = cmp.Or(o.Path, root), 1
	d, err := OpenDir(context.Background(), o)
	if err != nil {
		t.Fatal(err)
	}
	if !d.Formatted() {
		if err := d.Format("cluster", 1); err != nil {
			t.Fatal(err)
		}
	}
	logs, err := d.Load(context.Background())
	for _, l := range logs {
		err = errors.Join(err, l.BeginLocally())
	}
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// created makes partition 0 of a topic.
func created(t testing.TB, d *Dir, topic string, id uuid.UUID, c LogConfig) *Log {
	t.Helper()
	l, err := d.Create(topic, 0, id, c)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func closeClean(t testing.TB, d *Dir) {
	t.Helper()
	if err := d.Close(context.Background(), 1, true); err != nil {
		t.Fatal(err)
	}
}
