package health

import (
	"fmt"

	"ottla/internal/observe/rebalance"
)

// KeepsRebalancing returns the text of the problem [GroupRebalancing]. DescribeHealth carries no
// kind, so clients recognise the problem by it.
func KeepsRebalancing(group string) string { return fmt.Sprintf("Group %s keeps rebalancing", group) }

// explainChurn words the problem of a group that keeps rebalancing.
func explainChurn(c *rebalance.Churn, p *Problem) {
	p.Since = c.Since
	p.What = KeepsRebalancing(p.Group)
	p.Means = fmt.Sprintf("One consumer has caused %d rebalances. The last time, %s. %s", c.Times, c.Last, c.Last.Remedy(c.Type))
}
