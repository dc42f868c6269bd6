package tablehost

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/auth"
	"ottla/internal/errcode"
	"ottla/internal/protocol"
	"ottla/internal/table"
)

// rebuilding returns what the controller needs for an operation on a rebuild. A new one gets its
// offsets here, so that it has all of a snapshot that a user starts after the response.
func (s *Service) rebuilding(ctx context.Context, req *protocol.AlterTableRequest) (change protocol.Table, err error) {
	change.Spec = req.Spec
	if change.ID, err = s.changeable(ctx, req.Spec.Name); err != nil || req.Op != protocol.RebuildTable {
		return change, err
	}
	img := s.o.View.Image()
	t := img.Table(req.Spec.Name)
	if t == nil || img.TableTopic(t) == nil || t.Spec.Mode == protocol.TableAppend { // The controller refuses it.
		return change, nil
	}
	if ctx = auth.AsNode(ctx); s.o.NewEngine != nil && !req.ValidateOnly {
		switch err := s.engine().AdmitRebuild(ctx, t); {
		case errors.Is(err, table.ErrNotAdmitted):
			return change, errcode.New(kerr.InvalidConfig, "Table %s cannot be rebuilt: %s. Create a table with another --name instead.", t.Spec.Name, shorten(err.Error()))
		case err != nil:
			return change, errcode.New(kerr.BrokerNotAvailable, "The catalog of table %s could not be checked: %s. Try again.", t.Spec.Name, shorten(err.Error()))
		}
	}
	if !t.Spec.Mode.FollowsDatabase() {
		return change, nil
	}
	bounds, err := s.bounds(ctx, t)
	for _, b := range bounds {
		change.Rebuild.Offsets = append(change.Rebuild.Offsets, b.End)
	}
	return change, err
}

func (c controller) EndRebuild(ctx context.Context, t *table.Definition) error {
	return c.writeOnce(ctx, &protocol.WriteTableRequest{Op: protocol.EndRebuild, Table: *t})
}
