package pages

import (
	"fmt"
	"strings"
	"testing"

	"ottla/internal/admin"
)

// TestAboutUsage: the answer says by what a user is the heaviest, and who is throttled.
func TestAboutUsage(t *testing.T) {
	text := aboutUsage(admin.Usage{Users: []admin.ClientRates{{User: "poller", Produced: 10, Requests: 900}, {User: "shop", Produced: 2048, Throttled: 0.5}}}).Text
	for _, want := range []string{"by bytes and requests together, is poller:", "User shop writes the most, 2.00 KiB/s.", "Throttled: shop."} {
		if !strings.Contains(text, want) {
			t.Errorf("%q lacks %q", text, want)
		}
	}
}

func TestAboutTopicsNamesUsersFirst(t *testing.T) {
	text := aboutTopics([]admin.Topic{{Name: "__consumer_offsets", Internal: true, Offline: 1}, {Name: "orders", Offline: 1}}).Text
	if !strings.Contains(text, "orders and __consumer_offsets") {
		t.Error(text)
	}
}

// TestDefaultQuotas: a user's row has the defaults that no quota of its own replaces.
func TestDefaultQuotas(t *testing.T) {
	quotas := []admin.Quota{
		{ClientID: "*", Key: "read", Value: 1}, {ClientID: "*", Key: "write", Value: 2}, {ClientID: "etl", Key: "write", Value: 3}, {User: "*", Key: "write", Value: 4},
		{User: "own", Key: "write", Value: 5}, {User: "partly", ClientID: "etl", Key: "write", Value: 6},
	}
	var got []string
	for _, g := range grantees([]admin.User{{Name: "plain"}}, nil, quotas, "") {
		var values []float64
		for _, q := range g.DefaultQuotas {
			values = append(values, q.Value)
		}
		got = append(got, fmt.Sprint(g.Principal, values))
	}
	if want := "User:*[1] User:own[1] User:partly[4 1] User:plain[4 1]"; strings.Join(got, " ") != want {
		t.Errorf("%q, want %s", got, want)
	}
}
