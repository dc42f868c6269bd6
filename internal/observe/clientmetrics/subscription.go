package clientmetrics

import (
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/uuid"
	"ottla/internal/config"
)

// A Client is the sender of a request.
type Client struct {
	User                          string // the name of its principal
	ID                            string // client.id
	SoftwareName, SoftwareVersion string // KIP-511
	Address, Port                 string
}

// A subscription is what all subscriptions of the cluster together ask of one client.
type subscription struct {
	id       int32    // changes with the others, and is the same on each broker
	prefixes []string // of the names of metrics, in order
	interval time.Duration
}

// longestInterval is how soon each client hears of a new subscription.
const longestInterval = 5 * time.Minute

// subscriptionOf unites the subscriptions that match a client.
func subscriptionOf(c Client, instanceID uuid.UUID, all []config.ClientMetrics) subscription {
	properties := map[string]string{
		"client_id": c.ID, "client_instance_id": instanceID.String(),
		"client_software_name": c.SoftwareName, "client_software_version": c.SoftwareVersion,
		"client_source_address": c.Address, "client_source_port": c.Port,
	}
	s := subscription{interval: longestInterval}
	for _, one := range all {
		if one.Matches(properties) {
			s.prefixes, s.interval = append(s.prefixes, one.Metrics...), min(s.interval, one.Interval)
		}
	}
	slices.Sort(s.prefixes)
	if s.prefixes = slices.Compact(s.prefixes); slices.Contains(s.prefixes, "*") {
		s.prefixes = []string{""} // Apache passes the * on, which franz-go takes for a prefix
	}
	s.id = int32(crc32.ChecksumIEEE(fmt.Appendf(nil, "%s %q %d", instanceID, s.prefixes, s.interval)))
	return s
}

func (s subscription) includes(metric string) bool {
	return slices.ContainsFunc(s.prefixes, func(prefix string) bool { return strings.HasPrefix(metric, prefix) })
}
