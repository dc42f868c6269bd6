package tablehost_test

import (
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/protocol"
)

func TestSpaceIsLeftToTheLogs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const disk = 1 << 30
		c := newCluster(t, 1, nil)
		c.createTopic(1, nil)
		d := c.do(protocol.CreateTable, "t")
		if d.Level != protocol.OttlaVersion4 {
			t.Errorf("a new table has the level %d", d.Level)
		}
		c.disks[0].SetCapacity(disk)
		for _, test := range []struct {
			setting  string
			reserved int64
			short    bool
		}{{"-1", disk/100 + disk/20, false}, {"600000000", disk/100 + 600_000_000, true}, {"0", disk / 100, false}} {
			_, err := c.admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: "ottla.table.disk.reserve.bytes", Value: &test.setting}})
			c.ok(err)
			c.settle()
			if s, known := c.engines[0].Host().Stores.Space(d); !known || s.Free-s.Spare != test.reserved || s.Short != test.short {
				t.Errorf("with a reserve of %s: %+v, %v", test.setting, s, known)
			}
		}
	})
}
