package pages

import (
	"context"
	"fmt"
	"slices"

	"ottla/internal/admin/schemas"
	"ottla/internal/auth"
	"ottla/internal/schema"
)

// seesSubject reports whether the visitor may read all of a subject. The name settles that for most
// subjects of a list, without a request.
func (p *Pages) seesSubject(ctx context.Context, name string) bool {
	topic, _, mayBelong := schema.SplitRecordSubject(name)
	return p.seesTopic(schema.SubjectTopic(name)) || mayBelong && p.seesTopic(topic) && p.seesVersion(ctx, schemas.Use{Subject: name})
}

// seesVersion reports whether the visitor may read a version, or with the version 0 its subject.
func (p *Pages) seesVersion(ctx context.Context, u schemas.Use) bool {
	if p.seesTopic(schema.SubjectTopic(u.Subject)) {
		return true
	}
	topics, err := p.topicsOfReaders(ctx, u)
	return err == nil && slices.ContainsFunc(topics, p.seesTopic)
}

// topicsOfReaders has the built-in registry apply its rule of access. With any other, a subject
// belongs only to its own topic. The slice is shared.
func (s *Source) topicsOfReaders(ctx context.Context, u schemas.Use) ([]string, error) {
	if !s.builtIn {
		return []string{schema.SubjectTopic(u.Subject)}, nil
	}
	return remember(ctx, &s.memory, fmt.Sprintf("readers of %d of %s", u.Version, u.Subject), func(ctx context.Context) ([]string, error) {
		return s.schemas.TopicsOfReaders(ctx, u.Subject, u.Version)
	})
}

// grantingTopic returns a topic by which the visitor may read one of a schema's versions, or "".
func (p *Pages) grantingTopic(ctx context.Context, uses []schemas.Use) (string, error) {
	for _, u := range uses {
		if topic := schema.SubjectTopic(u.Subject); p.seesTopic(topic) {
			return topic, nil
		}
	}
	for _, u := range uses {
		topics, err := p.topicsOfReaders(ctx, u)
		if err != nil {
			return "", err
		}
		if i := slices.IndexFunc(topics, p.seesTopic); i >= 0 {
			return topics[i], nil
		}
	}
	return "", nil
}

func subjectDenied(name string) error {
	return &DeniedError{auth.Describe, auth.Topic, schema.SubjectTopic(name)}
}
