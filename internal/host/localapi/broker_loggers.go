package localapi

import (
	"context"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/audit"
	"ottla/internal/auth"
	"ottla/internal/config"
	"ottla/internal/errcode"
	"ottla/internal/host/logging"
	"ottla/internal/metadata"
)

// BrokerLoggerConfig is the resource type of a node's log levels. It exists only in requests: the
// node itself answers them, and stores nothing. Source: KIP-412, KIP-919; ConfigHelper,
// RuntimeLoggerManager.
const BrokerLoggerConfig metadata.ResourceType = 8

// describeLoggers returns the effective level of each logger of this node.
func (h *Handlers) describeLoggers(ctx context.Context, name string, d config.Describe) ([]config.Entry, error) {
	if !h.authorizer.AllowsCluster(ctx, auth.DescribeConfigs) {
		return nil, kerr.ClusterAuthorizationFailed
	}
	if name == "" {
		return nil, errcode.New(kerr.InvalidRequest, "Broker id must not be empty")
	}
	switch id, err := strconv.ParseInt(name, 10, 32); {
	case err != nil:
		return nil, errcode.New(kerr.InvalidRequest, "Broker id must be an integer, but it is: %s", name)
	case int32(id) != h.view.NodeID:
		return nil, errcode.New(kerr.InvalidRequest, "Unexpected broker id, expected %d but received %s", h.view.NodeID, name)
	}
	entries := []config.Entry{}
	for _, logger := range logging.Names {
		if len(d.Names) > 0 && !slices.Contains(d.Names, logger) {
			continue
		}
		e := kmsg.NewDescribeConfigsResponseResourceConfig()
		level := h.loggers.Level(logger)
		e.Name, e.Value, e.Source, e.Documentation = logger, &level, kmsg.ConfigSourceDynamicBrokerLoggerConfig, new(string)
		entries = append(entries, e)
	}
	return entries, nil
}

// alterLoggers changes log levels of this node. If one change is invalid it makes none.
func (h *Handlers) alterLoggers(ctx context.Context, r *kmsg.IncrementalAlterConfigsRequestResource, validateOnly bool) error {
	named := map[string]bool{}
	for _, c := range r.Configs {
		if named[c.Name] {
			return errcode.New(kerr.InvalidRequest, "Error due to duplicate config keys")
		}
		named[c.Name] = true
	}
	for _, c := range r.Configs {
		if c.Value == nil && c.Op != kmsg.IncrementalAlterConfigOpDelete {
			return errcode.New(kerr.InvalidRequest, "Null value not supported for : %s", c.Name)
		}
	}
	if !h.authorizer.AllowsCluster(ctx, auth.AlterConfigs) {
		return kerr.ClusterAuthorizationFailed
	}
	switch id, err := strconv.ParseInt(r.ResourceName, 10, 32); {
	case err != nil:
		return errcode.New(kerr.InvalidRequest, "Node id must be an integer, but it is: %s", r.ResourceName)
	case int32(id) != h.view.NodeID:
		return errcode.New(kerr.InvalidRequest, "Unexpected node id. Expected %d, but received %s", h.view.NodeID, r.ResourceName)
	}
	for _, c := range r.Configs {
		if err := h.checkLogger(&c); err != nil {
			return err
		}
	}
	if validateOnly {
		return nil
	}
	e := audit.New("set-log-levels", audit.Broker, r.ResourceName)
	for _, c := range r.Configs {
		before := h.loggers.Level(c.Name)
		if c.Op == kmsg.IncrementalAlterConfigOpDelete {
			h.loggers.Set(c.Name, nil)
		} else {
			level, _ := logging.ParseLevel(*c.Value) // checkLogger has accepted the name
			h.loggers.Set(c.Name, &level)
		}
		h.logger.Info("log level", "name", c.Name, "level", h.loggers.Level(c.Name))
		e.Add(c.Name, &before, new(h.loggers.Level(c.Name)))
	}
	if len(e.Changes) > 0 {
		h.audit.Record(ctx, e)
	}
	return nil
}

// checkLogger returns an error if a change is invalid.
func (h *Handlers) checkLogger(c *kmsg.IncrementalAlterConfigsRequestResourceConfig) error {
	switch c.Op {
	case kmsg.IncrementalAlterConfigOpSet, kmsg.IncrementalAlterConfigOpDelete:
	case kmsg.IncrementalAlterConfigOpAppend, kmsg.IncrementalAlterConfigOpSubtract:
		return errcode.New(kerr.InvalidRequest, "%s operation is not allowed for the BROKER_LOGGER resource", c.Op)
	default:
		return errcode.New(kerr.InvalidRequest, "Unknown operation type %d is not allowed for the BROKER_LOGGER resource", c.Op)
	}
	switch {
	case !h.loggers.Has(c.Name):
		return errcode.New(kerr.InvalidConfig, "Logger %s does not exist!", c.Name)
	case c.Op == kmsg.IncrementalAlterConfigOpDelete && c.Name == logging.Root:
		return errcode.New(kerr.InvalidRequest, "Removing the log level of the root logger is not allowed")
	case c.Op == kmsg.IncrementalAlterConfigOpSet && !isLevel(*c.Value):
		return errcode.New(kerr.InvalidConfig, "Cannot set the log level of %s to %s as it is not a supported log level. Valid log levels are DEBUG, ERROR, FATAL, INFO, TRACE, WARN", c.Name, *c.Value)
	}
	return nil
}

func isLevel(name string) bool {
	_, ok := logging.ParseLevel(name)
	return ok
}
