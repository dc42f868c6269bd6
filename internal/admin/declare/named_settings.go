package declare

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.yaml.in/yaml/v3"

	"ottla/internal/admin"
)

// namedSettings is the section of resources that consist of a name and settings: brokers, groups
// and client metrics subscriptions.
type namedSettings struct {
	kind     kmsg.ConfigResourceType
	plural   string // for messages
	declared map[string]settings
	at       map[string]value
}

func newNamedSettings(kind kmsg.ConfigResourceType, plural string) *namedSettings {
	return &namedSettings{kind, plural, map[string]settings{}, map[string]value{}}
}

func (s *namedSettings) read(v value) {
	for name, entry := range v.mapping().all() {
		if first, ok := s.at[name]; ok {
			entry.failTwice(admin.Resource{Kind: s.kind, Name: name}.String(), first)
		}
		s.declared[name], s.at[name] = readSettings(s.kind, entry), entry
	}
}

// names returns the resources that may have settings. A broker that is down cannot describe its
// own.
func (s *namedSettings) names(ctx context.Context, c *Cluster) (names []string, err error) {
	if s.kind == kmsg.ConfigResourceTypeBroker {
		brokers, err := c.kadm.ListBrokers(ctx)
		for _, id := range brokers.NodeIDs() {
			names = append(names, fmt.Sprint(id))
		}
		return names, admin.Failed("list the brokers", err, "", "")
	}
	req := kmsg.NewPtrListConfigResourcesRequest()
	req.ResourceTypes = []int8{int8(s.kind)}
	resp, err := req.RequestWith(ctx, c.client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, admin.Failed("list the "+s.plural+" with settings", err, "", "")
	}
	for _, r := range resp.ConfigResources {
		if r.Type == int8(s.kind) { // version 0 lists subscriptions, whatever is asked for
			names = append(names, r.Name)
		}
	}
	slices.Sort(names)
	return names, nil
}

func (s *namedSettings) plan(ctx context.Context, p *planner) error {
	if len(s.declared) == 0 {
		return nil
	}
	names, err := s.names(ctx, p.Cluster)
	if err != nil {
		return err
	}
	actual, err := p.describe(ctx, s.kind, names)
	if err != nil {
		return err
	}
	var errs []error
	for _, name := range sortedKeys(s.declared) {
		d, exists := actual[name]
		if !exists && s.kind == kmsg.ConfigResourceTypeBroker {
			if !p.onlyAdds() { // the broker adds them when it starts
				errs = append(errs, s.at[name].errorf("broker %q is not running, so its settings cannot be compared (see: ottla broker list)", name))
			}
			continue
		}
		d.Resource = admin.Resource{Kind: s.kind, Name: name}
		errs = append(errs, p.planSettings(ctx, d, s.declared[name]))
	}
	undeclared, existing := 0, 0
	for _, name := range names {
		if len(actual[name].ownKeys()) == 0 {
			continue
		}
		if existing++; s.declared[name] == nil {
			undeclared++
			errs = append(errs, p.planSettings(ctx, actual[name], nil))
		}
	}
	p.weigh(s.plural+"' settings", undeclared, existing)
	return errors.Join(errs...)
}

func (s *namedSettings) export(ctx context.Context, c *Cluster) (*yaml.Node, error) {
	names, err := s.names(ctx, c)
	if err != nil {
		return nil, err
	}
	actual, err := c.describe(ctx, s.kind, names)
	node := newMapping()
	for _, name := range names {
		putUnlessEmpty(node, name, actual[name].export())
	}
	return node, err
}
