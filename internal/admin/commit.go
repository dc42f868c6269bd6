package admin

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"
)

// CommitOffsets commits offsets, with their metadata, for a group that has no members. With share
// it sets the start offsets of a share group. It returns the first error of any partition. It is
// for the progress of a job; see [Cluster.ResetOffsets].
func (c *Cluster) CommitOffsets(ctx context.Context, group string, share bool, offsets kadm.Offsets) error {
	commit := c.admin.CommitOffsets
	if share {
		commit = c.alterStartOffsets
	}
	resp, err := commit(ctx, group, offsets)
	if err == nil {
		err = resp.Error()
	}
	return Failed("commit offsets of group "+group, err, "", GroupHint(err, group))
}

// FetchOffsets returns the committed offsets of a group, or with share the start offsets of a share
// group.
func (c *Cluster) FetchOffsets(ctx context.Context, group string, share bool) (offsets kadm.OffsetResponses, err error) {
	if share {
		offsets, err = startOffsets(ctx, c.admin, group)
	} else {
		offsets, err = c.admin.FetchOffsets(ctx, group)
	}
	return offsets, Failed("fetch the offsets of group "+group, err, "", "")
}
