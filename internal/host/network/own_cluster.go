package network

import (
	"context"
	"net"
	"slices"

	"ottla/internal/config"
	"ottla/internal/protocol"
	"ottla/internal/protocol/handshake"
	"ottla/internal/transport"
)

// An advertised address is whatever the operator has written. From this node it may lead nowhere,
// as with a container's published port, or to another cluster, as with copied settings. So a node
// reaches itself at the address that it has bound, and checks the cluster id of any other node.

// ownAddress returns the bound address of a broker listener, if address is what this node
// advertises for it. If another broker advertises the same, the caller may mean that one.
func (p *Peers) ownAddress(listener, address string) (bound string, ok bool) {
	isThere := func(e config.Endpoint) bool { return e.Name == listener && e.HostPort() == address }
	if !slices.ContainsFunc(p.listeners.Advertised(protocol.OnBroker), isThere) {
		return "", false
	}
	for other := range p.view.Image().UnfencedBrokers() {
		e, has := other.Endpoint(listener)
		if has && other.ID != p.view.NodeID && isThere(config.Endpoint{Name: listener, Host: e.Host, Port: int(e.Port)}) {
			return "", false
		}
	}
	for _, l := range p.listeners.bound {
		if l.Name == listener && l.kind == protocol.OnBroker {
			return l.net.Addr().String(), true // package net takes a wildcard for this machine
		}
	}
	return "", false
}

// clientDialer is [Peers.dialTo] for a franz-go client, which authenticates by itself.
func (p *Peers) clientDialer(listener string, dial transport.DialFunc) transport.DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		bound, isOwn := p.ownAddress(listener, address)
		if isOwn {
			return p.connect(ctx, listener, dial, network, address, bound)
		}
		conn, err := p.connect(ctx, listener, dial, network, address, address)
		if err != nil {
			return nil, err
		}
		return handshake.InCluster(conn, address, p.view.ClusterID), nil
	}
}

func (p *Peers) checkBroker(ctx context.Context, c *transport.Client, address string) error {
	return handshake.CheckBrokerCluster(ctx, c.Call, address, p.view.ClusterID)
}

func (p *Peers) checkController(ctx context.Context, c *transport.Client, address string) error {
	return handshake.CheckControllerCluster(ctx, c.Call, address, p.view.ClusterID)
}
