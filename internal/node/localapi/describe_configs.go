package broker

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/config"
	"ottla/internal/metadata"
)

// describeConfigs returns the effective configuration of topics, brokers, groups and client
// metrics subscriptions, with the source of each value (ConfigHelper). It also returns the log
// levels of this node.
func (n *Node) describeConfigs(ctx context.Context, req *kmsg.DescribeConfigsRequest) *kmsg.DescribeConfigsResponse {
	resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
	resp.Resources = []kmsg.DescribeConfigsResponseResource{}
	for i := range req.Resources {
		r := &req.Resources[i]
		out := kmsg.NewDescribeConfigsResponseResource()
		out.ResourceType, out.ResourceName, out.ErrorMessage = r.ResourceType, r.ResourceName, new(string)
		entries, err := n.describeConfig(ctx, r, config.Describe{Names: r.ConfigNames, Synonyms: req.IncludeSynonyms, Documentation: req.IncludeDocumentation})
		if err != nil {
			out.ErrorCode = code(err)
			if e := new(refusedError); errors.As(err, &e) {
				out.ErrorMessage = &e.text // Apache has no text if the code says everything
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

func (n *Node) describeConfig(ctx context.Context, r *kmsg.DescribeConfigsRequestResource, d config.Describe) ([]config.Entry, error) {
	img := n.image()
	switch resource := (metadata.Resource{Type: metadata.ResourceType(r.ResourceType), Name: r.ResourceName}); resource.Type {
	case metadata.TopicConfig:
		if !n.authorizeTopic(ctx, auth.DescribeConfigs, resource.Name) {
			return nil, kerr.TopicAuthorizationFailed
		}
		if metadata.CheckTopicName(resource.Name) != nil {
			return nil, kerr.InvalidTopicException
		}
		if img.TopicByName(resource.Name) == nil {
			return nil, kerr.UnknownTopicOrPartition
		}
		return n.config().DescribeTopic(img.Config(resource), d), nil
	case metadata.BrokerConfig:
		if !n.authorizeCluster(ctx, auth.DescribeConfigs) {
			return nil, kerr.ClusterAuthorizationFailed
		}
		return n.describeBrokerConfig(resource.Name, d)
	case metadata.GroupConfig:
		if !n.authorize(ctx, auth.DescribeConfigs, auth.Group, resource.Name) {
			return nil, kerr.GroupAuthorizationFailed
		}
		if resource.Name == "" {
			return nil, refusal(kerr.InvalidRequest, "Group name must not be empty")
		}
		return n.config().DescribeGroup(img.Config(resource), d), nil
	case metadata.ClientMetricsConfig:
		if !n.authorizeCluster(ctx, auth.DescribeConfigs) {
			return nil, kerr.ClusterAuthorizationFailed
		}
		if resource.Name == "" {
			return nil, refusal(kerr.InvalidRequest, "Client metrics subscription name must not be empty")
		}
		return config.DescribeClientMetrics(img.Config(resource), d), nil
	case brokerLoggerConfig:
		return n.describeLoggers(ctx, resource.Name, d)
	}
	return nil, refusal(kerr.InvalidRequest, "Resource type %d has no configuration that can be described.", r.ResourceType)
}

// describeBrokerConfig describes this broker, or the defaults of all brokers if name is empty. Each
// broker answers only for itself, because only it knows its file.
func (n *Node) describeBrokerConfig(name string, d config.Describe) ([]config.Entry, error) {
	if name == "" {
		return n.config().DescribeClusterDefault(d), nil
	}
	if err := n.checkBrokerName("Broker", name); err != nil {
		return nil, err
	}
	return n.config().DescribeBroker(d), nil
}
