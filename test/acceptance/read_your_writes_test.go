//go:build slow

package acceptance

import (
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla"
)

// A client of a single node sees each change in its next request.
func TestReadYourWrites(t *testing.T) {
	t.Parallel()
	b, err := ottla.Start(t.Context(), ottla.Config{})
	must(t, err)
	defer b.Close()
	admin := kadm.NewClient(clientOf(t, b.Addr()))
	const key = "max.connections"
	for i := range 200 {
		want := strconv.Itoa(1000 + i)
		_, err := admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: key, Value: &want}})
		must(t, err)
		described, err := admin.DescribeBrokerConfigs(t.Context())
		must(t, err)
		got := ""
		for _, c := range described[0].Configs {
			if c.Key == key {
				got = c.MaybeValue()
			}
		}
		if got != want {
			t.Fatalf("%s is %q right after it was set to %s", key, got, want)
		}
	}
}
