package controller

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// controllerRegistration notes where a controller listens and what it supports (KIP-919).
func (t *turn) controllerRegistration(req *kmsg.ControllerRegistrationRequest) answer {
	resp := req.ResponseKind().(*kmsg.ControllerRegistrationResponse)
	var ranges []metadata.FeatureRange
	for _, f := range req.Features {
		ranges = append(ranges, metadata.FeatureRange{Name: f.Name, Min: f.MinSupportedVersion, Max: f.MaxSupportedVersion})
	}
	var err error
	for _, l := range req.Listeners {
		if l.Name == "" || l.Host == "" || l.Port == 0 {
			err = refuse(kerr.InvalidRegistration, "controller %d advertises a listener without name, host or port: %q at %q port %d",
				req.ControllerID, l.Name, l.Host, l.Port)
		}
	}
	if t.version < protocol.ControllerRegistrationSince {
		err = refuse(kerr.UnsupportedVersion, "metadata.version %s has no record of controllers", t.version)
	}
	if err == nil {
		err = t.checkFeatures(ranges)
	}
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeOf(err)
		return reply(resp)
	}
	t.emit(controllerRecord(req))
	return reply(resp)
}

// registerSelf emits the active controller's own registration, unless the metadata has it.
func (t *turn) registerSelf(req *kmsg.ControllerRegistrationRequest) {
	if t.version < protocol.ControllerRegistrationSince || len(req.Listeners) == 0 {
		return
	}
	if c := t.image().Controller(t.nodeID); c == nil || c.Incarnation != req.IncarnationID {
		t.emit(controllerRecord(req))
	}
}

func controllerRecord(req *kmsg.ControllerRegistrationRequest) *records.RegisterControllerRecord {
	r := &records.RegisterControllerRecord{ControllerID: req.ControllerID, IncarnationID: req.IncarnationID, ZkMigrationReady: req.ZkMigrationReady}
	for _, f := range req.Features {
		r.Features = append(r.Features, records.ControllerFeature{Name: f.Name, MinSupportedVersion: f.MinSupportedVersion, MaxSupportedVersion: f.MaxSupportedVersion})
	}
	for _, l := range req.Listeners {
		r.EndPoints = append(r.EndPoints, records.ControllerEndpoint{Name: l.Name, Host: l.Host, Port: l.Port, SecurityProtocol: l.SecurityProtocol})
	}
	return r
}

// newRegistration returns the request that registers a new incarnation of a controller.
func newRegistration(nodeID int32, listeners []config.Endpoint) *kmsg.ControllerRegistrationRequest {
	req := kmsg.NewPtrControllerRegistrationRequest()
	req.ControllerID, req.IncarnationID = nodeID, uuid.Random()
	for _, e := range listeners {
		if e.Port == 0 { // Apache's controllers and brokers fail on port 0
			continue
		}
		l := kmsg.NewControllerRegistrationRequestListener()
		l.Name, l.Host, l.Port, l.SecurityProtocol = e.Name, e.Host, uint16(e.Port), e.ProtocolCode()
		req.Listeners = append(req.Listeners, l)
	}
	for _, f := range protocol.NodeFeatures() {
		rf := kmsg.NewControllerRegistrationRequestFeature()
		rf.Name, rf.MinSupportedVersion, rf.MaxSupportedVersion = f.Name, f.Min, f.Max
		req.Features = append(req.Features, rf)
	}
	return req
}

// Registration returns the request by which this controller registers with the active one. It has
// no listeners if none has an address that others can use. The caller owns the request, but not its
// slices.
func (c *Controller) Registration() *kmsg.ControllerRegistrationRequest {
	return new(*c.registration)
}
