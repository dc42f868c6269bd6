package cli

import (
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
)

// ask returns the cluster that a client belongs to, to be asked within --timeout.
func (a *app) ask(client *kgo.Client) *admin.Cluster { return admin.New(client, a.timeout) }

// noteAge tells people if what a cluster has answered may be out of date.
func (a *app) noteAge(c *admin.Cluster) {
	if c.Unheard() > 0 {
		a.note("no active controller has responded for %s: metadata that does not come from a partition's leader may be that old", c.Unheard().Round(time.Second))
	}
}
