package formats

import (
	"errors"

	"ottla/internal/schema"
	"ottla/internal/schema/protobuf"
)

// convert returns the other form of a schema. One that another registry has stored may be invalid
// by ottla's rules and valid by its clients', so it is converted as far as its syntax allows.
func convert(s schema.Source) (string, error) {
	parsed, err := Parse(s)
	switch parsed := parsed.(type) {
	case schema.Serializer:
		return parsed.Serialized(), nil
	case schema.Resolver:
		return parsed.Resolved(), nil
	}
	switch {
	case !s.Stored || errors.Is(err, schema.ErrTooLarge):
	case s.Type == schema.Protobuf:
		return protobuf.SerializeUnlinked(s.Text)
	case len(s.Imports) == 0: // there is nothing to resolve
		return s.Text, nil
	}
	return "", err
}
