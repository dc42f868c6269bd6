package schema

// A Sampler is a [Schema] that makes a value to begin with. That of Avro is.
type Sampler interface {
	// SamplePayload returns a value whose fields have their defaults, or else empty values. It
	// returns false if there is none of at most maxBytes.
	SamplePayload(maxBytes int) (payload []byte, ok bool)
}

// A Defaulter is a [Schema] whose defaults are not part of a payload. Those of JSON Schema and
// Protobuf are.
type Defaulter interface {
	// Default returns the declared default of a field of the first type, as a value for
	// json.Marshal. path has the names of the fields that lead to it.
	Default(path []string) (value any, ok bool)
}
