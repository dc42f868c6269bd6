package topiccopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/admin/schemas"
	"ottla/internal/protocol"
	"ottla/internal/schema"
)

// An idGuard keeps the schema ids in the records of another cluster from naming other schemas at
// the destination, now or later. It sends no request until a record has an id.
type idGuard struct {
	*Plan
	// unchecked has the ids of the destination's schemas that no record has had yet. It is nil
	// before the first record with an id.
	unchecked map[int32]bool
}

// admitPending fails if a pending record must not be written to the destination.
func (g *idGuard) admitPending(ctx context.Context) error {
	if !g.crossesClusters {
		return nil
	}
	for _, part := range g.partitions {
		for _, r := range part.pending {
			if err := cmp.Or(g.admit(ctx, r.Key, lastHeader(r, schema.KeyHeader), "-key"), g.admit(ctx, r.Value, lastHeader(r, schema.ValueHeader), "-value")); err != nil {
				return fmt.Errorf("copy %s-%d from offset %d: %w", g.From, r.Partition, r.Offset, err)
			}
		}
	}
	return nil
}

func lastHeader(r *kgo.Record, key string) (value []byte) {
	for _, h := range r.Headers {
		if h.Key == key {
			value = h.Value
		}
	}
	return value
}

// admit checks a key or a value, whose subjects end with suffix. A GUID needs no check: it means
// the same in every registry.
func (g *idGuard) admit(ctx context.Context, data, header []byte, suffix string) error {
	id, _, ok := schema.Split(data, header)
	if !ok || id.Number == 0 {
		return nil
	}
	if g.unchecked == nil {
		if err := g.retry(ctx, func() error { return g.announce(ctx) }); err != nil {
			return err
		}
	}
	if !g.unchecked[id.Number] || g.TrustSchemaIDs {
		return nil
	}
	delete(g.unchecked, id.Number)
	return g.compare(ctx, id.Number, suffix)
}

// announce tells the destination's cluster that it gets foreign ids, so that its registry avoids
// them from now on. Then it lists the ids that are in use already.
func (g *idGuard) announce(ctx context.Context) error {
	req := admin.CreateRequest([]string{g.To}, int32(g.Result.Partitions), -1, nil) // the topic exists
	protocol.SetForeignRecords(&req.Topics[0])
	resp, err := req.RequestWith(ctx, g.Destination)
	if err == nil && len(resp.Topics) == 1 && resp.Topics[0].ErrorCode != kerr.TopicAlreadyExists.Code {
		err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	}
	isDenied := errors.Is(err, kerr.TopicAuthorizationFailed)
	if err != nil && !isDenied {
		return admin.Failed("announce the schema ids of "+g.To, err, "", "")
	}
	ids, listErr := schemas.BuiltIn(g.Destination, g.Timeout).IDs(ctx)
	switch {
	case errors.Is(listErr, schemas.ErrOff): // as at Apache Kafka, which needs no announcement
		ids = map[int32]bool{}
	case listErr != nil:
		return listErr
	case isDenied && !g.TrustSchemaIDs:
		return admin.Failed("announce the schema ids of "+g.To, err, "", "that needs Create on the topic; or add --trust-schema-ids")
	}
	g.unchecked = ids
	return nil
}

// compare fails unless an id of the destination is known to name the same schema at the source.
func (g *idGuard) compare(ctx context.Context, id int32, suffix string) error {
	const remedy = "copy into a cluster without that schema; if the ids are the same, or consumers use the source's registry, add --trust-schema-ids"
	theirs, err := schemas.BuiltIn(g.Source, g.Timeout).ByID(ctx, id, g.From+suffix)
	switch {
	case schemas.IsNotFound(err): // the data only looks like an id
		return nil
	case errors.Is(err, schemas.ErrOff):
		return fmt.Errorf("the record has the schema id %d, which the destination has assigned, and the source has no registry to compare it with (%s)", id, remedy)
	case err != nil:
		return err
	}
	own, err := schemas.BuiltIn(g.Destination, g.Timeout).ByID(ctx, id, g.To+suffix)
	switch {
	case schemas.IsNotFound(err): // it is that of another context
		return nil
	case err == nil && own.GUID != theirs.GUID:
		return fmt.Errorf("the record has the schema id %d, which is another schema at the destination (%s)", id, remedy)
	}
	return err
}
