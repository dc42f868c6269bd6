//go:build slow

package system

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// runawayLimit leaves enough bytes for all other clients of a plan.
	runawayLimit = 2 << 20
	// runawayIDBytes is the length of an id. Few such ids reach the limit.
	runawayIDBytes = 8 << 10
)

// drawRunaway gives some plans a runaway. It needs logins, for which the clients of a registry and
// the ACLs of a plan are not made.
func (d *draw) drawRunaway() {
	if d.registry || slices.Contains(d.cluster, authorizer) || d.hasAny("mirror") || !d.chance(10) {
		return
	}
	d.cluster = append(d.cluster, "logins=true")
	d.addStep(d.between(0, d.length/2), "runaway", fmt.Sprintf("%s of=%s for=%v", drawTopic(d), pick(d, "groups", "transactions"), d.length/2))
}

// runAway lowers the memory limit "of" groups or transactions. The guest then makes a new id for
// each request until it is refused, and keeps trying "for" some time. Meanwhile, and through all
// faults, its first id keeps working, and another principal gets a new one.
func runAway(r *run, s step) {
	c, guest, other := r.newClient(), r.guestClient(), r.commandClient(r.net.dialer(clientHost))
	defer c.close()
	defer guest.Close()
	defer other.Close()
	limit := map[string]string{"ottla.memory." + s.text("of") + ".bytes": fmt.Sprint(runawayLimit)}
	if c.admin(alterConfigs(kmsg.ConfigResourceTypeBroker, "", limit)).err != nil {
		return
	}
	p := r.topic(s.text("topic")).partition(0)
	use := func(cl *kgo.Client, n int) error {
		return r.useID(cl, s.text("of"), fmt.Sprintf("runaway-%d-%0*d", c.number, runawayIDBytes, n), p)
	}
	// A broker may not know the limit yet while there is a fault.
	var err error
	accepted, calm := 0, 0
	for err = use(guest, 0); err == nil && r.sleep(10*time.Millisecond); err = use(guest, accepted) {
		if accepted++; r.calmFor() > 0 {
			calm++
		}
		if calm*runawayIDBytes > 2*r.brokers*runawayLimit {
			r.fail("limit", "the guest has got %d new ids, and is not refused", accepted)
			return
		}
	}
	if r.logf("after %d ids: %v", accepted, err); !errors.Is(err, kerr.PolicyViolation) || accepted == 0 {
		return
	}
	refused := accepted
	r.during(s, time.Second, func() bool {
		refused++
		_ = use(guest, refused) // its coordinator may still have room
		lost := func() bool { return r.history.isBeyondBudget() || r.history.isDeleted(p) }
		if err := use(guest, 0); errors.Is(err, kerr.PolicyViolation) && !lost() {
			r.fail("limit", "an existing id is refused")
		}
		return true
	})
	if err := use(other, accepted); errors.Is(err, kerr.PolicyViolation) {
		r.fail("limit", "the guest has locked another principal out")
	}
}

// useID commits an offset of a partition for a group, or initializes a transactional id.
func (r *run) useID(cl *kgo.Client, kind, id string, p *partition) error {
	return r.retry("use an id", func() error {
		var req kmsg.Request = &kmsg.InitProducerIDRequest{TransactionalID: &id, TransactionTimeoutMillis: 1000, ProducerID: -1, ProducerEpoch: -1}
		if kind == "groups" {
			req = &kmsg.OffsetCommitRequest{Group: id, Generation: -1, RetentionTimeMillis: -1, Topics: []kmsg.OffsetCommitRequestTopic{{
				Topic: p.topicName, TopicID: p.topicID, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: p.index, LeaderEpoch: -1}},
			}}}
		}
		if r.history.isDeleted(p) {
			return finalError{errTopicDeleted}
		}
		ctx, cancel := context.WithTimeout(r.ctx, requestTimeout)
		defer cancel()
		resp, err := cl.Request(ctx, req)
		if err != nil {
			return err
		}
		return finalIfRefused(firstError(reflect.ValueOf(resp).Elem()))
	})
}
