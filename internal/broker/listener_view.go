package broker

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/metadata"
)

// A listenerView is the metadata as clients of one listener see it.
type listenerView struct {
	broker   *Broker
	img      *metadata.Image
	listener string
}

// A brokerEndpoint is a broker with its address on one listener.
type brokerEndpoint struct {
	*metadata.Broker
	metadata.Endpoint
}

// brokers returns the unfenced brokers that have the listener.
func (v listenerView) brokers() (out []brokerEndpoint) {
	for br := range v.img.UnfencedBrokers() {
		if e, ok := br.Endpoint(v.listener); ok {
			out = append(out, brokerEndpoint{br, e})
		}
	}
	return out
}

// brokersOrSelf returns the brokers of a Metadata response. If all are fenced, as when the whole
// cluster stops, that is this one. librdkafka 2.10 and later forgets each broker that a response
// lacks, also its bootstrap servers, and after an empty list it never connects again.
func (v listenerView) brokersOrSelf() []brokerEndpoint {
	out := v.brokers()
	if self := v.img.Broker(v.broker.view.NodeID); len(out) == 0 && self != nil {
		if e, ok := self.Endpoint(v.listener); ok {
			return []brokerEndpoint{{self, e}}
		}
	}
	return out
}

// leaderError returns the error code for a partition whose leader clients cannot reach, or 0.
func (v listenerView) leaderError(p *metadata.Partition) int16 {
	leader := v.img.Broker(p.Leader)
	if leader == nil || leader.Fenced {
		return kerr.LeaderNotAvailable.Code
	}
	if _, ok := leader.Endpoint(v.listener); !ok {
		return kerr.ListenerNotFound.Code
	}
	return 0
}

// offline returns the replicas of p whose broker is fenced or whose log directory has failed.
func (v listenerView) offline(p *metadata.Partition) []int32 {
	out := []int32{}
	for i, id := range p.Replicas {
		if br := v.img.Broker(id); br == nil || br.Fenced || !br.HasLogDir(p.Directories[i]) {
			out = append(out, id)
		}
	}
	return out
}
