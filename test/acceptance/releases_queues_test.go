//go:build slow

package acceptance

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/queue/state"
)

// This file has the share groups of dataContents.

var shareSettings = []string{
	"share.coordinator.state.topic.num.partitions=1", "group.share.session.timeout.ms=600000", "group.share.max.session.timeout.ms=600000",
}

// A queue is a share group that reads partition 0 of a topic. Its only member is "m".
type queue struct{ group, topic string }

// join creates the group, with settings as key=value, and returns when its member has the topic.
func (q queue) join(t *testing.T, n *dataNode, settings ...string) {
	t.Helper()
	n.run(t, append([]string{"config", "set", "group", q.group, "share.auto.offset.reset=earliest"}, settings...)...)
	await(t, "[{earliest}]", func() string {
		var settings []struct{ Value string }
		must(t, askJSON(t, n.address, &settings, "config", "get", "group", q.group, "share.auto.offset.reset"))
		return words(settings)
	})
	w := dial(t, n.address)
	coordinated(w, q.group)
	beat := &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: q.group, MemberID: "m", SubscribedTopicNames: []string{q.topic}}
	await(t, "NONE true", func() string {
		resp := call[*kmsg.ShareGroupHeartbeatResponse](w, beat)
		beat.MemberEpoch = resp.MemberEpoch
		return words(errorName(resp.ErrorCode), resp.Assignment != nil && len(resp.Assignment.TopicPartitions) > 0)
	})
}

// acquire opens a share session for the member, and returns when it has acquired records.
func (q queue) acquire(t *testing.T, n *dataNode) (w *worker, acquired string) {
	t.Helper()
	w = &worker{wire: dial(t, n.address), id: "m"}
	w.topic = metadataOf(w.wire, q.topic).TopicID
	await(t, "acquired", func() string {
		w.epoch = 0
		req := w.request()
		req.GroupID, req.MinBytes, req.MaxWaitMillis = &q.group, 1, 500
		if acquired = w.fetch(req); strings.Contains(acquired, "x") {
			return "acquired"
		}
		return acquired
	})
	return w, acquired
}

// work acquires the records from offset first on, each for the first time, and acknowledges them.
func (q queue) work(t *testing.T, n *dataNode, first int64, types ...int8) {
	t.Helper()
	member, acquired := q.acquire(t, n)
	last := first + int64(len(types)) - 1
	equal(t, "acquired by "+q.group, acquired, fmt.Sprintf("%d-%dx1", first, last))
	acknowledged := call[*kmsg.ShareAcknowledgeResponse](member.wire, &kmsg.ShareAcknowledgeRequest{
		Version: 2, GroupID: &q.group, MemberID: &member.id, ShareSessionEpoch: member.epoch,
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: member.topic, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{
			AcknowledgementBatches: []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{{FirstOffset: first, LastOffset: last, AcknowledgeTypes: types}},
		}}}},
	})
	equal(t, "acknowledge", errorName(acknowledged.ErrorCode)+" "+errorName(acknowledged.Topics[0].Partitions[0].ErrorCode), "NONE NONE")
}

// awaitStart waits until the group has its member, and has stored a start offset.
func (q queue) awaitStart(t *testing.T, n *dataNode, offset int) {
	t.Helper()
	awaitGroup(t, n, q.group, fmt.Sprintf("share Stable [{map[%s:[0]]}] [{%[1]s %d}]", q.topic, offset))
}

var plainQueue = queue{"g", "queue"}

// writeShareGroup leaves four records that were accepted, released, rejected and accepted.
func writeShareGroup(t *testing.T, n *dataNode) {
	n.create(t, plainQueue.topic).produce(plainQueue.topic, newBatch("a", "b", "c", "d").bytes())
	plainQueue.join(t, n)
	plainQueue.work(t, n, 0, state.Accept, state.Release, state.Reject, state.Accept)
}

func checkShareGroup(t *testing.T, n *dataNode) {
	plainQueue.awaitStart(t, n, 1)
	_, acquired := plainQueue.acquire(t, n)
	equal(t, "the released record, delivered for the second time", acquired, "1-1x2")
}

var failingQueue = queue{"workers", "jobs"}

const deadLetterTopic = "dlq.workers"

// writeDeadLetters leaves three jobs. Two are dead letters, of which the first was replayed to
// offset 3. The third is in a backoff of an hour, which each start begins again.
func writeDeadLetters(t *testing.T, n *dataNode) {
	n.create(t, failingQueue.topic)
	n.create(t, deadLetterTopic, "errors.deadletterqueue.group.enable=true")
	producer := clientOf(t, n.address)
	for _, job := range []string{"a", "b", "c"} {
		r := &kgo.Record{Topic: failingQueue.topic, Value: []byte(job), Headers: []kgo.RecordHeader{{Key: "trace", Value: []byte(job)}}}
		must(t, producer.ProduceSync(t.Context(), r).FirstErr())
	}
	failingQueue.join(t, n, "errors.deadletterqueue.topic.name="+deadLetterTopic, "errors.deadletterqueue.copy.record.enable=true",
		"ottla.deadletterqueue.copy.headers.enable=true", "ottla.share.retry.backoff.ms=3600000")
	failingQueue.work(t, n, 0, state.Reject, state.Reject, state.Release)
	failingQueue.awaitStart(t, n, 2) // so no letter is written again after a crash
	n.run(t, "group", "replay", failingQueue.group, "-n", "1", "--yes")
}

func checkDeadLetters(t *testing.T, n *dataNode) {
	failingQueue.awaitStart(t, n, 2)
	n.run(t, "group", "replay", failingQueue.group, "--yes")
	equal(t, "jobs after a second replay", n.readAll(t, failingQueue.topic, 4), "0:=a 1:=b 2:=c 3:=a 4:=b")
	failingQueue.work(t, n, 3, state.Reject, state.Accept)
	equal(t, "dead letters", readDeadLetters(t, n, 3), "[a a 0] [b b 1] [a a 3]")

	other := queue{"auditors", failingQueue.topic}
	other.join(t, n)
	_, acquired := other.acquire(t, n)
	equal(t, "another group, which skips the replayed jobs", acquired, "0-2x1")
}

// readDeadLetters returns at least count letters: each one's value, its header "trace", and the
// offset of its job.
func readDeadLetters(t *testing.T, n *dataNode, count int) string {
	t.Helper()
	cl := clientOf(t, n.address, kgo.ConsumeTopics(deadLetterTopic))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), answerWithin)
	defer cancel()
	var letters []any
	for len(letters) < count {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("%s after %v: %v", deadLetterTopic, letters, err)
		}
		for _, r := range fetches.Records() {
			headers := map[string]string{}
			for _, h := range r.Headers {
				headers[h.Key] = string(h.Value)
			}
			letters = append(letters, []string{string(r.Value), headers["trace"], headers["__dlq.errors.offset"]})
		}
	}
	return words(letters...)
}

var defaultQueue = queue{"packers", "parcels"}

// writeBuiltInDeadLetters leaves a rejected job of a group that names no dead-letter topic.
func writeBuiltInDeadLetters(t *testing.T, n *dataNode) {
	produceHourly(n.create(t, defaultQueue.topic), defaultQueue.topic, "a=0", "b=1")
	defaultQueue.join(t, n)
	defaultQueue.work(t, n, 0, state.Reject, state.Accept)
	defaultQueue.awaitStart(t, n, 2) // so the letter is not written again after a crash
}

func checkBuiltInDeadLetters(t *testing.T, n *dataNode) {
	defaultQueue.awaitStart(t, n, 2)
	n.run(t, "group", "replay", defaultQueue.group, "--yes")
	equal(t, "jobs after a replay", n.readAll(t, defaultQueue.topic, 2), "0:a=0 1:b=1 2:a=0")
}

var lateQueue = queue{"latecomers", "backlog"}

// writeHolds trims a topic beyond the jobs that its group has finished. Only the group's hold
// remembers that.
func writeHolds(t *testing.T, n *dataNode) {
	w := n.create(t, lateQueue.topic)
	produceHourly(w, lateQueue.topic, "a=0", "b=1", "c=2")
	lateQueue.join(t, n)
	lateQueue.work(t, n, 0, state.Accept, state.Release, state.Release)
	lateQueue.awaitStart(t, n, 1)
	equal(t, "DeleteRecords", errorName(call[*kmsg.DeleteRecordsResponse](w, deleteRecordsOf(lateQueue.topic, 2)).Topics[0].Partitions[0].ErrorCode), none)
	checkHolds(t, n)
}

func checkHolds(t *testing.T, n *dataNode) {
	await(t, "[{[{backlog 1 1}]}] <nil>", func() string {
		var described []struct {
			Missed []struct {
				Topic string
				First int64 `json:"first_offset"`
				Last  int64 `json:"last_offset"`
			}
		}
		err := askJSON(t, n.address, &described, "group", "describe", lateQueue.group)
		return words(described, err)
	})
}
