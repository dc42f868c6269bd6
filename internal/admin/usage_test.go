package admin

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/protocol"
)

func TestSumUsage(t *testing.T) {
	over := func(ms int64) *protocol.DescribeUsageResponse {
		return &protocol.DescribeUsageResponse{WindowMs: ms,
			All: protocol.UsageEntry{Requests: 660, Fetched: 6000, OtherRack: 600}, Followers: protocol.UsageEntry{Fetched: 60, SameRack: 60},
			Users:   []protocol.UsageEntry{{User: "u", Requests: 600, Fetched: 6000, OtherRack: 600}},
			Clients: []protocol.UsageEntry{{User: "u", ClientID: "c", Requests: 60, Fetched: 6000, OtherRack: 600}}}
	}
	got := sumUsage([]reply[*protocol.DescribeUsageResponse]{{resp: over(30_000)}, {resp: over(60_000)}, {BrokerDetail: kadm.BrokerDetail{NodeID: 3}, err: errLacksAPI}})
	want := Usage{
		Users:     []ClientRates{{User: "u", Requests: 30, Fetched: 300, OtherRack: 30}, {User: "(other)", Requests: 3}},
		Clients:   []ClientRates{{User: "u", ClientID: "(other)", Requests: 27}, {User: "u", ClientID: "c", Requests: 3, Fetched: 300, OtherRack: 30}},
		Consumers: RackRates{Other: 30, Unknown: 270}, Followers: RackRates{Same: 3}, Missing: []int32{3},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestSumByPrefix(t *testing.T) {
	got := SumByPrefix([]Topic{
		{Name: "shop.a", Partitions: 1, Bytes: 10, In: 5}, {Name: "shop.deleted", Out: 7}, {Name: "shop.b", Partitions: 2, Bytes: -1}, {Name: "shop.eu.a", Partitions: 4, Bytes: 1, RemoteBytes: 20},
	}, []string{"shop.eu.", "shop.e"})
	if diff := cmp.Diff([]PrefixBytes{{"shop.eu.", 1, 4, 1, 20, 0, 0}, {"shop.", 2, 3, 10, 0, 5, 7}}, got); diff != "" {
		t.Error(diff)
	}
}
