package pages

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/auth"
)

// NewSettings has the new value of each setting; null gives it back to its default. Times and sizes
// may have units, as in 7d.
type NewSettings struct {
	Configs map[string]*string `json:"configs"`
}

// AlterTopic alters settings of a topic.
func (p *Pages) AlterTopic(ctx context.Context, name string, wanted NewSettings) (*admin.Plan[[]admin.Change], error) {
	if err := p.authorize(auth.AlterConfigs, auth.Topic, name); err != nil {
		return nil, err
	}
	if _, err := p.Topic(ctx, name); err != nil {
		return nil, err
	}
	return p.alter(ctx, admin.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: name}, wanted)
}

// NewBrokerSettings are settings of one broker, or of all.
type NewBrokerSettings struct {
	Broker *int32 `json:"broker,omitempty"` // null: all
	NewSettings
}

// AlterBrokers alters settings of brokers while they run.
func (p *Pages) AlterBrokers(ctx context.Context, _ string, wanted NewBrokerSettings) (*admin.Plan[[]admin.Change], error) {
	if err := p.authorizeCluster(auth.AlterConfigs); err != nil {
		return nil, err
	}
	r := admin.Resource{Kind: kmsg.ConfigResourceTypeBroker}
	if wanted.Broker != nil {
		r.Name = fmt.Sprint(*wanted.Broker)
	}
	return p.alter(ctx, r, wanted.NewSettings)
}

func (p *Pages) alter(ctx context.Context, r admin.Resource, wanted NewSettings) (_ *admin.Plan[[]admin.Change], err error) {
	if len(wanted.Configs) == 0 {
		return nil, wrong("nothing to alter: name a setting")
	}
	e := admin.Edit{Resource: r, Set: map[string]string{}}
	for _, key := range slices.Sorted(maps.Keys(wanted.Configs)) {
		if text := wanted.Configs[key]; text == nil {
			e.Drop = append(e.Drop, key)
		} else if e.Set[key], err = admin.FromHuman(r.Kind, key, *text); err != nil {
			return nil, wrong("%s: %s", key, err)
		}
	}
	return p.planner(ctx).Settings(ctx, e)
}
