package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"ottla/internal/observe/usage"
	"ottla/internal/protocol"
)

// A Usage says who loads a cluster. Rates are sums over the brokers, each of its last 30 to 60
// seconds, or else means of a longer period.
type Usage struct {
	Users     []ClientRates `json:"users" doc:"the heaviest first; (other) has the load that no broker has attributed"`
	Clients   []ClientRates `json:"clients" doc:"the heaviest first; (other) has the rest of a user's load"`
	Prefixes  []PrefixBytes `json:"prefixes" doc:"the largest first"`
	Consumers RackRates     `json:"consumers"`
	Followers RackRates     `json:"followers"`
	Missing   []int32       `json:"missing_brokers" doc:"brokers whose load is not included: they do not respond, or do not count it"`
	OnlyUser  string        `json:"only_user,omitempty" doc:"the user, if it may not describe the cluster, and so sees only its own load"`
	Seconds   float64       `json:"seconds,omitempty" doc:"of the period, if one was asked for, as far as it was recorded; a rate times this is its total"`
	Legacy    []LegacyUse   `json:"legacy,omitempty" doc:"clients that Apache Kafka 4 would refuse, seen in the last eight days since the brokers' start; not with a period"`
	// Traffic has the mean rates of topics during the period, for [Usage.WithPrefixes].
	Traffic []Topic `json:"-"`
}

// OfUser returns what a user may see of u without Describe on the cluster. It has no racks.
func (u Usage) OfUser(user string) Usage {
	own := func(rows []ClientRates) []ClientRates {
		return filled(slices.DeleteFunc(slices.Clone(rows), func(r ClientRates) bool { return r.User != user }))
	}
	legacy := slices.DeleteFunc(slices.Clone(u.Legacy), func(l LegacyUse) bool { return l.User != user })
	return Usage{Users: own(u.Users), Clients: own(u.Clients), Legacy: legacy, Missing: u.Missing, OnlyUser: user, Seconds: u.Seconds, Traffic: u.Traffic}
}

// WithPrefixes returns u with the sums of topics by prefix; see [SumByPrefix]. The rates of a
// period include topics that were deleted since, if their names pass a test.
func (u Usage) WithPrefixes(topics []Topic, given []string, passes func(topic string) bool) Usage {
	if u.Seconds > 0 {
		topics = slices.Clone(topics)
		for i := range topics {
			topics[i].In, topics[i].Out = 0, 0
		}
		for _, t := range u.Traffic {
			if passes(t.Name) {
				topics = append(topics, t)
			}
		}
	}
	u.Prefixes = SumByPrefix(topics, given)
	return u
}

// ClientRates are the load of a user, or of one of its client ids.
type ClientRates struct {
	User      string  `json:"user"`
	ClientID  string  `json:"client_id" doc:"empty for a user's sum"`
	Produced  float64 `json:"produced" doc:"bytes per second"`
	Fetched   float64 `json:"fetched" doc:"bytes per second"`
	OtherRack float64 `json:"fetched_other_rack" doc:"the part of fetched that went to another rack"`
	Requests  float64 `json:"requests" doc:"per second"`
	Throttled float64 `json:"throttled" doc:"seconds of throttle time per second, summed over connections"`
}

// Weight returns the figure by which clients are ranked, in bytes per second.
func (r ClientRates) Weight() float64 { return r.Produced + r.Fetched + usage.RequestBytes*r.Requests }

// A LegacyUse says that a client has used a part of the protocol that Apache Kafka 4 lacks.
type LegacyUse struct {
	User     string    `json:"user"`
	ClientID string    `json:"client_id"`
	Uses     string    `json:"uses" doc:"an API with its version, or the SCRAM of old librdkafka"`
	Requests int64     `json:"requests"`
	Last     time.Time `json:"last"`
}

// sumLegacy joins the uses that brokers report, and sorts them by client.
func sumLegacy(reported []protocol.LegacyUse) []LegacyUse {
	sums := map[[3]string]LegacyUse{}
	for _, r := range reported {
		key := [3]string{r.User, r.ClientID, r.Uses}
		last := time.UnixMilli(max(r.LastMs, sums[key].Last.UnixMilli())).UTC()
		sums[key] = LegacyUse{r.User, r.ClientID, r.Uses, sums[key].Requests + r.Requests, last}
	}
	return slices.SortedFunc(maps.Values(sums), func(a, b LegacyUse) int {
		return cmp.Or(cmp.Compare(a.User, b.User), cmp.Compare(a.ClientID, b.ClientID), cmp.Compare(a.Uses, b.Uses))
	})
}

// RackRates are fetched bytes, by the reader's rack compared with the broker's.
type RackRates struct {
	Same    float64 `json:"same_rack" doc:"bytes per second"`
	Other   float64 `json:"other_rack" doc:"bytes per second"`
	Unknown float64 `json:"unknown_rack" doc:"bytes per second; client.rack or broker.rack is not set"`
}

func (r *RackRates) add(e protocol.UsageEntry, seconds float64) {
	r.Same += float64(e.SameRack) / seconds
	r.Other += float64(e.OtherRack) / seconds
	r.Unknown += float64(e.Fetched-e.SameRack-e.OtherRack) / seconds
}

// Usage asks all brokers, and fails if none reports. It leaves Prefixes to [Usage.WithPrefixes].
func (c *Cluster) Usage(ctx context.Context) (Usage, error) {
	replies, err := askBrokers(ctx, c, c.wait, func(r *protocol.DescribeUsageResponse) int16 { return r.ErrorCode })
	if err != nil {
		return Usage{}, Failed("describe the usage", err, "", "")
	}
	u := sumUsage(replies)
	if len(replies) > 0 && len(u.Missing) == len(replies) {
		return Usage{}, Failed(fmt.Sprintf("describe the usage of broker %d", replies[0].NodeID), replies[0].err, "", "")
	}
	return u, nil
}

func sumUsage(replies []reply[*protocol.DescribeUsageResponse]) Usage {
	u, users, clients := Usage{Missing: []int32{}}, rateSums{}, rateSums{}
	var legacy []protocol.LegacyUse
	for _, r := range replies {
		if r.err != nil {
			u.Missing = append(u.Missing, r.NodeID)
			continue
		}
		u.OnlyUser = cmp.Or(u.OnlyUser, r.resp.OnlyUser)
		legacy = append(legacy, r.resp.Legacy...)
		seconds := float64(max(r.resp.WindowMs, 1)) / 1000
		u.Consumers.add(r.resp.All, seconds)
		u.Followers.add(r.resp.Followers, seconds)
		byUser := map[string][]protocol.UsageEntry{}
		for _, e := range r.resp.Clients {
			clients.add(e, seconds)
			byUser[e.User] = append(byUser[e.User], e)
		}
		for _, e := range r.resp.Users {
			users.add(e, seconds)
			e.ClientID = usage.Other
			clients.add(remainder(e, byUser[e.User]), seconds)
		}
		rest := remainder(r.resp.All, r.resp.Users)
		rest.User = usage.Other
		users.add(rest, seconds)
	}
	u.Users, u.Clients, u.Legacy = users.sorted(), clients.sorted(), sumLegacy(legacy)
	return u
}

// remainder returns what the parts leave of a sum.
func remainder(sum protocol.UsageEntry, parts []protocol.UsageEntry) protocol.UsageEntry {
	for _, e := range parts {
		sum.Produced, sum.Fetched, sum.OtherRack = max(0, sum.Produced-e.Produced), max(0, sum.Fetched-e.Fetched), max(0, sum.OtherRack-e.OtherRack)
		sum.Requests, sum.ThrottledMs = max(0, sum.Requests-e.Requests), max(0, sum.ThrottledMs-e.ThrottledMs)
	}
	return sum
}

type rateSums map[usage.Client]ClientRates

func (s rateSums) add(e protocol.UsageEntry, seconds float64) {
	if e.Requests == 0 && e.Produced == 0 && e.Fetched == 0 {
		return
	}
	key := usage.Client{User: e.User, ID: e.ClientID}
	r := s[key]
	r.User, r.ClientID = e.User, e.ClientID
	r.Produced += float64(e.Produced) / seconds
	r.Fetched += float64(e.Fetched) / seconds
	r.OtherRack += float64(e.OtherRack) / seconds
	r.Requests += float64(e.Requests) / seconds
	r.Throttled += float64(e.ThrottledMs) / 1000 / seconds
	s[key] = r
}

func (s rateSums) sorted() []ClientRates {
	return filled(slices.SortedFunc(maps.Values(s), func(a, b ClientRates) int {
		return cmp.Or(cmp.Compare(b.Weight(), a.Weight()), cmp.Compare(a.User, b.User), cmp.Compare(a.ClientID, b.ClientID))
	}))
}

// PrefixBytes are the size of the topics whose names have a prefix.
type PrefixBytes struct {
	Prefix      string  `json:"prefix" doc:"(internal) has the cluster's own topics"`
	Topics      int     `json:"topics"`
	Partitions  int     `json:"partitions"`
	Bytes       int64   `json:"bytes" doc:"of all replicas, on the brokers that respond; 0 if unknown"`
	RemoteBytes int64   `json:"remote_bytes" doc:"in the object store"`
	Produced    float64 `json:"produced" doc:"bytes per second; 0 if unknown"`
	Fetched     float64 `json:"fetched" doc:"bytes per second; 0 if unknown"`
}

// SumByPrefix returns the sizes of topics by prefix, the largest first. A topic counts under the
// longest of the given prefixes that it has, or else under its [usage.Prefix]. One without
// partitions adds only its rates.
func SumByPrefix(topics []Topic, given []string) []PrefixBytes {
	sums := map[string]PrefixBytes{}
	for _, t := range topics {
		prefix := ""
		for _, p := range given {
			if len(p) > len(prefix) && strings.HasPrefix(t.Name, p) {
				prefix = p
			}
		}
		prefix = cmp.Or(prefix, usage.Prefix(t.Name))
		s := sums[prefix]
		sums[prefix] = PrefixBytes{prefix, s.Topics + min(t.Partitions, 1), s.Partitions + t.Partitions, s.Bytes + max(t.Bytes, 0), s.RemoteBytes + t.RemoteBytes,
			s.Produced + t.In, s.Fetched + t.Out}
	}
	return filled(slices.SortedFunc(maps.Values(sums), func(a, b PrefixBytes) int {
		return cmp.Or(cmp.Compare(b.Bytes+b.RemoteBytes, a.Bytes+a.RemoteBytes), cmp.Compare(a.Prefix, b.Prefix))
	}))
}
