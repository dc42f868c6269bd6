package localapi

import (
	"context"
	"maps"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/auth/kerberos"
	"ottla/internal/errcode"
	"ottla/internal/metadata"
)

// checkOwnChange is checkOwnSettings for a resource of IncrementalAlterConfigs.
func (h *Handlers) checkOwnChange(ctx context.Context, r *kmsg.IncrementalAlterConfigsRequestResource) error {
	if !h.isOwn(r.ResourceType, r.ResourceName) {
		return nil
	}
	own := map[string]string{}
	maps.Copy(own, h.view.Image().Config(metadata.BrokerResource(h.view.NodeID)))
	var named []string
	for _, c := range r.Configs {
		named = append(named, c.Name)
		// The items that a list has already were checked, so those to append stand for all.
		adds := c.Op == kmsg.IncrementalAlterConfigOpSet || c.Op == kmsg.IncrementalAlterConfigOpAppend
		if adds && c.Value != nil {
			own[c.Name] = *c.Value
		} else if c.Op != kmsg.IncrementalAlterConfigOpSubtract {
			delete(own, c.Name)
		}
	}
	return h.checkOwnSettings(ctx, own, named)
}

// checkOwnReplacement is checkOwnSettings for a resource of AlterConfigs.
func (h *Handlers) checkOwnReplacement(ctx context.Context, r *kmsg.AlterConfigsRequestResource) error {
	if !h.isOwn(r.ResourceType, r.ResourceName) {
		return nil
	}
	own := map[string]string{}
	var named []string
	for _, c := range r.Configs {
		if c.Value != nil {
			own[c.Name], named = *c.Value, append(named, c.Name)
		}
	}
	return h.checkOwnSettings(ctx, own, named)
}

func (h *Handlers) isOwn(kind kmsg.ConfigResourceType, name string) bool {
	return metadata.Resource{Type: metadata.ResourceType(kind), Name: name} == metadata.BrokerResource(h.view.NodeID)
}

// checkOwnSettings returns an error if own, all dynamic settings that this node would have, bring a
// risk that is not accepted, or certificates or a keytab that cannot be used. named are the keys of
// the request. The controller can check neither, since it knows neither the node's file nor its
// stores. Nothing is read for a client that may not change settings: the controller refuses that
// one.
func (h *Handlers) checkOwnSettings(ctx context.Context, own map[string]string, named []string) error {
	if !h.authorizer.AllowsCluster(auth.Quietly(ctx), auth.AlterConfigs) {
		return nil
	}
	next := h.view.Static.WithDynamic(own, h.view.Image().Config(metadata.ClusterDefaults))
	err := h.view.Config().CheckNewRisks(next)
	if err == nil {
		err = h.certs.CheckChange(next, named)
	}
	if err == nil {
		err = kerberos.CheckChange(h.view.Config(), next)
	}
	if err != nil {
		return errcode.New(kerr.InvalidRequest, "%s", err)
	}
	return nil
}
