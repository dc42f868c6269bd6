//go:build slow

package system

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/admin/deadletters"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

const (
	jobBackoff    = time.Second // the first backoff of a failingQueue
	jobDeliveries = 3           // after which a job is a dead letter
)

// kgo holds a mutex while it asks for a producer id. If the leader moves meanwhile, a second
// goroutine waits for that mutex, and the bubble's clock stops for good. A job may come twice.
var withoutProducerID = kgo.DisableIdempotentWrite()

// A failingQueue is a topic and a share group of one name, whose jobs succeed only when replayed.
type failingQueue struct {
	*run
	name           string
	builtIn        bool     // the group names no dead-letter topic
	like           *topic   // has as many replicas
	produced, done sync.Map // by the value of a job
	exhausted      sync.Map // the same, for jobs that were released at their last delivery
}

// failJobs produces jobs that a worker releases until they are dead letters. It runs `ottla group
// replay` again and again, and kills most runs. No delivery may come before its backoff, and
// another group gets no replayed job. At rest, each acknowledged job has to come back with its
// header. With "closed", the dead-letter topic at first takes no letters for that time. With
// "builtin" the group names none. With "grow", the topic gets a second partition after some jobs,
// and the group, which has not set where it begins, must get the first jobs there too.
func failJobs(r *run, s step) {
	c, rng := r.newClient(), s.rand()
	defer c.close()
	q := &failingQueue{run: r, name: fmt.Sprint("jobs-", c.number), builtIn: s.bool("builtin"), like: r.topic(s.text("topic"))}
	if !q.create(c, s.bool("grow")) {
		return
	}
	if s.text("closed") != "" {
		defer q.closeDeadLetterTopic(s.duration("closed"))()
	}
	defer q.startWorkers()()
	producer, jobs := r.commandClient(r.net.dialer(clientHost), withoutProducerID, kgo.RecordPartitioner(kgo.ManualPartitioner())), 0
	var partition int32
	defer producer.Close()
	r.during(s, 2*time.Second, func() bool {
		jobs++
		if s.bool("grow") && jobs > 3 && partition == 0 && q.addPartition(c) {
			partition = 1
			producer.ForceMetadataRefresh()
			q.sleep(100 * time.Millisecond)
		}
		id := fmt.Append(nil, jobs)
		producer.Produce(r.ctx, &kgo.Record{Topic: q.name, Partition: partition, Value: id, Headers: []kgo.RecordHeader{{Key: "id", Value: id}}}, func(_ *kgo.Record, err error) {
			if err == nil {
				q.produced.Store(string(id), true)
			}
		})
		q.replay(pick[int64](rng, 1, 1, 2, math.MaxInt64))
		return true
	})
	r.leaveForRest(q.drain)
}

func drawFailJobs(d *draw) string {
	return drawConsume(d) + when(d.chance(50), " builtin=true") + when(d.chance(50), " grow=true")
}

func (q *failingQueue) addPartition(c *client) bool {
	return c.admin(&kmsg.CreatePartitionsRequest{TimeoutMillis: timeoutMillis, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: q.name, Count: 2}}}).err == nil
}

// closeDeadLetterTopic is a fault that lasts for some time. wait returns when it has ended.
func (q *failingQueue) closeDeadLetterTopic(length time.Duration) (wait func()) {
	c, endFault := q.newClient(), q.beginFault()
	enable := func(value string) {
		c.admin(alterConfigs(kmsg.ConfigResourceTypeTopic, q.deadLetterTopic(), map[string]string{"errors.deadletterqueue.group.enable": value}))
	}
	enable("false")
	var opening sync.WaitGroup
	opening.Go(func() {
		defer c.close()
		defer endFault()
		q.sleep(length)
		enable("true")
	})
	return opening.Wait
}

func (q *failingQueue) deadLetterTopic() string { return "dlq." + q.name }
func (q *failingQueue) otherGroup() string      { return q.name + "-other" }

// hasLetters reports whether the directory of a partition may have the queue's dead letters.
func (q *failingQueue) hasLetters(dir string) bool {
	return dir == q.deadLetterTopic()+"-0" || strings.HasPrefix(dir, records.DeadLetterTopicPrefix+q.name+".")
}

// create reports whether the cluster has accepted the settings and the topics. The settings come
// first, so that a broker that knows the topics knows them too.
// A group that is to grow gets its start offset by a seek, and not by a setting.
func (q *failingQueue) create(c *client, grows bool) bool {
	own := map[string]string{"share.delivery.count.limit": fmt.Sprint(jobDeliveries), "ottla.share.retry.backoff.ms": fmt.Sprint(jobBackoff.Milliseconds())}
	if !grows {
		own["share.auto.offset.reset"] = "earliest"
	}
	if q.builtIn {
		own["ottla.deadletterqueue.builtin.enable"] = "true" // the default, which a cluster of an earlier level refuses
	} else {
		own["errors.deadletterqueue.topic.name"] = q.deadLetterTopic()
		own["errors.deadletterqueue.copy.record.enable"], own["ottla.deadletterqueue.copy.headers.enable"] = "true", "true"
	}
	requests := []kmsg.Request{
		alterConfigs(kmsg.ConfigResourceTypeGroupConfig, q.otherGroup(), map[string]string{"share.auto.offset.reset": "earliest"}),
		alterConfigs(kmsg.ConfigResourceTypeGroupConfig, q.name, own),
	}
	for _, name := range []string{q.deadLetterTopic(), q.name} {
		t := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: 1, ReplicationFactor: int16(len(q.like.spec.ids("replicas")))}
		settings := copySettings(q.like)
		if c.needsOwnMinISR(q.like.spec) {
			settings["min.insync.replicas"] = fmt.Sprint(c.minISR)
		}
		settings["errors.deadletterqueue.group.enable"], settings["unclean.leader.election.enable"] = "true", "false"
		for key, value := range settings {
			t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
		}
		requests = append(requests, &kmsg.CreateTopicsRequest{TimeoutMillis: timeoutMillis, Topics: []kmsg.CreateTopicsRequestTopic{t}})
	}
	for _, req := range requests {
		if err := c.admin(req).err; err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return false
		}
	}
	unusable := alterConfigs(kmsg.ConfigResourceTypeGroupConfig, q.name, map[string]string{"errors.deadletterqueue.topic.name": q.name + ".dlq"})
	if c.admin(unusable).err == nil {
		q.fail("replay", "%s gets a dead-letter topic to which no broker writes", q.name)
	}
	if !grows {
		return true
	}
	q.sleep(time.Second) // for the coordinators to learn of the topic
	_, err := callCoordinator[kmsg.Response](c, groupCoordinator, q.name, &kmsg.AlterShareGroupOffsetsRequest{GroupID: q.name,
		Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: q.name, Partitions: make([]kmsg.AlterShareGroupOffsetsRequestTopicPartition, 1)}}})
	return err == nil
}

// startWorkers starts a member of the group, and one of the other group.
func (q *failingQueue) startWorkers() (stop func()) {
	ctx, cancel := context.WithCancel(q.ctx)
	var workers sync.WaitGroup
	for _, group := range []string{q.name, q.otherGroup()} {
		workers.Go(func() {
			member := q.commandClient(q.net.dialer(clientHost), kgo.ShareGroup(group), kgo.ConsumeTopics(q.name), kgo.FetchMaxWait(time.Second))
			defer member.Close()
			for ctx.Err() == nil {
				member.PollFetches(ctx).EachRecord(func(job *kgo.Record) { job.Ack(q.handle(group, job)) })
				_ = member.FlushAcks(ctx) // the jobs come again
				q.sleep(50 * time.Millisecond)
			}
		})
	}
	stopWatching := q.health.watchQueue(q)
	return func() {
		stopWatching()
		cancel()
		workers.Wait()
	}
}

func (q *failingQueue) handle(group string, job *kgo.Record) kgo.AckStatus {
	replayed := slices.ContainsFunc(job.Headers, func(h kgo.RecordHeader) bool { return h.Key == protocol.ReplayForHeader })
	// A delivery may be lost on its way, so the backoffs are counted from the job's creation.
	backoffs := jobBackoff<<(job.DeliveryCount()-1) - jobBackoff
	switch {
	case !q.isJudged():
	case group != q.name && replayed:
		q.fail("replay", "%s gets job %s, which was replayed for %s", group, job.Value, q.name)
	case group != q.name:
	case time.Since(job.Timestamp) < backoffs:
		q.fail("share-early", "%s gets delivery %d of job %s after %v", group, job.DeliveryCount(), job.Value, time.Since(job.Timestamp))
	case !replayed:
		if job.DeliveryCount() == jobDeliveries {
			q.exhausted.Store(string(job.Value), true)
		}
		return kgo.AckRelease
	case job.Headers[0].Key != "id" || !slices.Equal(job.Headers[0].Value, job.Value):
		q.fail("replay", "job %s of %s is replayed with the headers %q", job.Value, group, job.Headers)
	default:
		q.done.Store(string(job.Value), true)
	}
	return kgo.AckAccept
}

// isJudged reports whether the queue's topics must have kept all acknowledged records.
func (q *failingQueue) isJudged() bool {
	return get(q.history, func() bool { return !q.history.beyondBudget && q.history.lastVolatileLoss.IsZero() })
}

// replay runs the command, and kills it when it has sent so many commits and produce requests.
func (q *failingQueue) replay(writes int64) {
	ctx, kill := context.WithCancel(q.ctx)
	defer kill()
	client := q.commandClient(q.killingDialer(writes, kill), withoutProducerID)
	defer client.Close()
	var done deadletters.Replay
	var plan *deadletters.Plan
	from, err := admin.New(client, requestTimeout).DeadLetterTopics(ctx, q.name)
	if err == nil {
		plan, err = deadletters.NewPlan(ctx, deadletters.Options{Client: client, Timeout: requestTimeout, Group: q.name, From: from})
	}
	if err == nil {
		done, err = plan.Run(ctx)
	}
	q.logf("replay %d jobs of %s, and skip %d%s: error %v", done.Jobs, q.name, done.Empty, when(ctx.Err() != nil, ", killed"), err)
}

// drain works and replays until all acknowledged jobs are done.
func (q *failingQueue) drain() {
	defer q.startWorkers()()
	_ = q.retry("drain "+q.name, func() error {
		for id := range q.produced.Range {
			if _, done := q.done.Load(id); !done && q.isJudged() {
				q.replay(math.MaxInt64)
				return fmt.Errorf("job %s has not come back", id)
			}
		}
		return nil
	})
}
