package localapi

import (
	"context"
	"errors"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/errcode"
	"ottla/internal/metadata"
)

// The controller handles both requests that alter configurations. Before that each broker checks
// changes to its own configuration, because only it knows which keys have a meaning for it. So
// clients send these to the broker that they concern (ConfigAdminManager). Log levels never
// reach the controller.

// IncrementalAlterConfigs handles the changes that concern only this node, and passes the others to
// forward. It changes log levels, and refuses resources for which check returns an error. Its
// own error is that of forward.
func (h *Handlers) IncrementalAlterConfigs(ctx context.Context, req *kmsg.IncrementalAlterConfigsRequest, check func(kmsg.ConfigResourceType, string) error,
	forward func(context.Context, kmsg.Request) (kmsg.Response, error)) (*kmsg.IncrementalAlterConfigsResponse, error) {
	times := map[configResource]int{}
	for _, r := range req.Resources {
		times[configResource{r.ResourceType, r.ResourceName}]++
	}
	here := map[configResource]error{} // the resources that are not forwarded
	remote := *req
	remote.Resources = nil
	for i := range req.Resources {
		r := &req.Resources[i]
		key := configResource{r.ResourceType, r.ResourceName}
		if err := check(r.ResourceType, r.ResourceName); err != nil {
			here[key] = err
		} else if metadata.ResourceType(r.ResourceType) != BrokerLoggerConfig {
			if err := h.checkOwnChange(ctx, r); err != nil {
				here[key] = err
				continue
			}
			remote.Resources = append(remote.Resources, *r)
		} else if times[key] > 1 {
			here[key] = errcode.New(kerr.InvalidRequest, "Each resource must appear at most once.")
		} else {
			here[key] = h.alterLoggers(ctx, r, req.ValidateOnly)
		}
	}
	resp := req.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
	if len(remote.Resources) > 0 {
		answer, err := forward(ctx, &remote)
		if err != nil {
			return nil, err
		}
		resp = answer.(*kmsg.IncrementalAlterConfigsResponse)
	}
	answers := map[configResource]kmsg.IncrementalAlterConfigsResponseResource{}
	for _, r := range resp.Resources {
		answers[configResource{r.ResourceType, r.ResourceName}] = r
	}
	resp.Resources = make([]kmsg.IncrementalAlterConfigsResponseResource, len(req.Resources))
	for i, r := range req.Resources {
		key := configResource{r.ResourceType, r.ResourceName}
		err, isHere := here[key]
		if answer, ok := answers[key]; ok && !isHere {
			resp.Resources[i] = answer
			continue
		}
		if !isHere {
			err = errNotAnswered
		}
		out := kmsg.NewIncrementalAlterConfigsResponseResource()
		out.ResourceType, out.ResourceName = r.ResourceType, r.ResourceName
		if err != nil {
			out.ErrorCode, out.ErrorMessage = errcode.WithMessage(err)
		}
		resp.Resources[i] = out
	}
	return resp, nil
}

// AlterConfigs replaces whole configurations. Clients from before KIP-339 use it. It
// passes the resources that are valid for this broker to forward.
func (h *Handlers) AlterConfigs(ctx context.Context, req *kmsg.AlterConfigsRequest, forward func(context.Context, kmsg.Request) kmsg.Response) *kmsg.AlterConfigsResponse {
	refusals := make([]error, len(req.Resources))
	remote := *req
	remote.Resources = nil
	for i := range req.Resources {
		r := &req.Resources[i]
		if refusals[i] = h.checkReplaceable(r.ResourceType, r.ResourceName); refusals[i] == nil {
			refusals[i] = h.checkOwnReplacement(ctx, r)
		}
		if refusals[i] == nil {
			remote.Resources = append(remote.Resources, *r)
		}
	}
	resp := req.ResponseKind().(*kmsg.AlterConfigsResponse)
	if len(remote.Resources) > 0 {
		resp = forward(ctx, &remote).(*kmsg.AlterConfigsResponse)
	}
	answers := map[configResource]kmsg.AlterConfigsResponseResource{}
	for _, r := range resp.Resources {
		answers[configResource{r.ResourceType, r.ResourceName}] = r
	}
	resp.Resources = make([]kmsg.AlterConfigsResponseResource, len(req.Resources))
	for i, r := range req.Resources {
		err := refusals[i]
		answer, ok := answers[configResource{r.ResourceType, r.ResourceName}]
		switch {
		case err == nil && ok:
			resp.Resources[i] = answer
			continue
		case err == nil:
			err = errNotAnswered
		}
		out := kmsg.NewAlterConfigsResponseResource()
		out.ResourceType, out.ResourceName = r.ResourceType, r.ResourceName
		out.ErrorCode, out.ErrorMessage = errcode.WithMessage(err)
		resp.Resources[i] = out
	}
	return resp
}

// A configResource identifies a resource. The controller's answers are found by it, because
// Apache's controllers answer in any order.
type configResource struct {
	kind kmsg.ConfigResourceType
	name string
}

var errNotAnswered = errors.New("the controller's response lacks this resource")

// CheckBrokerResource returns an error if the resource is the configuration of another broker.
func (h *Handlers) CheckBrokerResource(t kmsg.ConfigResourceType, name string) error {
	if metadata.ResourceType(t) != metadata.BrokerConfig || name == "" {
		return nil
	}
	return h.checkBrokerName("Node", name)
}

// checkReplaceable returns an error if the resource's configuration cannot be replaced as a whole.
// Log levels can only be changed one by one.
func (h *Handlers) checkReplaceable(t kmsg.ConfigResourceType, name string) error {
	if metadata.ResourceType(t) == BrokerLoggerConfig {
		return errcode.New(kerr.InvalidRequest, "Unknown resource type %d", t)
	}
	return h.CheckBrokerResource(t, name)
}

// checkBrokerName returns an error, in Apache's words, if name is not this broker's id.
func (h *Handlers) checkBrokerName(what, name string) error {
	if _, err := strconv.ParseInt(name, 10, 32); err != nil {
		return errcode.New(kerr.InvalidRequest, "%s id must be an integer, but it is: %s", what, name)
	}
	if name != metadata.BrokerResource(h.view.NodeID).Name {
		return errcode.New(kerr.InvalidRequest, "Unexpected broker id, expected %d or empty string, but received %s", h.view.NodeID, name)
	}
	return nil
}
