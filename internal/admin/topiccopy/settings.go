package topiccopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/config"
	"ottla/internal/config/foreign"
)

// keepTimestamps has the settings under which a topic accepts old timestamps, and keeps them. The
// destination has them while records are written.
var keepTimestamps = map[string]string{
	"message.timestamp.type": "CreateTime", "message.timestamp.before.max.ms": strconv.FormatInt(math.MaxInt64, 10),
	"message.timestamp.difference.max.ms": strconv.FormatInt(math.MaxInt64, 10), // of a destination before Kafka 4
}

// settings are those of the destination.
type settings struct {
	replicas  int16             // if it is created
	overrides map[string]string // if it is created
	effective map[string]string // before the run, or as it has suspended them
	wanted    map[string]string // by the source and the user
	final     map[string]string // of keepTimestamps, after the run; only those that differ

	suspendable map[string]bool   // the restrictions that the destination has from the source
	suspended   map[string]string // the values to restore
}

func topic(name string) admin.Resource {
	return admin.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: name}
}

// planSettings derives the settings of the destination from those of the source.
func (p *Plan) planSettings(ctx context.Context, brokers int) error {
	source, err := admin.New(p.Source, p.Timeout).Settings(ctx, topic(p.From), nil)
	if err != nil {
		return err
	}
	s := &p.settings
	if s.replicas = p.Replicas; s.replicas < 0 && p.Result.Created {
		had, gets := admin.FewestReplicas(p.source), int16(0)
		req := admin.CreateRequest([]string{p.To}, int32(p.Result.Partitions), int16(min(had, brokers)), nil)
		if s.replicas, gets = admin.InheritedFactor(ctx, p.Destination, req.Topics[0]); int(gets) < had {
			p.notef("%s has %d replicas of each partition, and %s gets %d, one on each broker", p.From, had, p.To, gets)
		}
	}
	if s.effective, err = p.effectiveSettings(ctx, nil); err != nil {
		return err
	}
	s.overrides, s.final = map[string]string{}, map[string]string{}
	s.suspendable, s.suspended = map[string]bool{}, map[string]string{}
	wanted, translated := map[string]string{}, p.translate(source)
	for _, key := range slices.Sorted(maps.Keys(translated)) {
		setting := translated[key]
		actual, known := s.effective[key]
		switch {
		case !setting.Own && !foreign.IsDecisive(key) || admin.NamesReplicas(key):
		case isValidation(key):
			p.notef("%s is not copied: set it once the schemas are registered under the destination's subjects", key)
		case known:
			wanted[key] = setting.Value
			if setting.Own || actual != setting.Value {
				s.overrides[key] = setting.Value
			}
		case setting.Own:
			p.notef("%s is not copied: the destination's cluster has no such setting", key)
		}
	}
	maps.Copy(wanted, p.Settings)
	maps.Copy(s.overrides, p.Settings)
	for key, value := range keepTimestamps {
		if final, known := wanted[key]; known && final != value {
			s.final[key] = final
		}
	}
	if s.wanted = wanted; p.Result.Created {
		s.effective, err = p.effectiveSettings(ctx, s.overrides)
	}
	for key := range restrictions {
		if _, chosen := p.Settings[key]; !chosen && s.effective[key] == wanted[key] {
			s.suspendable[key] = true
		}
	}
	return err
}

// translate returns the source's settings in the destination's terms. That may be another broker
// than ottla too, and then keeps the foreign keys and values that it shows to have.
func (p *Plan) translate(described []admin.Setting) foreign.Settings {
	shared, others := foreign.Settings{}, foreign.Settings{}
	for _, d := range described {
		if d.Value == nil {
			continue
		}
		s, k := foreign.Setting{Value: *d.Value, Own: d.Source == "topic"}, config.Find(kmsg.ConfigResourceTypeTopic, d.Key)
		if actual, known := p.settings.effective[d.Key]; known && (k == nil || actual == s.Value && !isValid(k, actual)) {
			shared[d.Key] = s
		} else {
			others[d.Key] = s
		}
	}
	translated, notes := foreign.Translate(kmsg.ConfigResourceTypeTopic, others)
	for _, n := range notes {
		if _, chosen := p.Settings[n.Key]; !chosen {
			p.Notes = append(p.Notes, n.Text)
		}
	}
	maps.Copy(translated, shared)
	return translated
}

func isValid(k *config.Key, value string) bool {
	_, err := k.Canonical(value)
	return err == nil
}

// compareSettings notes in which settings an existing destination differs. It keeps them, since its
// owner may have chosen them, but it must not stamp or refuse the records for good.
func (p *Plan) compareSettings() error {
	wanted := p.settings.wanted
	for _, key := range slices.Sorted(maps.Keys(wanted)) {
		actual := cmp.Or(p.settings.suspended[key], p.settings.effective[key])
		switch relaxed, forTimestamps := keepTimestamps[key]; {
		case actual == wanted[key], forTimestamps && actual == relaxed: // as an interrupted run leaves it
		case forTimestamps:
			return fmt.Errorf("topic %s has %s=%s, and would not keep the timestamps (add --config %[2]s=%[3]s to suspend that during the copy)", p.To, key, actual)
		default:
			p.notef("%s exists, and keeps %s=%s instead of %s", p.To, key, actual, wanted[key])
		}
	}
	return nil
}

func (p *Plan) notef(format string, args ...any) {
	p.Notes = append(p.Notes, fmt.Sprintf(format, args...))
}

// effectiveSettings returns all settings of the destination. If it does not exist, they are those
// that it would have with these overrides.
func (p *Plan) effectiveSettings(ctx context.Context, overrides map[string]string) (map[string]string, error) {
	cluster := admin.New(p.Destination, p.Timeout)
	if !p.Result.Created {
		described, err := cluster.Settings(ctx, topic(p.To), nil)
		effective := map[string]string{}
		for _, s := range described {
			effective[s.Key] = *cmp.Or(s.Value, new(""))
		}
		return effective, err
	}
	req := admin.CreateRequest([]string{p.To}, int32(p.Result.Partitions), p.settings.replicas, overrides)
	req.ValidateOnly = true
	created, err := cluster.CreateTopics(ctx, req, false)
	switch {
	case errors.Is(err, kerr.InvalidConfig):
		return nil, fmt.Errorf("%w; --config overrides a setting of the source", err)
	case err != nil:
		return nil, err
	case len(created) == 0 || len(created[0].Configs) == 0:
		return nil, admin.Failed("describe the settings of "+p.To, kerr.TopicAuthorizationFailed, "", "")
	}
	return created[0].Configs, nil
}

// prepareDestination creates the destination if need be, and has it keep timestamps.
func (p *Plan) prepareDestination(ctx context.Context) error {
	cluster := admin.New(p.Destination, p.Timeout)
	relaxed := map[string]string{}
	for key := range p.settings.final {
		relaxed[key] = keepTimestamps[key]
	}
	if p.Result.Created {
		overrides := maps.Clone(p.settings.overrides)
		maps.Copy(overrides, relaxed)
		_, err := cluster.CreateTopics(ctx, admin.CreateRequest([]string{p.To}, int32(p.Result.Partitions), p.settings.replicas, overrides), false)
		return err
	}
	if len(relaxed) == 0 {
		return nil
	}
	return p.alterDestination(ctx, relaxed)
}

// alterDestination changes settings, and waits until the leaders have them.
func (p *Plan) alterDestination(ctx context.Context, values map[string]string) error {
	if _, _, err := admin.New(p.Destination, p.Timeout).Alter(ctx, topic(p.To), values, nil, false); err != nil {
		return err
	}
	return admin.Failed("wait for the settings of "+p.To, p.retry(ctx, func() error { return p.checkLeaders(ctx, values) }), "", "")
}

// checkLeaders returns a transient error unless each leader of the destination has these settings.
func (p *Plan) checkLeaders(ctx context.Context, values map[string]string) error {
	destination, _, err := describe(ctx, p.Destination, p.To)
	if err = cmp.Or(err, destination.Err); err != nil {
		return err
	}
	leaders := map[int32]bool{}
	for _, part := range p.partitions {
		leaders[destination.Partitions[part.number].Leader] = true
	}
	for leader := range leaders {
		if leader < 0 {
			return kerr.LeaderNotAvailable
		}
		req := kmsg.NewPtrDescribeConfigsRequest()
		req.Resources = []kmsg.DescribeConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: p.To, ConfigNames: slices.Collect(maps.Keys(values)),
		}}
		resp, err := req.RequestWith(ctx, p.Destination.Broker(int(leader)))
		if err != nil {
			return err
		}
		actual := map[string]string{}
		for _, resource := range resp.Resources {
			for _, c := range resource.Configs {
				actual[c.Name] = *cmp.Or(c.Value, new(""))
			}
		}
		if !maps.Equal(actual, values) {
			return kerr.RequestTimedOut
		}
	}
	return nil
}

// finishDestination gives the destination the settings that the run has held back or suspended.
func (p *Plan) finishDestination(ctx context.Context) error {
	final := maps.Clone(p.settings.final)
	if maps.Copy(final, p.settings.suspended); len(final) == 0 {
		return nil
	}
	_, _, err := admin.New(p.Destination, p.Timeout).Alter(ctx, topic(p.To), final, nil, false)
	return err
}

// isValidation reports whether a topic key is one of schema validation.
func isValidation(key string) bool {
	k := config.Find(kmsg.ConfigResourceTypeTopic, key)
	return k != nil && k.Extension
}
