package localcluster

import (
	"testing"

	"ottla/internal/config"
)

func TestConfigure(t *testing.T) {
	c := &Cluster{Dir: t.TempDir()}
	if err := c.Prepare(2, nil); err != nil {
		t.Fatal(err)
	}
	if err := c.Configure(Settings{Set: []string{"num.partitions=6"}, Registry: true}); err != nil {
		t.Fatal(err)
	}
	if a, b := c.Nodes[0].Registry, c.Nodes[1].Registry; a == "" || b == "" || a == b {
		t.Errorf("the registries are at %q and %q", a, b)
	}
	for _, bad := range []string{"node.id=7", "log.retention.hours=many", "num.partitons=2", "no-value"} {
		if err := c.Configure(Settings{Set: []string{"num.partitions=9", bad}}); err == nil {
			t.Errorf("%s is accepted", bad)
		}
	}
	for _, n := range c.Nodes {
		settings, err := config.Parse(config.Sources{File: n.path("server.properties")})
		if err != nil || settings.Int("num.partitions") != 6 || settings.NodeID() != n.ID {
			t.Errorf("node %d has other settings: %v", n.ID, err)
		}
	}
}
