package mirrors

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/humanize"
	"ottla/internal/base/sleep"
	"ottla/internal/protocol"
)

// A Progress says what a switch is waiting for.
type Progress struct {
	Waiting string // such as "records to be copied"
	Left    int64
}

// stallLimit is how long a switch waits without progress. A blocked partition has told its cause by
// then.
const stallLimit = 45 * time.Second

// await calls check until nothing is left. It gives up when that has not fallen for stallLimit,
// with the cause that check has returned last. An error of check ends the wait at once. progress
// may be nil.
func await(ctx context.Context, waiting string, progress func(Progress), check func() (left int64, cause string, err error)) error {
	backoff := sleep.Backoff{Min: 10 * time.Millisecond, Max: 200 * time.Millisecond}
	least, fell := int64(-1), time.Now()
	for {
		left, cause, err := check()
		if err != nil || left == 0 {
			return err
		}
		if left > 0 && (least < 0 || left < least) {
			least, fell = left, time.Now()
		}
		if time.Since(fell) > stallLimit {
			return fmt.Errorf("waiting for %s has made no progress for %s: %s", waiting, humanize.Duration(stallLimit), strings.TrimSuffix(cause, "."))
		}
		if progress != nil && left > 0 {
			progress(Progress{waiting, left})
		}
		if err := backoff.Wait(ctx); err != nil {
			return err
		}
	}
}

// unknown is what is left while a request fails.
const unknown = -1

// stop stops a mirror, unless it has stopped, and waits until all its partitions are writable.
func (c *Client) stop(ctx context.Context, op protocol.MirrorOp, name string, progress func(Progress)) (m Mirror, err error) {
	if err := c.change(ctx, op, name); err != nil {
		return m, err
	}
	err = await(ctx, "partitions to become writable", progress, func() (left int64, cause string, err error) {
		if m, err = c.Describe(ctx, name); err != nil {
			return unknown, err.Error(), nil
		}
		if !m.State.IsStopped() {
			return unknown, "the brokers have not applied the change", nil
		}
		for _, p := range m.Partitions {
			if p.Phase != protocol.PhaseStopped {
				left, cause = left+1, p.describeWait()
			}
		}
		return left, cause, nil
	})
	if err != nil {
		return m, fmt.Errorf("mirror %s has stopped copying, but %w%s (the brokers go on by themselves; run the command again to wait for them)",
			name, err, c.absentBrokers(ctx))
	}
	return m, nil
}

// absentBrokers returns a clause that names the brokers which have replicas and are not in service,
// since a switch may be waiting for those. It is "" if there are none, or that is unknown.
func (c *Client) absentBrokers(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, c.client) // of all topics
	if err != nil {
		return ""
	}
	return describeAbsent(resp)
}

func describeAbsent(resp *kmsg.MetadataResponse) string {
	absent := map[int32]bool{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			for _, id := range p.Replicas {
				absent[id] = true
			}
		}
	}
	for _, b := range resp.Brokers {
		delete(absent, b.NodeID)
	}
	if len(absent) == 0 {
		return ""
	}
	return fmt.Sprintf("; brokers %v are not in service: start them", slices.Sorted(maps.Keys(absent)))
}

// describeWait says why a partition is not further, as far as that is known.
func (p *Partition) describeWait() string {
	switch {
	case p.Leader < 0:
		return p.key().String() + " has no leader"
	case p.Message != "":
		return p.key().String() + ": " + p.Message
	}
	return fmt.Sprintf("%s is %s at offset %d on broker %d", p.key(), p.Phase, p.End, p.Leader)
}
