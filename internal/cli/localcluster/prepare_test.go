package localcluster

import (
	"errors"
	"path/filepath"
	"testing"
)

// TestReopen: a cluster opens with the addresses that it was written with, keeps its size, and is
// open to one command at a time. No node is started, so the ports are never used.
func TestReopen(t *testing.T) {
	dir := t.TempDir()
	written := &Cluster{Dir: dir}
	for i := range 2 {
		if err := written.write(i, map[Service][]int{Clients: {1001, 1002}, Controllers: {1003, 1004}, Console: {2001, 2002}}); err != nil {
			t.Fatal(err)
		}
	}
	c, err := Open(dir, false)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if got := c.Bootstrap(); got != "127.0.0.1:1001,127.0.0.1:1002" {
		t.Fatalf("bootstrap servers %s", got)
	}
	if n := c.Nodes[1]; n.ID != 2 || n.Console != "127.0.0.1:2002" {
		t.Errorf("the second node is %+v", n)
	}
	for _, count := range []int{0, 2} {
		if err := c.Prepare(count, nil); err != nil || len(c.Nodes) != 2 {
			t.Errorf("Prepare(%d): %d nodes, %v", count, len(c.Nodes), err)
		}
	}
	if size := new(SizeError); !errors.As(c.Prepare(3, nil), &size) || size.Nodes != 2 {
		t.Errorf("Prepare(3): %+v", size)
	}
	if err := c.Prepare(-1, nil); !errors.Is(err, ErrNoNodes) {
		t.Errorf("Prepare(-1): %v", err)
	}
	if second, err := Open(dir, false); err == nil {
		second.Close()
		t.Error("the cluster was opened twice")
	}
}

func TestCommaInPath(t *testing.T) {
	c := &Cluster{Dir: filepath.Join(t.TempDir(), "a,b")}
	if err := c.write(0, map[Service][]int{Clients: {1001}, Controllers: {1002}, Console: {2001}}); !errors.Is(err, ErrCommaInPath) {
		t.Errorf("got %v", err)
	}
}
