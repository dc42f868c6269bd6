package network

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/metadata"
	"ottla/internal/transport"
)

// A BrokerLine is a [transport.Line] to another broker, at the address that the metadata has.
type BrokerLine struct {
	line  *transport.Line
	peers *Peers
	id    int32
	// The broker's address, and the registration that it is from.
	address      string
	registration *metadata.Broker
}

// OpenLine returns a line to a broker, which ends with ctx. A call gives up after
// replica.socket.timeout.ms.
func (p *Peers) OpenLine(ctx context.Context, broker int32, purpose string) *BrokerLine {
	return &BrokerLine{line: p.brokers.NewLine(ctx, purpose, p.view.Static.Duration("replica.socket.timeout.ms")), peers: p, id: broker}
}

// Call is [transport.Line.Call].
func (l *BrokerLine) Call(req kmsg.Request) (kmsg.Response, error) {
	if now := l.peers.view.Image().Broker(l.id); now == nil || now != l.registration {
		address, err := l.peers.addressOf(l.id, now)
		if err != nil {
			return nil, err
		}
		l.address, l.registration = address, now
	}
	return l.line.Call(l.address, req)
}

// Release is [transport.Line.Release].
func (l *BrokerLine) Release() { l.line.Release() }

// Interrupt is [transport.Line.Interrupt].
func (l *BrokerLine) Interrupt() { l.line.Interrupt() }
