package rows

import (
	"context"
	"errors"

	"ottla/internal/schema"
)

// ErrNoSchema is wrapped by the error for a schema that the registry certainly lacks.
var ErrNoSchema = errors.New("no usable schema")

// A Registry finds schemas. It has the methods of table.Schemas, and needs no adapter.
type Registry interface {
	ByID(ctx context.Context, id schema.ID, subject string) (schema.Schema, error)
	Latest(ctx context.Context, subject string) (schema.ID, error)
}
