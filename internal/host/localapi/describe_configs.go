package localapi

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/config"
	"ottla/internal/errcode"
	"ottla/internal/metadata"
)

// DescribeConfigs returns the effective configuration of topics, brokers, groups and client
// metrics subscriptions, with the source of each value (ConfigHelper). It also returns the log
// levels of this node.
func (h *Handlers) DescribeConfigs(ctx context.Context, req *kmsg.DescribeConfigsRequest) *kmsg.DescribeConfigsResponse {
	resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
	resp.Resources = []kmsg.DescribeConfigsResponseResource{}
	for i := range req.Resources {
		r := &req.Resources[i]
		out := kmsg.NewDescribeConfigsResponseResource()
		out.ResourceType, out.ResourceName, out.ErrorMessage = r.ResourceType, r.ResourceName, new(string)
		entries, err := h.describeConfig(ctx, r, config.Describe{Names: r.ConfigNames, Synonyms: req.IncludeSynonyms, Documentation: req.IncludeDocumentation})
		if err != nil {
			out.ErrorCode = errcode.Of(err)
			if text := errcode.Message(err); text != nil {
				out.ErrorMessage = text // Apache has no text if the code says everything
			}
		}
		out.Configs = entries
		if entries == nil {
			out.Configs = []config.Entry{}
		}
		resp.Resources = append(resp.Resources, out)
	}
	return resp
}

func (h *Handlers) describeConfig(ctx context.Context, r *kmsg.DescribeConfigsRequestResource, d config.Describe) ([]config.Entry, error) {
	img := h.view.Image()
	switch resource := (metadata.Resource{Type: metadata.ResourceType(r.ResourceType), Name: r.ResourceName}); resource.Type {
	case metadata.TopicConfig:
		if !h.authorizer.AllowsTopic(ctx, auth.DescribeConfigs, resource.Name) {
			return nil, kerr.TopicAuthorizationFailed
		}
		if metadata.CheckTopicName(resource.Name) != nil {
			return nil, kerr.InvalidTopicException
		}
		topic := img.TopicByName(resource.Name)
		if topic == nil {
			return nil, kerr.UnknownTopicOrPartition
		}
		d.Defaults = map[string]int{config.MinISRKey: img.DefaultMinISR(topic.Factor())}
		return h.view.Config().DescribeTopic(img.Config(resource), d), nil
	case metadata.BrokerConfig:
		if !h.authorizer.AllowsCluster(ctx, auth.DescribeConfigs) {
			return nil, kerr.ClusterAuthorizationFailed
		}
		return h.describeBrokerConfig(resource.Name, d)
	case metadata.GroupConfig:
		if !h.authorizer.Allows(ctx, auth.DescribeConfigs, auth.Group, resource.Name) {
			return nil, kerr.GroupAuthorizationFailed
		}
		if resource.Name == "" {
			return nil, errcode.New(kerr.InvalidRequest, "Group name must not be empty")
		}
		return h.view.Config().DescribeGroup(img.Config(resource), d), nil
	case metadata.ClientMetricsConfig:
		if !h.authorizer.AllowsCluster(ctx, auth.DescribeConfigs) {
			return nil, kerr.ClusterAuthorizationFailed
		}
		if resource.Name == "" {
			return nil, errcode.New(kerr.InvalidRequest, "Client metrics subscription name must not be empty")
		}
		return config.DescribeClientMetrics(img.Config(resource), d), nil
	case BrokerLoggerConfig:
		return h.describeLoggers(ctx, resource.Name, d)
	}
	return nil, errcode.New(kerr.InvalidRequest, "Resource type %d has no configuration that can be described.", r.ResourceType)
}

// describeBrokerConfig describes this broker, or the defaults of all brokers if name is empty. Each
// broker answers only for itself, because only it knows its file.
func (h *Handlers) describeBrokerConfig(name string, d config.Describe) ([]config.Entry, error) {
	c, img := h.view.Config(), h.view.Image()
	if name == "" {
		isUnset := img.HasMinISRPlaceholder() && img.CanUnsetMinISR()
		return slices.DeleteFunc(c.DescribeClusterDefault(d), func(e config.Entry) bool { return isUnset && e.Name == config.MinISRKey }), nil
	}
	if err := h.checkBrokerName("Broker", name); err != nil {
		return nil, err
	}
	d.Defaults = map[string]int{
		config.DefaultFactorKey: img.DefaultReplicas(),
		config.MinISRKey:        img.DefaultMinISR(c.IntOr(config.DefaultFactorKey, img.DefaultReplicas())),
	}
	return c.DescribeBroker(d), nil
}
