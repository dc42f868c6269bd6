package broker

import (
	"context"
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"ottla/internal/auth"
	"ottla/internal/errcode"
	"ottla/internal/replica"
	"ottla/internal/transport"
)

// minTrimTimeout is how long the new log start offsets of tiered partitions may take to be
// recorded, at least. In Kafka a request without a timeout deletes too, and only does not wait for
// followers.
const minTrimTimeout = time.Second

// trimConcurrency is how many partitions of a request are trimmed at a time. A tiered one waits for
// its partition of __remote_log_metadata, which may be unavailable.
const trimConcurrency = 16

// deleteRecords raises log start offsets. It answers when all live replicas have followed, or when
// the request has timed out (KIP-107).
func (b *Broker) deleteRecords(ctx context.Context, r *transport.Request) (transport.Response, transport.Pending) {
	req := r.Body.(*kmsg.DeleteRecordsRequest)
	d := &deletingRecords{resp: req.ResponseKind().(*kmsg.DeleteRecordsResponse), deadline: time.Now().Add(time.Duration(req.TimeoutMillis) * time.Millisecond)}
	l := b.lookup(ctx, time.Now())
	ctx, cancel := context.WithTimeout(ctx, max(time.Until(d.deadline), minTrimTimeout))
	defer cancel()
	partitions := 0
	for i := range req.Topics {
		partitions += len(req.Topics[i].Partitions)
	}
	d.waits = make([]deleteWait, 0, partitions) // it never grows, because subscriptions must not move
	d.resp.Topics = make([]kmsg.DeleteRecordsResponseTopic, len(req.Topics))
	for i := range req.Topics {
		t, out := &req.Topics[i], &d.resp.Topics[i]
		out.Topic = t.Topic
		out.Partitions = make([]kmsg.DeleteRecordsResponseTopicPartition, len(t.Partitions))
		for j := range t.Partitions {
			rp := &out.Partitions[j]
			rp.Partition, rp.LowWatermark = t.Partitions[j].Partition, -1
			part, err := l.deletable(t.Topic, rp.Partition)
			if rp.ErrorCode = errcode.Of(err); err == nil {
				d.waits = append(d.waits, deleteWait{part: part, want: t.Partitions[j].Offset, out: rp})
			}
		}
	}
	d.delete(ctx, r.Wake)
	if resp, done := d.Poll(time.Now()); done {
		return resp, nil
	}
	return nil, d
}

func (l *lookup) deletable(topic string, partition int32) (*replica.Partition, error) {
	if !l.broker.authorizer.AllowsTopic(l.ctx, auth.Delete, topic) {
		return nil, kerr.TopicAuthorizationFailed
	}
	t := l.img.TopicByName(topic)
	if t == nil {
		return nil, kerr.UnknownTopicOrPartition
	}
	return l.hosted(t, partition)
}

// A deletingRecords is a DeleteRecords request that waits for followers.
type deletingRecords struct {
	resp     *kmsg.DeleteRecordsResponse
	deadline time.Time
	waits    []deleteWait
}

// A deleteWait is a partition whose low watermark is to reach an offset.
type deleteWait struct {
	replica.Subscription
	part *replica.Partition
	want int64
	out  *kmsg.DeleteRecordsResponseTopicPartition
	over bool
}

// delete raises the log start offsets, and subscribes to the partitions that wait for followers.
func (d *deletingRecords) delete(ctx context.Context, woken func()) {
	var running errgroup.Group
	running.SetLimit(trimConcurrency)
	for i := range d.waits {
		w := &d.waits[i]
		running.Go(func() error {
			want, low, err := w.part.DeleteRecords(ctx, w.want)
			if w.out.ErrorCode = errcode.Of(err); err == nil {
				w.want, w.out.LowWatermark = want, low
			}
			return nil
		})
	}
	_ = running.Wait() // the errors are in the response
	for i := range d.waits {
		w := &d.waits[i]
		if w.out.ErrorCode == 0 { // the first saves those of all partitions in its log directory
			w.out.ErrorCode = errcode.Of(w.part.SaveLogStart())
		}
		if w.over = w.out.ErrorCode != 0 || w.out.LowWatermark >= w.want; !w.over {
			w.part.Subscribe(&w.Subscription, replica.Committed|replica.LogEnd, woken)
		}
	}
}

// whenDecided implements decision. The offsets are raised, and only the followers are awaited.
func (d *deletingRecords) whenDecided(f func(kmsg.Response)) { f(d.resp) }

// Deadline implements transport.Pending.
func (d *deletingRecords) Deadline() time.Time { return d.deadline }

// Bytes implements transport.Pending.
func (d *deletingRecords) Bytes() int64 {
	return int64(len(d.waits)) * int64(unsafe.Sizeof(deleteWait{})+unsafe.Sizeof(*d.waits[0].out))
}

// Poll implements transport.Pending.
func (d *deletingRecords) Poll(now time.Time) (transport.Response, bool) {
	expired := !now.Before(d.deadline)
	waiting := false
	for i := range d.waits {
		w := &d.waits[i]
		if w.over {
			continue
		}
		w.Arm()
		low, err := w.part.LowWatermark()
		if err == nil && low < w.want {
			if !expired {
				waiting = true
				continue
			}
			err = kerr.RequestTimedOut
		}
		w.out.LowWatermark, w.out.ErrorCode, w.over = low, errcode.Of(err), true
		w.Close()
	}
	if waiting {
		return nil, false
	}
	return d.resp, true
}

// Cancel implements transport.Pending.
func (d *deletingRecords) Cancel() {
	for i := range d.waits {
		if w := &d.waits[i]; !w.over {
			w.Close()
		}
	}
}
