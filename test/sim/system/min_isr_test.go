//go:build slow

package system

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// lowerDefault sets the cluster's min.insync.replicas to 1. The same request gives a topic the old
// value as its own, so nothing changes for it. The plan must have no damage: the budget goes by the
// old value.
func lowerDefault(r *run, s step) {
	const key = "min.insync.replicas"
	withTopic(r, s, func(c *client, t *topic) {
		req := alterConfigs(kmsg.ConfigResourceTypeTopic, t.name, map[string]string{key: fmt.Sprint(r.minISR)}).(*kmsg.IncrementalAlterConfigsRequest)
		req.Resources = append(req.Resources, kmsg.IncrementalAlterConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeBroker,
			Configs:      []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: new("1")}},
		})
		c.admin(req)
	})
}
