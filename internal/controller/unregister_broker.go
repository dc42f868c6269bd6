package controller

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// unregisterBroker forgets a broker that is gone for good.
func (t *turn) unregisterBroker(req *kmsg.UnregisterBrokerRequest) answer {
	resp := req.ResponseKind().(*kmsg.UnregisterBrokerResponse)
	b := t.image().Broker(req.BrokerID)
	if b == nil {
		resp.ErrorCode, resp.ErrorMessage = codeOf(refuse(kerr.BrokerIDNotRegistered, "Broker ID %d is not currently registered", req.BrokerID))
		return reply(resp)
	}
	t.because(unregistered, b.ID)
	t.elections(departure{remove: b.ID, unclean: nobody}, inISR(b.ID))
	t.uncordon(b.ID)
	t.emit(&records.UnregisterBrokerRecord{BrokerID: b.ID, BrokerEpoch: b.Epoch})
	delete(t.sessions.of, b.ID)
	return reply(resp)
}

// uncordon deletes the settings by which an administrator or the balancer has drained a broker, so
// that the next one with this id takes replicas. They cannot be changed once it is unregistered.
func (t *turn) uncordon(broker int32) {
	r := metadata.BrokerResource(broker)
	for _, key := range []string{"cordoned.log.dirs", metadata.EmptyKey} {
		if _, isSet := t.image().Config(r)[key]; isSet {
			t.emit(&records.ConfigRecord{ResourceType: int8(r.Type), ResourceName: r.Name, Name: key})
		}
	}
}

// unregisterController forgets a controller that is gone for good.
func (t *turn) unregisterController(req *kmsg.UnregisterControllerRequest) answer {
	resp := req.ResponseKind().(*kmsg.UnregisterControllerResponse)
	switch {
	case t.version < protocol.ControllerUnregistrationSince:
		resp.ErrorCode, resp.ErrorMessage = codeOf(refuse(kerr.UnsupportedVersion, "metadata.version %s has no record for it", t.version))
	case t.image().Controller(req.ControllerID) == nil:
		resp.ErrorCode, resp.ErrorMessage = codeOf(refuse(kerr.InvalidRequest, "Controller ID %d is not currently registered", req.ControllerID))
	default:
		t.emit(&records.UnregisterControllerRecord{ControllerID: req.ControllerID})
	}
	return reply(resp)
}
