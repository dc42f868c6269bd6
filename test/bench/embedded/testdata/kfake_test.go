package app

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
)

func start(t testing.TB, nodes int) []string {
	c, err := kfake.NewCluster(kfake.NumBrokers(nodes), kfake.SeedTopics(1, "t"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c.ListenAddrs()
}
