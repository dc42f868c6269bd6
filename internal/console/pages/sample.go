package pages

import (
	"context"

	"ottla/internal/admin/schemas"
)

// A Sample is a record to begin with, in the form that writes one.
type Sample struct {
	Value string `json:"value" doc:"JSON with the fields of the latest schema of the topic's values; empty if there is none"`
}

// Sample returns one for a topic.
func (p *Pages) Sample(ctx context.Context, topic string) (Sample, error) {
	v, err := p.chosenVersion(ctx, SchemaChoice{Subject: topic + "-value"})
	if err != nil {
		return Sample{}, err
	}
	var sample Sample
	err = p.withEncoder(ctx, v, "", nil, func(e *schemas.Encoder) error {
		sample.Value = string(e.Sample())
		return nil
	})
	return sample, err
}
