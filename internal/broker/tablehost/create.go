package tablehost

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/auth"
	"ottla/internal/errcode"
	"ottla/internal/protocol"
	"ottla/internal/table"
)

// prepare does what precedes the record of a new table. It samples the topic if wanted, and has an
// external catalog admit the table. Both happen only if the controller would accept it.
func (s *Service) prepare(ctx context.Context, change protocol.WriteTableRequest, withPreview bool) (preview protocol.TablePreview, _ error) {
	dryRun := change.ValidateOnly
	if !withPreview && change.Table.Placement.Catalog == "" {
		return preview, nil
	}
	change.ValidateOnly = true
	t, err := s.controller.write(ctx, &change, s.o.Controllers.Forward)
	if err != nil {
		return preview, err
	}
	if ctx = auth.AsNode(ctx); withPreview {
		preview = s.engine().Preview(ctx, &t)
	}
	switch err := s.engine().Admit(ctx, &t, dryRun); {
	case errors.Is(err, table.ErrNotAdmitted):
		return protocol.TablePreview{}, errcode.New(kerr.InvalidConfig, "%s", shorten(err.Error()))
	case err != nil:
		preview.Warnings = append(preview.Warnings, fmt.Sprintf("The catalog could not be checked, and the table waits until it is available: %s.", shorten(err.Error())))
	}
	return preview, nil
}
