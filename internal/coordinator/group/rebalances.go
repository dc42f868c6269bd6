package group

import (
	"cmp"
	"time"

	"ottla/internal/observe/rebalance"
)

// The machine reports each rebalance when it ends, as the task *rebalance.Rebalance. Requests and
// timers note the causes, and replay notes none. So a machine that loads the log repeats no report,
// and a rebalance that is under way when the coordinator moves is reported by neither.

// rebalances are those that are under way. They are soft state.
type rebalances struct {
	open    map[string]*rebalance.Rebalance // by group
	changed []string                        // those of the groups that the running step has changed
}

// unfinishedAfter is how long a rebalance gathers more causes than it can name. Then it is reported
// as unfinished, since a group whose members come and go all the time may never become stable.
const unfinishedAfter = time.Minute

// noteCause notes why the group rebalances. A rebalance begins with it, unless one is under way.
func (b *base) noteCause(kind rebalance.Kind, member rebalance.Member, reason *string) {
	m := b.m
	r := m.rebalances.open[b.id]
	if r != nil && len(r.Causes) == rebalance.MaxCauses && m.now.Sub(r.Began) >= unfinishedAfter {
		r.Unfinished = true
		m.reportRebalance(r, m.active[b.id])
		r = nil
	}
	if r == nil {
		r = &rebalance.Rebalance{Group: b.id, Began: m.now}
		m.rebalances.open[b.id] = r
	}
	r.Add(rebalance.NewCause(kind, member, *cmp.Or(reason, new(string))))
	m.rebalances.noteChange(b.id)
}

// noteOwnCause is noteCause for a rebalance that the coordinator's rules call for.
func (b *base) noteOwnCause(reason string) {
	b.noteCause(rebalance.Coordinator, rebalance.Member{}, &reason)
}

// noteTopicsChanged is noteCause for a change of the topics to which the group subscribes.
func (b *base) noteTopicsChanged() { b.noteCause(rebalance.TopicsChanged, rebalance.Member{}, nil) }

// noteChange notes that the running step may have ended a group's rebalance.
func (r *rebalances) noteChange(id string) {
	if n := len(r.changed); r.open[id] != nil && (n == 0 || r.changed[n-1] != id) {
		r.changed = append(r.changed, id)
	}
}

// reportRebalances reports the rebalances that the running step has ended. Each ends with a record.
func (m *Machine) reportRebalances() {
	for _, id := range m.rebalances.changed {
		switch r, g := m.rebalances.open[id], m.active[id]; {
		case r == nil:
		case g == nil:
			delete(m.rebalances.open, id)
		case !g.isRebalancing():
			m.reportRebalance(r, g)
		}
	}
	m.rebalances.changed = nil
}

func (m *Machine) reportRebalance(r *rebalance.Rebalance, g group) {
	s := g.status()
	r.Type, r.Ended, r.Epoch, r.Members = s.Type, m.now, s.Rebalances, s.Members
	m.out.Tasks = append(m.out.Tasks, r)
	delete(m.rebalances.open, r.Group)
}

// timeoutKind returns the cause for a member that has let a timer run out. Apart from its session,
// a group waits for a member only as long as its rebalance timeout, which is its poll interval.
func timeoutKind(t timer) rebalance.Kind {
	if t.kind == sessionTimer {
		return rebalance.SessionTimeout
	}
	return rebalance.PollTimeout
}

// joinOrChange returns the cause for a member that is new or has another subscription.
func joinOrChange(isNew bool) rebalance.Kind {
	if isNew {
		return rebalance.Joined
	}
	return rebalance.Subscription
}

func (g *classicGroup) asCause(mem *classicMember) rebalance.Member {
	return rebalance.Member{ID: mem.id, InstanceID: *cmp.Or(mem.instanceID, new(string)), ClientID: mem.clientID, Host: mem.clientHost,
		PollInterval: ms(mem.rebalanceTimeoutMs), SessionTimeout: ms(mem.sessionTimeoutMs), Connection: g.m.caller}
}

func (g *consumerGroup) asCause(mem *consumerMember) rebalance.Member {
	return rebalance.Member{ID: mem.id, InstanceID: *cmp.Or(mem.instanceID, new(string)), ClientID: mem.clientID, Host: mem.clientHost,
		PollInterval: ms(mem.rebalanceTimeoutMs), SessionTimeout: g.sessionTimeoutOf(mem), Connection: g.m.caller}
}

func (g *shareGroup) asCause(id string) rebalance.Member {
	described := rebalance.Member{ID: id, SessionTimeout: g.timing().sessionTimeout, Connection: g.m.caller}
	if mem := g.members[id]; mem != nil {
		described.ClientID, described.Host = mem.ClientID, mem.ClientHost
	}
	return described
}

func (g *streamsGroup) asCause(mem *streamsMember) rebalance.Member {
	return rebalance.Member{ID: mem.id, InstanceID: *cmp.Or(mem.InstanceID, new(string)), ClientID: mem.ClientID, Host: mem.ClientHost,
		PollInterval: ms(mem.RebalanceTimeoutMs), SessionTimeout: g.timing().sessionTimeout, Connection: g.m.caller}
}

func (g *classicGroup) isRebalancing() bool {
	return g.state == statePreparingRebalance || g.state == stateCompletingRebalance
}

func (g *consumerGroup) isRebalancing() bool { return isConverging(g.state()) }

func (g *streamsGroup) isRebalancing() bool { return isConverging(g.state()) }

func isConverging(state string) bool { return state == "Assigning" || state == "Reconciling" }

// isRebalancing implements group. Kafka calls a share group stable as long as it has members. New
// partitions are initialised first, and assigned in a later epoch.
func (g *shareGroup) isRebalancing() bool {
	if g.hasMembers() && g.changing != nil {
		return true
	}
	for _, mem := range g.members {
		if mem.epoch != g.epoch {
			return true
		}
	}
	return g.hasMembers() && g.hasUnassigned()
}
