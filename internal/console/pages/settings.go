package pages

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/auth"
)

// Settings is the page of the brokers' settings.
type Settings struct {
	Answer   Answer    `json:"answer"`
	Broker   int32     `json:"broker" doc:"whose settings they are: the node that serves the page, or else the first broker"`
	Settings []Setting `json:"settings" doc:"and how other brokers differ"`
}

// A Setting is a setting with its default.
type Setting struct {
	admin.Setting
	Default *string          `json:"default" doc:"null if it has none or is a secret; key=value if it is another key's"`
	Differs map[int32]string `json:"differs,omitempty" doc:"values of other brokers, by id"`
}

// Settings has the settings of all brokers that answer.
func (p *Pages) Settings(ctx context.Context) (Settings, error) {
	if err := p.requireCluster(auth.DescribeConfigs); err != nil {
		return Settings{}, err
	}
	return remember(ctx, &p.memory, "settings", func(ctx context.Context) (page Settings, err error) {
		brokers, err := p.admin().ListBrokers(ctx)
		if err != nil {
			return page, admin.Failed("list brokers", err, "", "")
		}
		page.Broker = p.shown(brokers.NodeIDs())
		own, err := p.settingsOf(ctx, page.Broker)
		if err != nil {
			return page, err
		}
		page.Settings = withDefaults(own)
		var silent []int32
		for _, id := range brokers.NodeIDs() {
			if id == page.Broker {
				continue
			}
			others, err := p.settingsOf(ctx, id)
			if err != nil {
				silent = append(silent, id)
				continue
			}
			compare(page.Settings, id, others)
		}
		page.Answer = aboutSettings(page.Settings, silent)
		return page, nil
	})
}

// shown returns the broker whose settings a page shows, of those with these ids.
func (s *Source) shown(brokers []int32) int32 {
	if len(brokers) > 0 && !slices.Contains(brokers, s.served.NodeID) {
		return brokers[0]
	}
	return s.served.NodeID
}

// settingsOf returns the settings of a broker with these keys, or all.
func (s *Source) settingsOf(ctx context.Context, broker int32, keys ...string) ([]admin.Setting, error) {
	ctx, cancel := context.WithTimeout(ctx, admin.Wait)
	defer cancel()
	return s.ask().Settings(ctx, admin.Resource{Kind: kmsg.ConfigResourceTypeBroker, Name: strconv.Itoa(int(broker))}, keys)
}

// compare notes which settings another broker has otherwise. Both lists are sorted by key.
func compare(settings []Setting, broker int32, others []admin.Setting) {
	values := make(map[string]*string, len(others))
	for _, s := range others {
		values[s.Key] = s.Value
	}
	for i := range settings {
		s := &settings[i]
		other, known := values[s.Key]
		if !known || s.Sensitive || text(other) == text(s.Value) {
			continue
		}
		if s.Differs == nil {
			s.Differs = map[int32]string{}
		}
		s.Differs[broker] = text(other)
	}
}

// withDefaults adds the defaults, which are the weakest synonyms.
func withDefaults(settings []admin.Setting) []Setting {
	out := make([]Setting, 0, len(settings))
	for _, s := range settings {
		row := Setting{Setting: s}
		if n := len(s.Synonyms); n > 0 && !s.Sensitive {
			if value, ok := strings.CutPrefix(s.Synonyms[n-1], "default "); ok {
				value = strings.TrimPrefix(value, s.Key+"=")
				row.Default = &value
			}
		}
		out = append(out, row)
	}
	return out
}

func text(s *string) string { return *cmp.Or(s, new(string)) }
