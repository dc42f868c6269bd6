package tablehost

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/auth"
	"ottla/internal/errcode"
	"ottla/internal/protocol"
	"ottla/internal/table"
)

// prepare does what precedes the record of a new table, if the controller would accept that. It
// samples the topic, which may make the table inexact, and has an external catalog admit the table.
func (s *Service) prepare(ctx context.Context, change *protocol.WriteTableRequest, withPreview bool) (preview protocol.TablePreview, _ error) {
	validate := *change
	validate.ValidateOnly = true
	t, err := s.controller.write(ctx, &validate, s.o.Controllers.Forward)
	if err != nil {
		return preview, err
	}
	var deleted int64
	if ctx = auth.AsNode(ctx); t.Spec.Mode.FollowsDatabase() {
		bounds, err := s.bounds(ctx, &t)
		if err != nil {
			return preview, err
		}
		deleted = table.Deleted(bounds)
	}
	if withPreview || deleted > 0 {
		preview = s.engine().Preview(ctx, &t)
	}
	if deleted > 0 && !preview.HasSnapshot {
		change.Table.Accepted = []table.Pause{protocol.GapBeforeTable}
		preview.Doubts = append(preview.Doubts, fmt.Sprintf("Retention or a trim has deleted the first %d offsets of the topic. "+
			"Until it is rebuilt, the table lacks each row that only they had. cleanup.policy=compact keeps the rows of Debezium.", deleted))
	}
	if !change.ValidateOnly {
		if err := s.stores.mark(ctx, &t.Placement); err != nil {
			return protocol.TablePreview{}, errcode.New(kerr.InvalidConfig, "The directory of ottla.table.store.url cannot be written: %v.", err)
		}
	}
	warnings, err := s.engine().Admit(ctx, &t, change.ValidateOnly)
	switch preview.Warnings = append(preview.Warnings, warnings...); {
	case errors.Is(err, table.ErrNotAdmitted):
		return protocol.TablePreview{}, errcode.New(kerr.InvalidConfig, "%s", shorten(err.Error()))
	case err != nil:
		preview.Warnings = append(preview.Warnings, fmt.Sprintf("The catalog could not be checked, and the table waits until it is available: %s.", shorten(err.Error())))
	}
	return preview, nil
}

// bounds returns those of all partitions, or an error for the client.
func (s *Service) bounds(ctx context.Context, t *table.Definition) ([]table.Bounds, error) {
	bounds, err := topicLog{&s.o}.Bounds(ctx, t)
	for _, b := range bounds {
		err = cmp.Or(err, b.Err)
	}
	if err != nil {
		return nil, errcode.New(kerr.LeaderNotAvailable, "The offsets of topic %s are not known: %v. Try again.", t.Spec.Topic, err)
	}
	return bounds, nil
}
