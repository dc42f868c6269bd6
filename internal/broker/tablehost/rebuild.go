package tablehost

import (
	"cmp"
	"context"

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
	if t == nil || img.TableTopic(t) == nil || t.Spec.Mode != protocol.TableDebezium && t.Spec.Mode != protocol.TableCanal {
		return change, nil
	}
	bounds, err := topicLog{&s.o}.Bounds(auth.AsNode(ctx), t)
	for _, b := range bounds {
		change.Rebuild.Offsets, err = append(change.Rebuild.Offsets, b.End), cmp.Or(err, b.Err)
	}
	if err != nil {
		return change, errcode.New(kerr.LeaderNotAvailable, "The end of topic %s is not known: %v. Try again.", t.Spec.Topic, err)
	}
	return change, nil
}

func (c controller) EndRebuild(ctx context.Context, t *table.Definition) error {
	return c.writeOnce(ctx, &protocol.WriteTableRequest{Op: protocol.EndRebuild, Table: *t})
}
