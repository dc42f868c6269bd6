package pages

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/admin/schemas"
	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
)

// A SchemaChoice names the schema by which a key or a value is encoded from JSON.
type SchemaChoice struct {
	Subject string       `json:"subject"`
	Version int32        `json:"version,omitempty" doc:"the latest if 0"`
	Message string       `json:"message,omitempty" doc:"of a Protobuf schema; the first if empty"`
	Form    schemas.Form `json:"form,omitempty" doc:"of the JSON: plain or standard; if empty either, unless that is ambiguous"`
}

// encodeRecord encodes the key and the value of a record by the schemas that r chooses, and notes
// that in c. It returns the flags by which `ottla produce` does the same.
func (p *Pages) encodeRecord(ctx context.Context, c *admin.Preview, record *kgo.Record, r NewRecord) (flags string, err error) {
	for _, part := range []struct {
		name    string
		choice  *SchemaChoice
		content *[]byte
	}{{"key", r.KeySchema, &record.Key}, {"value", r.ValueSchema, &record.Value}} {
		if part.choice == nil || *part.content == nil {
			continue
		}
		if header := "__" + part.name + "_schema_id"; slices.ContainsFunc(record.Headers, func(h kgo.RecordHeader) bool { return h.Key == header }) {
			return "", wrong("readers would prefer the header %s to the chosen schema; remove one of them", header)
		}
		v, err := p.chosenVersion(ctx, *part.choice)
		if err != nil {
			return "", err
		}
		if *part.content, err = p.encode(ctx, v, *part.choice, *part.content); err != nil {
			return "", fmt.Errorf("the %s cannot be encoded by version %d of %s: %w", part.name, v.Number, v.Subject, err)
		}
		c.Notef("the %s is encoded by version %d of %s, schema %d", part.name, v.Number, v.Subject, v.ID)
		flags += part.choice.flags(part.name, v)
	}
	if flags != "" && !p.builtIn {
		flags += ` --registry "$REGISTRY_URL"` // the URL may have a password
	}
	return flags, nil
}

// chosenVersion returns a version, if the visitor may see it. An alias may lead to another subject.
func (p *Pages) chosenVersion(ctx context.Context, choice SchemaChoice) (schemas.Version, error) {
	if strings.TrimSpace(choice.Subject) == "" || choice.Version < 0 {
		return schemas.Version{}, wrong("a schema needs a subject, and a version of 1 or more unless it is the latest")
	}
	if choice.Form != "" && !slices.Contains(schemas.Forms(), string(choice.Form)) {
		return schemas.Version{}, wrong("there is no form %q; the forms are %s", choice.Form, humanize.Series(schemas.Forms()))
	}
	if !p.seesVersion(ctx, schemas.Use{Subject: choice.Subject, Version: choice.Version}) {
		return schemas.Version{}, subjectDenied(choice.Subject)
	}
	number, missing := choice.Version, &NotFoundError{"version", fmt.Sprintf("%d of %s", choice.Version, choice.Subject)}
	if number == 0 {
		number, missing = schemas.Latest, &NotFoundError{"subject", choice.Subject}
	}
	v, err := p.schemas.Version(ctx, choice.Subject, number)
	if schemas.IsNotFound(err) || err == nil && !p.seesVersion(ctx, schemas.Use{Subject: v.Subject, Version: v.Number}) {
		return schemas.Version{}, missing
	}
	return v, err
}

// encode encodes JSON by a version.
func (s *Source) encode(ctx context.Context, v schemas.Version, choice SchemaChoice, text []byte) (encoded []byte, err error) {
	err = s.withEncoder(ctx, v, choice.Message, text, func(encoder *schemas.Encoder) (err error) {
		encoder.Form = choice.Form
		switch encoded, err = encoder.Encode(text); {
		case schemas.IsAmbiguous(err):
			return wrong("%v; choose the form of the JSON", err)
		case err != nil:
			return wrong("%v", err)
		}
		return nil
	})
	return encoded, err
}

// withEncoder calls use with the encoder of a version, within the node's memory for schemas and for
// a text. The texts of references are fetched before their cost is known, so calls take turns.
func (s *Source) withEncoder(ctx context.Context, v schemas.Version, message string, text []byte, use func(*schemas.Encoder) error) error {
	select {
	case s.encodeTurn <- struct{}{}:
		defer func() { <-s.encodeTurn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	waiting, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	cost, err := s.schemas.EncodingCost(waiting, v, text)
	if err != nil {
		return err
	}
	lease, err := s.budget.Parsing.Acquire(waiting, "", cost)
	if err != nil {
		return err
	}
	defer lease.Release()
	encoder, err := s.schemas.Encoder(ctx, v, message)
	if err != nil {
		return wrong("%v", err)
	}
	return use(encoder)
}

// flags returns the flags of `ottla produce` for the key or the value, each after a blank.
func (choice SchemaChoice) flags(part string, v schemas.Version) string {
	flags := fmt.Sprintf(" --%s-schema %s", part, quote.Words(fmt.Sprintf("%s@%d", v.Subject, v.Number)))
	if choice.Form != "" {
		flags += fmt.Sprintf(" --%s-form %s", part, choice.Form)
	}
	if choice.Message != "" {
		flags += fmt.Sprintf(" --%s-message %s", part, quote.Words(choice.Message))
	}
	return flags
}
