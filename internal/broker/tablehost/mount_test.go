package tablehost_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"ottla/internal/protocol"
)

func TestUnmountedStoreIsWaitedFor(t *testing.T) {
	for name, settings := range map[string]map[string]string{
		"own":    {"ottla.table.store.url": "file:///lake"},
		"tiered": {"remote.log.storage.system.enable": "true", "ottla.remote.url": "file:///cold"},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 1, settings)
			c.createTopic(1, nil)
			c.do(protocol.CreateTable, "t")
			c.ok(c.storeDisk.Rename("/store", "/away"))
			d := c.do(protocol.CreateTable, "t_second")
			store, prefix, err := c.engines[0].Host().Stores.Open(d, d.Placement.Location)
			c.ok(err)
			put := func() error { return store.Put(t.Context(), prefix+"/a", strings.NewReader("x"), 1) }
			_, err = store.Get(t.Context(), prefix+"/a", 0, 1)
			for _, err := range []error{err, put()} {
				if err == nil || !strings.Contains(err.Error(), "not mounted") {
					t.Errorf("%s: %v", name, err)
				}
			}
			for o, err := range c.store.List(t.Context(), "") {
				if err != nil {
					t.Error(err)
				}
				t.Errorf("%s: the mount point has %s", name, o.Name)
			}
			c.ok(c.storeDisk.Rename("/away", "/store"))
			c.ok(put())
		})
	}
}
