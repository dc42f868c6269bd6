package restore

import (
	"context"
	"errors"

	"ottla/internal/admin/schemas"
)

// CheckSchemaIDs fails if the cluster's registry has schemas. Call it before records of another
// cluster are restored without their schemas: the ids in them may name other schemas here. Later
// schemas are safe, since the registry avoids foreign ids once a topic is restored.
func (r *Restorer) CheckSchemaIDs(ctx context.Context) error {
	ids, err := schemas.BuiltIn(r.Client, r.Timeout).IDs(ctx)
	switch {
	case errors.Is(err, schemas.ErrOff):
		return nil
	case err != nil || len(ids) == 0:
		return err
	}
	return errors.New("the schema registry has schemas, whose ids may be those of other schemas in the restored records " +
		"(restore into a cluster without schemas; if these are the lost cluster's, or its records have no ids, add --trust-schema-ids)")
}
