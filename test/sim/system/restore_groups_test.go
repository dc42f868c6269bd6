//go:build slow

package system

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin/backup"
	restores "ottla/internal/admin/restore"
)

// The returning group commits an offset of its own while a restore is under way.
const (
	returningGroup = "returning"
	returnedAt     = 1
)

// backUpGroups takes a backup with groups at the start, in the middle and at the end of all that a
// partition has had. The first is as in a backup from before a trim.
func (c *client) backUpGroups(p *partition, end int64) (b *backup.Backup) {
	for group, offset := range map[string]int64{"first": 0, "middle": end / 2, "last": end, "rewound": earliestOffset, returningGroup: end} {
		c.commitUnwatched(group, p, offset)
	}
	_ = c.retry("take a backup", func() (err error) {
		b, err = c.takeBackup()
		return err
	})
	return b
}

// commitUnwatched commits an offset that is no register, and so may be lost with its cluster.
func (c *client) commitUnwatched(group string, p *partition, offset int64) {
	o := groupOffset{group: group, partition: p}
	_ = c.retry("commit for "+group, func() error {
		_, err := callCoordinator[kmsg.Response](c, groupCoordinator, group, o.commitRequest(offset))
		return err
	})
}

// restoreBackup runs `ottla restore`, first without the groups and then with them.
func (c *client) restoreBackup(p *partition, b *backup.Backup) {
	restoreAllBut := func(skip []backup.Part, meanwhile func()) error {
		return c.withRestorer(func(ctx context.Context, r *restores.Restorer) error {
			plan, err := r.PlanCluster(ctx, b, skip, func(note string) { c.logf("restore: %s", note) })
			if err != nil {
				return err
			}
			meanwhile()
			return plan.Apply(ctx)
		})
	}
	if b != nil && restoreAllBut([]backup.Part{backup.PartGroups}, func() {}) == nil &&
		restoreAllBut(nil, func() { c.commitUnwatched(returningGroup, p, returnedAt) }) == nil {
		c.checkRestoredGroups(p, b)
	}
}

// checkRestoredGroups demands that each group is at its saved offset, or at the nearest one in the
// restored log. Outside of that a consumer resets its position, by default to the end.
func (c *client) checkRestoredGroups(p *partition, b *backup.Backup) {
	for _, g := range b.Groups {
		_ = c.retry("check the restored group "+g.Name, func() error {
			start, startErr := c.listOffset(p, earliestOffset)
			end, endErr := c.listOffset(p, latestOffset)
			got, err := (&groupOffset{group: g.Name, partition: p}).fetch(c)
			if err = errors.Join(err, startErr, endErr); err != nil {
				return err
			}
			want := max(start, min(g.Offsets[0].Offset, end))
			if g.Name == returningGroup {
				want = returnedAt
			} else if g.Offsets[0].Offset < 0 {
				want = g.Offsets[0].Offset
			}
			if got != fmt.Sprint(want) {
				c.fail("restored-offset", "group %s is at offset %s, not %d, in the restored %v of offsets %d to %d", g.Name, got, want, p, start, end)
			}
			return nil
		})
	}
}
