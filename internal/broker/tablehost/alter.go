package tablehost

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/auth"
	"ottla/internal/base/uuid"
	"ottla/internal/errcode"
	"ottla/internal/protocol"
)

// Alter makes a change for the session in ctx, and returns the table after it. The controller gets
// the ids of the table and the topic that were authorized, so it changes no successor of theirs.
func (s *Service) Alter(ctx context.Context, req *protocol.AlterTableRequest) (resp protocol.AlterTableResponse, err error) {
	change := &protocol.WriteTableRequest{Op: req.Op, Remedy: req.Remedy, ValidateOnly: req.ValidateOnly}
	switch req.Op {
	case protocol.CreateTable:
		change.Table, err = s.define(ctx, req.Spec)
		change.Owner = auth.From(ctx).Principal.String()
	case protocol.UpdateTable, protocol.PauseTable, protocol.ResumeTable, protocol.DeleteTable:
		change.Table = protocol.Table{Spec: req.Spec, Version: req.TableVersion, Pause: protocol.TablePause{Cause: protocol.TableByUser}}
		change.Table.ID, err = s.changeable(ctx, req.Spec.Name)
	case protocol.RebuildTable, protocol.FinishRebuild, protocol.CancelRebuild:
		change.Table, err = s.rebuilding(ctx, req)
	default:
		err = errcode.New(kerr.InvalidRequest, "There is no operation %.50q on tables.", req.Op)
	}
	if err == nil && req.Op == protocol.CreateTable {
		resp.Preview, err = s.prepare(ctx, change, req.Preview)
	}
	if err != nil {
		return resp, err
	}
	resp.Table, err = s.controller.write(ctx, change, s.o.Controllers.Forward)
	return resp, err
}

// MayChange reports whether a table exists, and the session in ctx may change it.
func (s *Service) MayChange(ctx context.Context, name string) bool {
	_, err := s.changeable(ctx, name)
	return err == nil
}

// changeable returns the id of a table that the session in ctx may change.
func (s *Service) changeable(ctx context.Context, name string) (string, error) {
	img := s.o.View.Image()
	t := img.Table(name)
	if t == nil || s.authorize(ctx, img, t, auth.Describe) != nil {
		return "", errcode.New(kerr.ResourceNotFound, "There is no table %.250s.", name)
	}
	return t.ID, s.authorize(ctx, img, t, auth.Read, auth.AlterConfigs)
}

// define returns the definition of a new table. The controller checks the spec and the topic.
func (s *Service) define(ctx context.Context, spec protocol.TableSpec) (t protocol.Table, err error) {
	if err := s.authorizeCreation(ctx, spec); err != nil {
		return t, err
	}
	img := s.o.View.Image()
	switch why := img.WhyNotAllOttla("Tables"); {
	case s.o.NewEngine == nil:
		return t, errcode.New(kerr.UnsupportedVersion, "%s", noEngine)
	case why != "": // the controller may not know the request
		return t, errcode.New(kerr.UnsupportedVersion, "%s", why)
	case spec.Subject != "" && s.o.Schemas == nil:
		return t, errcode.New(kerr.InvalidConfig, "A subject needs the schema registry. Set ottla.schema.registry.listener on every broker.")
	}
	id := uuid.Random()
	t = protocol.Table{ID: id.String(), Spec: spec}
	if topic := img.TopicByName(spec.Topic); topic != nil {
		t.TopicID = topic.ID.String()
	}
	if t.Placement, err = s.stores.place(spec.Name, id); err != nil {
		return t, errcode.New(kerr.InvalidConfig, "%v", err)
	}
	return t, nil
}
