//go:build slow

package system

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/admin/backup"
)

func drawBackup(d *draw) string {
	return fmt.Sprintf("for=%v every=%s", d.span(), pick(d, "500ms", "2s"))
}

// takeBackups runs `ottla backup` again and again, and once more at rest. It may fail during a
// fault. If it succeeds, it has each register's value, and that is no older than what the most
// outdated broker knew when it began.
func takeBackups(r *run, s step) {
	c := r.newClient()
	defer c.close()
	var known time.Time // all brokers have the changes that were acknowledged before
	learn := func() error {
		began := time.Now()
		err := c.reachAllBrokers()
		if err == nil {
			r.history.update(func() { known = began })
		}
		return err
	}
	var learning sync.WaitGroup // apart, because a fault holds it up when a backup is most at risk
	defer learning.Wait()
	learning.Go(func() {
		r.during(s, time.Second, func() bool {
			_ = learn() // known stays as it is
			return true
		})
	})
	r.during(s, s.duration("every"), func() bool {
		since := get(r.history, func() time.Time { return known })
		if b, err := r.takeBackup(); err == nil {
			r.leaveForRest(func() { r.checkBackup(b, since, false) })
		}
		return true
	})
	r.leaveForRest(func() {
		defer c.close()
		_ = r.retry("take a backup", func() error {
			if err := learn(); err != nil {
				return err
			}
			b, err := r.takeBackup()
			if err == nil {
				r.checkBackup(b, known, true)
			}
			return err
		})
	})
}

func (r *run) takeBackup() (*backup.Backup, error) {
	client := r.commandClient(r.net.dialer(clientHost))
	defer client.Close()
	b, err := backup.NewReader(client, requestTimeout).Take(r.ctx, nil)
	r.logf("backup: error %v", err)
	return b, err
}

// reachAllBrokers changes the metadata, and returns nil if all running brokers have that change
// soon. They then have all earlier ones too. A broker that is down catches up before it serves.
func (c *client) reachAllBrokers() error {
	name, rate := fmt.Sprint("marker-", c.number), float64(1+c.history.nextOffset())
	_, err := callAny[kmsg.Response](c, &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "client-id", Name: &name}},
		Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: rate}},
	}}})
	if err != nil {
		return err
	}
	c.sleep(50*time.Millisecond + 2*c.rtt)
	for _, m := range c.machines[:c.brokers] {
		if m.currentProcess() == nil {
			continue
		}
		resp, err := call[*kmsg.DescribeClientQuotasResponse](c, m.id, &kmsg.DescribeClientQuotasRequest{
			Components: []kmsg.DescribeClientQuotasRequestComponent{{EntityType: "client-id", Match: &name}}})
		if err != nil || len(resp.Entries) == 0 || resp.Entries[0].Values[0].Value != rate {
			return errors.Join(err, fmt.Errorf("node %d lacks the change", m.id))
		}
	}
	return nil
}

// checkBackup fails the run unless a backup has, for each register, a value that may have been in
// force since a time. All assignments have ended.
func (r *run) checkBackup(b *backup.Backup, since time.Time, atRest bool) {
	if r.history.isBeyondBudget() {
		return
	}
	for _, register := range r.history.registers {
		if register.saved == nil || since.Before(register.created) {
			continue
		}
		value, ok := register.saved(b)
		isRecent := func(a *assignment) bool {
			return a.value == value && (!a.lastInForce(time.Now()).Before(since) || register.awaitsMarkers && !atRest)
		}
		if ok && !slices.ContainsFunc(register.values, isRecent) {
			r.fail("backup", "in the backup of %.3f %s is %q, which it has not been since %.3f",
				b.Time.Sub(r.began).Seconds(), register.name, value, since.Sub(r.began).Seconds())
		}
	}
}

// A savedFunc returns the value of a register in a backup. ok is false if any value will do.
type savedFunc func(*backup.Backup) (value string, ok bool)

// wasRecreated reports whether a topic was ever deleted. A backup may then have either, or none.
func (t *topic) wasRecreated() bool {
	return slices.ContainsFunc(t.history.partitions, func(p *partition) bool { return p.topic == t && p.deleted })
}

func savedSetting(t *topic, key string) savedFunc {
	if strings.HasPrefix(key, "internal.") { // brokers do not list it
		return nil
	}
	return func(b *backup.Backup) (string, bool) {
		if i := slices.IndexFunc(b.Topics, func(saved backup.Topic) bool { return saved.Name == t.name }); i >= 0 {
			return cmp.Or(strings.TrimSpace(b.Topics[i].Configs[key]), topicDefaults[key]), !t.wasRecreated()
		}
		return "missing with its topic", !t.wasRecreated()
	}
}

func (o *groupOffset) savedIn(b *backup.Backup) (string, bool) {
	value := noOffset
	for _, g := range b.Groups {
		for _, saved := range g.Offsets {
			if g.Name == o.group && saved.Topic == o.partition.topicName && saved.Partition == o.partition.index {
				value = fmt.Sprint(saved.Offset)
			}
		}
	}
	return value, !o.partition.topic.wasRecreated()
}

func savedQuota(clientID string) savedFunc {
	return func(b *backup.Backup) (string, bool) {
		if i := slices.IndexFunc(b.Quotas, func(q backup.Quota) bool { return *cmp.Or(q.Entity["client-id"], new("")) == clientID }); i >= 0 {
			return fmt.Sprint(b.Quotas[i].Value), true
		}
		return "", true
	}
}

func savedIterations(user string) savedFunc {
	return func(b *backup.Backup) (string, bool) {
		if credentials := backup.ByUser(b.Users)[user]; len(credentials) > 0 {
			return fmt.Sprint(credentials[0].Iterations), true
		}
		return "", true
	}
}

func savedACLCount(principal string) savedFunc {
	return func(b *backup.Backup) (string, bool) {
		return fmt.Sprint(len(slices.DeleteFunc(slices.Clone(b.ACLs), func(l admin.ACL) bool { return l.Principal != principal }))), true
	}
}
