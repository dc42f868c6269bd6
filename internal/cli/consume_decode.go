package cli

import (
	"regexp"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin/query"
	"ottla/internal/admin/schemas"
	"ottla/internal/schema/serde"
)

// decodeModes are the values of `consume --decode`.
var decodeModes = []string{"auto", "always", "never"}

// exactFormat matches a -f that prints a size, or a key or value in an encoding such as hex. Its
// user wants the bytes, perhaps for `produce` with the same format.
var exactFormat = regexp.MustCompile(`^(%%|[^%]|%[^%])*?%([KV]|[kv]\{)`)

// A decoderOpener returns the decoder of the records which a client reads, or nil.
type decoderOpener func(*kgo.Client) query.Decoder

// decoding checks --decode and --registry. It makes no request.
func (a *app) decoding(c *consumeFlags) (decoderOpener, error) {
	if err := oneOf("--decode", c.decode, decodeModes); err != nil {
		return nil, err
	}
	named, err := serde.Open(c.registry)
	switch exact := a.format == "table" && exactFormat.MatchString(c.format); {
	case err != nil:
		return nil, usagef("--registry: %s", err)
	case named != nil && c.decode == "never":
		return nil, usagef("consume: --registry and --decode never cannot be combined")
	case named != nil:
		return func(*kgo.Client) query.Decoder { return named.Readable }, nil
	case c.decode == "never", c.decode == "auto" && exact:
		return func(*kgo.Client) query.Decoder { return nil }, nil
	case c.decode == "always":
		return func(client *kgo.Client) query.Decoder { return serde.Over(schemas.Transport(client)).Readable }, nil
	}
	return func(client *kgo.Client) query.Decoder { return serde.Discover(schemas.Transport(client)).Readable }, nil
}
