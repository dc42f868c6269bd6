//go:build slow

package system

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin/declare"
	"ottla/internal/admin/mirrors"
	"ottla/internal/record"
)

// A mirror's destination has users of its own. Neither may undo what the other does.

// updateMirror has a group read further in a mirrored topic than it has at the source, and then
// runs `ottla mirror update`. That must not move the group back. The history does not have this
// group: its offsets in the two clusters are meant to differ.
func updateMirror(r *run, s step) {
	r.withMirror(func(m *mirror, c *client) {
		source, p := m.source.newClient(), r.topic(s.text("topic")).partition(0)
		defer source.close()
		o := &groupOffset{group: fmt.Sprint("ahead-", c.number), partition: p}
		commit := func(c *client, offset int64) {
			_ = c.retry("commit for "+o.group, func() error {
				_, err := callCoordinator[kmsg.Response](c, groupCoordinator, o.group, o.commitRequest(offset))
				return err
			})
		}
		commit(source, 1)
		reader := (&consumerGroup{run: r, name: o.group, topics: []string{p.topicName}}).newMember(s, 0, s.rand())
		defer reader.close()
		_ = r.retry("join "+o.group, reader.consumerHeartbeat)
		_ = r.retry("leave "+o.group, reader.leave)
		commit(c, 2)
		_ = r.retry("update the mirror", func() error {
			return r.mirrorCommand(func(admin *mirrors.Client) error {
				err := admin.Update(r.ctx, m.spec, false)
				if err == nil {
					_, err = admin.AwaitTopics(r.ctx, mirrorName)
				}
				return err
			})
		})
		if offset, err := o.fetch(c); err != nil || offset != "2" {
			r.fail("mirror-offset", "%s had read up to offset 2 of %v, and now has %s, error %v", o.group, p, offset, err)
		}
	})
}

// pruneTopics has the guest run `ottla apply --prune` with a file that declares none of the plan's
// topics. Those of a mirror have to stay, which the audit sees.
func pruneTopics(r *run, _ step) {
	files, err := declare.Load([]string{"-"}, strings.NewReader("topics: {declared: {}}\nversion: 1"))
	must(err)
	client := r.guestClient()
	defer client.Close()
	_ = r.retry("prune", func() error {
		plan, err := declare.NewPlan(r.ctx, declare.NewCluster(client, requestTimeout), files, declare.Options{Prune: true, MaxDeletions: 10})
		if err != nil {
			return err
		}
		r.logf("apply %+v", *plan)
		return plan.Apply(r.ctx)
	})
}

// raceMirror creates the plan's first topic while a new mirror is about to copy it, and "after"
// some time writes to it "for" some time. The mirror must neither take it over nor change its
// settings. The step then deletes the topic, so that the mirror gets it.
func raceMirror(r *run, s step) {
	c, name := r.newClient(), slices.Min(slices.Collect(maps.Keys(r.topics)))
	defer c.close()
	var created *kmsg.CreateTopicsResponse
	err := c.retry("create "+name, func() (err error) { // the broker may still be starting
		created, err = callAny[*kmsg.CreateTopicsResponse](c, &kmsg.CreateTopicsRequest{TimeoutMillis: timeoutMillis,
			Topics: []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: 1, ReplicationFactor: 1}}})
		return err
	})
	if err != nil {
		r.fail("stuck", "the script creates topic %s too late: %v", name, err)
		return
	}
	own := &partition{partitionID: partitionID{name, created.Topics[0].TopicID, 0}}
	r.sleep(s.duration("after"))
	r.during(s, 20*time.Millisecond, func() bool {
		b := record.NewBuilder(nil, record.BatchOptions{})
		b.Append(record.Record{Timestamp: time.Now().UnixMilli()})
		if _, err = c.sendOnce(&batch{partition: own, bytes: b.Bytes()}, nil, -1); errors.Is(err, kerr.PolicyViolation) {
			r.fail("mirror-takeover", "%v has records of its own, and is read-only: %v", own, err)
		}
		return true
	})
	if policy, readErr := c.describeConfig(name, "cleanup.policy"); err != nil || policy != "delete" {
		r.fail("mirror-takeover", "the last write to %v has the error %v, and its cleanup.policy is %q, error %v", own, err, policy, readErr)
	}
	c.admin(&kmsg.DeleteTopicsRequest{TimeoutMillis: timeoutMillis, Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: own.topicID}}})
}

// commitBesideMirror has one group that only the destination knows commit in all partitions of a
// mirrored topic at once, "for" some time. The mirror must undo none of that.
func commitBesideMirror(r *run, s step) {
	var clients sync.WaitGroup
	defer clients.Wait()
	for _, p := range r.topic(s.text("topic")).partitions {
		clients.Go(func() {
			c, o := r.newClient(), &groupOffset{group: "own", partition: p}
			defer c.close()
			pause := time.Duration(1+p.index) * 17 * time.Millisecond // or one sync keeps them in step
			r.during(s, pause, func() bool {
				offset := r.history.nextOffset()
				if _, err := callCoordinator[kmsg.Response](c, groupCoordinator, o.group, o.commitRequest(offset)); err != nil {
					return r.sleep(100 * time.Millisecond)
				}
				if got, err := o.fetch(c); err == nil && got != fmt.Sprint(offset) {
					r.fail("mirror-offset", "a client has committed offset %d in %v, and fetches %s", offset, p, got)
				}
				return true
			})
		})
	}
}
