package admin

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Resource is what settings belong to.
type Resource struct {
	Kind kmsg.ConfigResourceType
	Name string // empty for the cluster
}

func (r Resource) String() string {
	switch {
	case r.Kind == kmsg.ConfigResourceTypeBroker && r.Name == "":
		return "cluster"
	case r.Kind == kmsg.ConfigResourceTypeClientMetrics:
		return "client-metrics " + r.Name
	case r.Kind == kmsg.ConfigResourceTypeGroupConfig:
		return "group " + r.Name
	case r.Kind == kmsg.ConfigResourceTypeBrokerLogger:
		return "broker-loggers " + r.Name
	}
	return strings.ToLower(r.Kind.String()) + " " + r.Name
}

// requestorFor returns where to send requests about a resource: to the broker that it is or belongs
// to, else to any.
func (c *Cluster) requestorFor(ctx context.Context, r Resource) (kmsg.Requestor, error) {
	if r.Kind != kmsg.ConfigResourceTypeBroker && r.Kind != kmsg.ConfigResourceTypeBrokerLogger || r.Name == "" {
		return c.client, nil
	}
	id, err := strconv.Atoi(r.Name)
	if err != nil {
		return nil, err
	}
	brokers, err := c.admin.ListBrokers(ctx)
	if err == nil && !slices.Contains(brokers.NodeIDs(), int32(id)) {
		err = kerr.ResourceNotFound
	}
	return c.client.Broker(id), Failed(r.String(), err, "", "ottla broker list shows which brokers are running")
}

// A Setting is one key of a resource, as the broker describes it.
type Setting struct {
	Resource  string   `json:"resource"`
	Key       string   `json:"key"`
	Value     *string  `json:"value" doc:"null if it has none or is a secret"`
	Source    string   `json:"source" doc:"topic, group, client-metrics, broker, cluster, file or default"`
	ReadOnly  bool     `json:"read_only"`
	Sensitive bool     `json:"sensitive"`
	Synonyms  []string `json:"synonyms" doc:"where else it is set, in order of precedence: source key=value"`
	Doc       string   `json:"doc,omitempty"`
}

var sourceNames = map[kmsg.ConfigSource]string{
	kmsg.ConfigSourceDynamicTopicConfig: "topic", kmsg.ConfigSourceDynamicBrokerConfig: "broker",
	kmsg.ConfigSourceDynamicDefaultBrokerConfig: "cluster", kmsg.ConfigSourceStaticBrokerConfig: "file",
	kmsg.ConfigSourceDefaultConfig: "default", kmsg.ConfigSourceDynamicBrokerLoggerConfig: "logger",
	kmsg.ConfigSourceClientMetricsConfig: "client-metrics", kmsg.ConfigSourceGroupConfig: "group",
}

// Settings asks for the settings of a resource with these keys, or for all of them if there are
// none. It leaves out keys that the resource does not have.
func (c *Cluster) Settings(ctx context.Context, r Resource, keys []string) ([]Setting, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.IncludeSynonyms, req.IncludeDocumentation = true, true
	rr := kmsg.NewDescribeConfigsRequestResource()
	rr.ResourceType, rr.ResourceName, rr.ConfigNames = r.Kind, r.Name, keys
	if len(keys) == 0 {
		rr.ConfigNames = nil
	}
	req.Resources = append(req.Resources, rr)
	to, err := c.requestorFor(ctx, r)
	if err != nil {
		return nil, err
	}
	resp, err := req.RequestWith(ctx, to)
	what := "describe " + r.String()
	if err != nil {
		return nil, Failed(what, err, "", "")
	}
	var settings []Setting
	for _, answer := range resp.Resources {
		if err := kerr.ErrorForCode(answer.ErrorCode); err != nil {
			return nil, Failed(what, err, deref(answer.ErrorMessage), r.hint(err))
		}
		for _, config := range answer.Configs {
			settings = append(settings, setting(r, config))
		}
	}
	slices.SortFunc(settings, func(a, b Setting) int { return strings.Compare(a.Key, b.Key) })
	return settings, nil
}

func setting(r Resource, c kmsg.DescribeConfigsResponseResourceConfig) Setting {
	s := Setting{Resource: r.String(), Key: c.Name, Value: c.Value, Source: sourceNames[c.Source], ReadOnly: c.ReadOnly,
		Sensitive: c.IsSensitive, Synonyms: []string{}, Doc: deref(c.Documentation)}
	for _, syn := range c.ConfigSynonyms {
		text := "****"
		if syn.Value != nil {
			text = *syn.Value
		}
		s.Synonyms = append(s.Synonyms, sourceNames[syn.Source]+" "+syn.Name+"="+text)
	}
	return s
}

// hint returns what helps after an error about the resource; empty if nothing is known.
func (r Resource) hint(err error) string {
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return "see: ottla topic list"
	}
	return ""
}
