package network

import (
	"cmp"
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"ottla/internal/config"
	"ottla/internal/transport"
)

// connectionLimits returns the limits of a configuration. lookUp returns the addresses of a host
// name in max.connections.per.ip.overrides.
//
// In Kafka a limit of 0 admits no connection, and a rate of 0 delays each by a second. Source:
// ConnectionQuotas.
func connectionLimits(c *config.Config, lookUp func(host string) []netip.Addr) transport.Limits {
	limits := transport.Limits{
		MaxConnections: cmp.Or(c.Int("max.connections"), transport.NoConnections), MaxConnectionsPerIP: cmp.Or(c.Int("max.connections.per.ip"), transport.NoConnections),
		PerIPOverrides: map[string]int{}, CreationRate: max(c.Int("max.connection.creation.rate"), 1),
		Listeners: map[string]transport.ListenerLimits{},
	}
	overrides := c.ConnectionsPerIPOverrides()
	for _, host := range slices.Sorted(maps.Keys(overrides)) {
		address, err := netip.ParseAddr(strings.Trim(host, "[]"))
		addresses := []netip.Addr{address}
		if err != nil {
			addresses = lookUp(host)
		}
		for _, a := range addresses {
			limits.PerIPOverrides[a.Unmap().String()] = overrides[host]
		}
	}
	for _, l := range c.Listeners() {
		var own transport.ListenerLimits
		if n, set := c.ListenerInt(l.Name, "max.connections"); set {
			own.MaxConnections = cmp.Or(n, transport.NoConnections)
		}
		if n, set := c.ListenerInt(l.Name, "max.connection.creation.rate"); set {
			own.CreationRate = max(n, 1)
		}
		limits.Listeners[l.Name] = own
	}
	return limits
}

// lookUpTimeout bounds the lookup of one host name. The metadata is not applied meanwhile.
const lookUpTimeout = time.Second

// lookUpOverride returns the addresses of a host in max.connections.per.ip.overrides. It logs a
// failure, and then returns none.
func (s *Listeners) lookUpOverride(host string) []netip.Addr {
	ctx, cancel := context.WithTimeout(context.Background(), lookUpTimeout)
	defer cancel()
	addresses, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		s.logger.Warn("a host in max.connections.per.ip.overrides has no address, so max.connections.per.ip applies to it", "host", host, "error", err)
	}
	return addresses
}
