package mirror

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/errcode"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// withoutSchemas ends the refusals of ChooseSchemas.
const withoutSchemas = "If the copied records have no schema ids, or their schemas are imported here or read from the source's registry, " +
	"say so with --follow settings,offsets."

// ChooseSchemas decides whether schemas follow a new mirror whose creator has not said so. They do
// if the source has a registry. It is an error if they cannot: the ids in the copied records would
// then name no schemas here, or others. isEmpty reports whether _schemas has never had a record
// here. Package errcode knows the errors.
func (s *Service) ChooseSchemas(ctx context.Context, spec *protocol.MirrorSpec, isEmpty func(context.Context) (bool, error)) error {
	if copiesSchemasOf(s.o.View.Image(), spec.SourceClusterID) {
		return nil
	}
	source, err := openSource(spec, &s.o)
	if err != nil {
		return errcode.New(kerr.InvalidConfig, "%s", sentence("the source cannot be used", err))
	}
	defer source.close()
	found, err := source.findSchemas(ctx)
	switch {
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return errcode.New(kerr.InvalidConfig, "The source has schemas that cannot be copied: the mirror's user needs Read on the topic %s there. %s",
			records.SchemasTopic, withoutSchemas)
	case err != nil:
		return unreachable(spec.Source, err)
	case found == nil, found.isCopy && found.end == 0: // which may be a copy of this cluster's
		return nil
	}
	if spec.Schemas, err = isEmpty(ctx); err != nil {
		return errcode.New(kerr.LeaderNotAvailable, "%s", sentence("this cluster's topic "+records.SchemasTopic+" cannot be read", err))
	}
	if !spec.Schemas && found.end > 0 {
		return errcode.New(kerr.InvalidConfig, "Both clusters have used their schema registries, so the ids in the copied records may name other schemas here. "+
			"Mirror into a cluster whose topic %s is empty. %s", records.SchemasTopic, withoutSchemas)
	}
	return nil
}

// copiesSchemasOf reports whether another mirror of a cluster copies its schemas already.
func copiesSchemasOf(img *metadata.Image, clusterID string) bool {
	for m := range img.Mirrors() {
		if m.Schemas && m.SourceClusterID == clusterID && !m.State.IsStopped() {
			return true
		}
	}
	return false
}

// findSchemas returns the partition of the source's registry, with its offsets, once it has read
// from it. It returns nil if the source shows none.
func (s *source) findSchemas(ctx context.Context) (*sourcePartition, error) {
	found, err := s.survey(ctx, nil) // a request by name may create the topic
	if err != nil {
		return nil, err
	}
	t := found.topics[records.SchemasTopic]
	if t == nil || len(t.partitions) == 0 {
		return nil, nil
	}
	s.addOffsets(ctx, found, func(topic string, id int32) bool { return topic == records.SchemasTopic && id == 0 }, logStart, logEnd)
	p := &t.partitions[0]
	if p.err != nil {
		return nil, p.err
	}
	_, err = s.fetchOnce(ctx, &protocol.FetchMirrorSourceRequest{Topic: records.SchemasTopic, Offset: p.end}, t, p, 0)
	return p, err
}
