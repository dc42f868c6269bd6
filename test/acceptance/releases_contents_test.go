//go:build slow

package acceptance

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ottla/test/sample"
)

// This file has the write and check functions of dataContents, except for queues and tables.

// run runs a command of today's against the node. The command must succeed.
func (n *dataNode) run(t *testing.T, args ...string) {
	t.Helper()
	runHere(t, append(args, "-b", n.address)...)
}

// create creates a topic of one partition with settings, as key=value, and returns a connection.
func (n *dataNode) create(t *testing.T, topic string, settings ...string) *wire {
	t.Helper()
	var configs []kmsg.CreateTopicsRequestTopicConfig
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		configs = append(configs, topicConfig(key, value))
	}
	w := dial(t, n.address)
	w.createTopics(with(newTopic(topic), configs...))
	return w
}

// hour returns the timestamp of the record at an offset that produceHourly wrote, in ms.
func hour(offset int) int64 { return sample.Time(0).Add(time.Duration(offset) * time.Hour).UnixMilli() }

// produceHourly writes records, as key=value, whose timestamps are an hour apart. With a shorter
// segment.ms each begins a segment. A key alone is a tombstone.
func produceHourly(w *wire, topic string, records ...string) {
	w.t.Helper()
	for i, text := range records {
		key, value, hasValue := strings.Cut(text, "=")
		r := rec{key: []byte(key)}
		if hasValue {
			r.value = []byte(value)
		}
		w.produce(topic, newBatch("").with(func(b *batch) { b.records, b.baseTimestamp, b.maxTimestamp = r.append(nil), hour(i), hour(i) }).bytes())
	}
}

// readAll returns the records of partition 0 from its start up to an offset, as offset:key=value.
func (n *dataNode) readAll(t *testing.T, topic string, last int64) string {
	t.Helper()
	cl := clientOf(t, n.address, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), answerWithin)
	defer cancel()
	var lines []string
	for at := int64(-1); at < last; {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("%s after %q: %v", topic, lines, err)
		}
		for _, r := range fetches.Records() {
			line := fmt.Sprintf("%d:%s", r.Offset, r.Key)
			if r.Value != nil {
				line += "=" + string(r.Value)
			}
			lines, at = append(lines, line), r.Offset
		}
	}
	return strings.Join(lines, " ")
}

// The special timestamps of ListOffsets.
const (
	latestOffset        = -1
	earliestOffset      = -2
	earliestLocalOffset = -4
)

// offsetsAt returns the offsets of partition 0 at timestamps, or the errors.
func offsetsAt(w *wire, topic string, timestamps ...int64) string {
	var all []any
	for _, at := range timestamps {
		if p := call[*kmsg.ListOffsetsResponse](w, listOffsetsOf(topic, at)).Topics[0].Partitions[0]; p.ErrorCode != 0 {
			all = append(all, errorName(p.ErrorCode))
		} else {
			all = append(all, p.Offset)
		}
	}
	return words(all...)
}

func writeCodecs(t *testing.T, n *dataNode) {
	for _, codec := range sample.Codecs {
		topic := newTopic(codec)
		topic.NumPartitions = sample.Partitions
		dial(t, n.address).createTopics(topic)
		sample.Produce(t, n.address, codec, codec)
	}
}

func checkCodecs(t *testing.T, n *dataNode) {
	for _, codec := range sample.Codecs {
		for p := range int32(sample.Partitions) {
			if diff := sample.Diff(p, sample.Consume(t, n.address, codec, p)); diff != "" {
				t.Errorf("%s, partition %d: %s", codec, p, diff)
			}
		}
	}
}

const trimmedTopic = "trimmed"

// writeTrimmed leaves a log whose first segment is deleted, and whose start is within a batch.
func writeTrimmed(t *testing.T, n *dataNode) {
	w := n.create(t, trimmedTopic, "segment.ms=60000")
	produceHourly(w, trimmedTopic, "a=0")
	w.produce(trimmedTopic, newBatch("1", "2").with(func(b *batch) { b.baseTimestamp, b.maxTimestamp = hour(1), hour(1) }).bytes())
	w.produce(trimmedTopic, newBatch("3").with(func(b *batch) { b.baseTimestamp, b.maxTimestamp = hour(3), hour(3) }).bytes())
	equal(t, "DeleteRecords", errorName(call[*kmsg.DeleteRecordsResponse](w, deleteRecordsOf(trimmedTopic, 2)).Topics[0].Partitions[0].ErrorCode), none)
	await(t, "true", func() string { // in 0.1.0 the new start is durable only with the next checkpoint
		checkpoint, _ := readIfThere(t, filepath.Join(n.root, "data", "log-start-offset-checkpoint"))
		return words(strings.Contains(checkpoint, trimmedTopic+" 0 2\n"))
	})
	n.run(t, "config", "set", "cluster", "log.cleaner.delete.retention.ms=12345678", "--yes")
}

func checkTrimmed(t *testing.T, n *dataNode) {
	w := dial(t, n.address)
	w.awaitLeader(trimmedTopic)
	equal(t, "start, end, and offset by time", offsetsAt(w, trimmedTopic, earliestOffset, latestOffset, hour(2)), "2 4 3")
	equal(t, "records", n.readAll(t, trimmedTopic, 3), "2:=2 3:=3")
	var settings []struct{ Key, Value, Source string }
	must(t, askJSON(t, n.address, &settings, "config", "get", "topic", trimmedTopic, "delete.retention.ms", "segment.ms"))
	equal(t, "settings", words(settings), "[{delete.retention.ms 12345678 cluster} {segment.ms 60000 topic}]")
	equal(t, "the next record's offset", words(w.produce(trimmedTopic, newBatch("4").bytes())), "4")
}

// writeRecreated leaves the directories of deleted topics, one of them beside a new topic of its
// name.
func writeRecreated(t *testing.T, n *dataNode) {
	for _, topic := range []string{"deleted", "recreated"} {
		w := n.create(t, topic)
		produceHourly(w, topic, "old=0", "old=1")
		n.run(t, "topic", "delete", topic, "--yes")
		await(t, "UNKNOWN_TOPIC_OR_PARTITION", func() string { return offsetsAt(w, topic, latestOffset) })
	}
	produceHourly(n.create(t, "recreated"), "recreated", "new=0")
}

func checkRecreated(t *testing.T, n *dataNode) {
	equal(t, "records", n.readAll(t, "recreated", 0), "0:new=0")
	w := dial(t, n.address)
	equal(t, "ends", offsetsAt(w, "recreated", latestOffset)+" "+offsetsAt(w, "deleted", latestOffset), "1 UNKNOWN_TOPIC_OR_PARTITION")
}

// initProducer gets a producer id and epoch. transactionalID is nil for an idempotent producer.
func initProducer(t *testing.T, w *wire, transactionalID *string) (resp *kmsg.InitProducerIDResponse) {
	t.Helper()
	req := kmsg.NewPtrInitProducerIDRequest()
	req.Version, req.TransactionalID, req.TransactionTimeoutMillis = 5, transactionalID, 60_000
	await(t, none, func() string {
		if transactionalID != nil { // this creates the coordinator's topic
			call[*kmsg.FindCoordinatorResponse](w, &kmsg.FindCoordinatorRequest{Version: 4, CoordinatorType: 1, CoordinatorKeys: []string{*transactionalID}})
		}
		resp = call[*kmsg.InitProducerIDResponse](w, req)
		return errorName(resp.ErrorCode)
	})
	return resp
}

func idempotentBatch(producer int64, sequence int32) []byte {
	return newBatch(fmt.Sprint(producer)).with(func(b *batch) { b.producerID, b.producerEpoch, b.baseSequence = producer, 0, sequence }).bytes()
}

// writeIdempotent writes two records whose value is the id of their producer.
func writeIdempotent(t *testing.T, n *dataNode) {
	w := n.create(t, "idempotent")
	producer := initProducer(t, w, nil).ProducerID
	w.produce("idempotent", idempotentBatch(producer, 0))
	w.produce("idempotent", idempotentBatch(producer, 1))
}

// checkIdempotent checks that the producer's id is not given out again. Its sequence numbers have
// expired long ago.
func checkIdempotent(t *testing.T, n *dataNode) {
	var producer int64
	_, err := fmt.Sscanf(n.readAll(t, "idempotent", 1), "0:=%d", &producer)
	must(t, err)
	if next := initProducer(t, dial(t, n.address), nil).ProducerID; next <= producer {
		t.Errorf("a new producer gets id %d, after %d was given out", next, producer)
	}
}

const century = "3155760000000" // ms

const compactedRecords = "2:a=2 3:b 4:c=4"

func writeCompacted(t *testing.T, n *dataNode) {
	w := n.create(t, "compacted", "cleanup.policy=compact", "segment.ms=60000", "min.cleanable.dirty.ratio=0", "delete.retention.ms="+century)
	produceHourly(w, "compacted", "a=0", "b=1", "a=2", "b", "c=4")
	await(t, compactedRecords, func() string { return n.readAll(t, "compacted", 4) })
}

func checkCompacted(t *testing.T, n *dataNode) {
	equal(t, "records", n.readAll(t, "compacted", 4), compactedRecords)
}

// writeTiered leaves three records that only the object store has, and one on the disk.
func writeTiered(t *testing.T, n *dataNode) {
	w := n.create(t, "tiered", "remote.storage.enable=true", "segment.ms=60000", "local.retention.bytes=1")
	produceHourly(w, "tiered", "a=0", "b=1", "c=2", "d=3")
	await(t, "3", func() string { return offsetsAt(w, "tiered", earliestLocalOffset) })
}

func checkTiered(t *testing.T, n *dataNode) {
	equal(t, "records", n.readAll(t, "tiered", 3), "0:a=0 1:b=1 2:c=2 3:d=3")
	// The lookup by time is OFFSET_NOT_AVAILABLE until the list of remote segments is loaded.
	w := dial(t, n.address)
	await(t, "0 3 4 1", func() string {
		return offsetsAt(w, "tiered", earliestOffset, earliestLocalOffset, latestOffset, hour(1))
	})
}

func writeAccess(t *testing.T, n *dataNode) {
	for _, topic := range []string{"shared-1", "shared-secret"} {
		n.create(t, topic)
	}
	altered, err := kadm.NewClient(clientOf(t, n.address)).AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{
		{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "a"}, {User: "bob", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: "b"},
	})
	must(t, errors.Join(err, altered.Error()))
	n.run(t, "acl", "create", "--allow-principal", "User:alice", "--operation", "read", "--topic", "shared-", "--resource-pattern-type", "prefixed")
	n.run(t, "acl", "create", "--deny-principal", "User:alice", "--operation", "all", "--topic", "shared-secret")
	n.run(t, "acl", "create", "--allow-principal", "User:bob", "--operation", "write", "--topic", "shared-secret")
	n.run(t, "quota", "set", "--user", "alice", "producer_byte_rate=1000000")
}

func checkAccess(t *testing.T, n *dataNode) {
	_, address, _ := strings.Cut(n.greeting.Listeners[1], "://")
	sees := func(m sasl.Mechanism) string {
		topics, err := kadm.NewClient(clientOf(t, address, kgo.SASL(m), kgo.RequestRetries(0))).ListTopics(t.Context())
		if err != nil {
			return "no login"
		}
		return words(topics.Names())
	}
	equal(t, "alice", sees(scram.Auth{User: "alice", Pass: "a"}.AsSha256Mechanism()), "[shared-1]")
	equal(t, "bob", sees(scram.Auth{User: "bob", Pass: "b"}.AsSha512Mechanism()), "[shared-secret]")
	equal(t, "a wrong password", sees(scram.Auth{User: "bob", Pass: "a"}.AsSha512Mechanism()), "no login")
	quotas, err := kadm.NewClient(clientOf(t, n.address)).DescribeClientQuotas(t.Context(), false, nil)
	must(t, err)
	equal(t, "quotas", words(quotas), "[{{user=alice} [producer_byte_rate=1000000.000000]}]")
}

// commitOffset creates a topic of the group's name with three records, and commits offset 2 of it.
func commitOffset(t *testing.T, n *dataNode, group string) *wire {
	t.Helper()
	w := n.create(t, group)
	produceHourly(w, group, "a=0", "b=1", "c=2")
	coordinated(w, group)
	commit := commitOf(group, group, func(_ *kmsg.OffsetCommitRequest, p *kmsg.OffsetCommitRequestTopicPartition) { p.Offset = 2 })
	equal(t, "commit", outcome(w, commit, offsetCommitCode), none)
	return w
}

// awaitGroup waits until a group is described as: type, state, [{assignment}] and [{topic offset}].
func awaitGroup(t *testing.T, n *dataNode, group, want string) {
	t.Helper()
	await(t, want, func() string {
		var described []struct {
			Type, State string
			Members     []struct{ Assigned map[string][]int32 }
			Partitions  []struct {
				Topic     string
				Committed int64
			}
		}
		if err := askJSON(t, n.address, &described, "group", "describe", group); err != nil || len(described) != 1 {
			return words(described, err)
		}
		return words(described[0].Type, described[0].State, described[0].Members, described[0].Partitions)
	})
}

func writeClassicGroup(t *testing.T, n *dataNode) {
	w := commitOffset(t, n, "classic")
	instance := "static" // such a member needs no second JoinGroup
	joined := call[*kmsg.JoinGroupResponse](w, joinOf("classic", func(r *kmsg.JoinGroupRequest) { r.InstanceID, r.SessionTimeoutMillis = &instance, 600_000 }))
	assignment := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: "classic", Partitions: []int32{0}}}}
	synced := call[*kmsg.SyncGroupResponse](w, &kmsg.SyncGroupRequest{
		Version: 4, Group: "classic", Generation: joined.Generation, MemberID: joined.MemberID, InstanceID: &instance,
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: joined.MemberID, MemberAssignment: assignment.AppendTo(nil)}},
	})
	equal(t, "join and sync", errorName(joined.ErrorCode)+" "+errorName(synced.ErrorCode), "NONE NONE")
	checkClassicGroup(t, n)
}

func checkClassicGroup(t *testing.T, n *dataNode) {
	awaitGroup(t, n, "classic", "classic Stable [{map[classic:[0]]}] [{classic 2}]")
}

func writeConsumerGroup(t *testing.T, n *dataNode) {
	w := commitOffset(t, n, "consumer")
	equal(t, "join", outcome(w, beatOf("consumer", "consumer", func(*kmsg.ConsumerGroupHeartbeatRequest) {}), beatCode), none)
	checkConsumerGroup(t, n)
}

func checkConsumerGroup(t *testing.T, n *dataNode) {
	awaitGroup(t, n, "consumer", "consumer Stable [{map[consumer:[0]]}] [{consumer 2}]")
}

func writeStreamsGroup(t *testing.T, n *dataNode) {
	w, noTasks := commitOffset(t, n, "streams"), []kmsg.TaskIDs{}
	joined := call[*kmsg.StreamsGroupHeartbeatResponse](w, &kmsg.StreamsGroupHeartbeatRequest{
		Group: "streams", MemberID: "m", RebalanceTimeoutMillis: 60_000, ActiveTasks: noTasks, StandbyTasks: noTasks, WarmupTasks: noTasks,
		Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{"streams"}}}},
	})
	equal(t, "join", errorName(joined.ErrorCode), none)
	checkStreamsGroup(t, n)
}

func checkStreamsGroup(t *testing.T, n *dataNode) {
	awaitGroup(t, n, "streams", "streams Stable [{map[streams:[0]]}] [{streams 2}]")
}

// writeTransactions leaves a committed, an aborted and an open transaction. Each has a record whose
// value is its name, and commits an offset for group "txn".
func writeTransactions(t *testing.T, n *dataNode) {
	w := n.create(t, "txn")
	coordinated(w, "txn")
	for i, id := range []string{"committed", "aborted", "open"} {
		p := initProducer(t, w, &id)
		produce := produceOf("txn", newBatch(id).with(func(b *batch) {
			b.attributes, b.producerID, b.producerEpoch, b.baseSequence = 1<<4, p.ProducerID, p.ProducerEpoch, 0
		}).bytes())
		produce.TransactionID = &id
		equal(t, "produce", outcome(w, produce, produceCode), none)
		commit := call[*kmsg.TxnOffsetCommitResponse](w, &kmsg.TxnOffsetCommitRequest{
			Version: 5, TransactionalID: id, ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch, Group: "txn", Generation: -1,
			Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "txn", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: int64(i + 1), LeaderEpoch: -1}}}},
		})
		equal(t, "commit an offset", errorName(commit.Topics[0].Partitions[0].ErrorCode), none)
		if id == "open" {
			break
		}
		end := &kmsg.EndTxnRequest{Version: 5, TransactionalID: id, ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch, Commit: id == "committed"}
		equal(t, "end", errorName(call[*kmsg.EndTxnResponse](w, end).ErrorCode), none)
		await(t, fmt.Sprint(2*(i+1)), func() string { return offsetsAt(w, "txn", latestOffset) }) // the marker
	}
}

// checkTransactions has a new producer abort the open transaction, unless its timeout has done so.
func checkTransactions(t *testing.T, n *dataNode) {
	w, id := dial(t, n.address), "open"
	if p := initProducer(t, w, &id); p.ProducerEpoch == 0 {
		t.Errorf("the coordinator has forgotten transactional id %s", id)
	}
	fetch := fetchOf("txn", 0)
	fetch.IsolationLevel = 1
	await(t, "[committed] true", func() string {
		p := call[*kmsg.FetchResponse](w, fetch).Topics[0].Partitions[0]
		// A coordinator that was killed may have written a marker twice.
		values := slices.DeleteFunc(committed(&p), func(v string) bool { return v == "|" })
		return words(values, p.LastStableOffset == p.HighWatermark)
	})
	awaitGroup(t, n, "txn", "classic Empty [] [{txn 1}]")
	await(t, "[{aborted CompleteAbort} {committed CompleteCommit}]", func() string {
		resp := call[*kmsg.DescribeTransactionsResponse](w, &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{"aborted", "committed"}})
		var states []struct{ id, state string }
		for _, s := range resp.TransactionStates {
			states = append(states, struct{ id, state string }{s.TransactionalID, s.State})
		}
		return words(states)
	})
}

// registerSchema registers a schema of the type that a file's extension stands for.
func (n *dataNode) registerSchema(t *testing.T, subject, extension, text string, flags ...string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "schema"+extension)
	must(t, os.WriteFile(file, []byte(text), 0o644))
	n.run(t, append([]string{"schema", "register", subject, file}, flags...)...)
}

// writeSchemas leaves each type of record in _schemas. The highest id is deleted permanently.
func writeSchemas(t *testing.T, n *dataNode) {
	n.registerSchema(t, "money", ".avsc", `{"type":"fixed","name":"Money","size":8}`)
	n.registerSchema(t, "orders", ".avsc", `["Money"]`, "--reference", "Money=money@1")
	n.registerSchema(t, "orders", ".avsc", `["null","Money"]`, "--reference", "Money=money@1")
	n.registerSchema(t, "retired", ".json", `{"type":"string"}`)
	n.registerSchema(t, "purged", ".avsc", `"int"`)
	n.registerSchema(t, ":.prod:carts", ".proto", `syntax = "proto3"; message Cart {}`)
	n.run(t, "schema", "delete", "orders", "--version", "1")
	n.run(t, "schema", "delete", "retired")
	n.run(t, "schema", "delete", "purged", "--permanent", "--yes")
	n.run(t, "schema", "config", "orders", "--compatibility", "FULL")
	n.run(t, "schema", "mode", "money", "--set", "READONLY")
}

func checkSchemas(t *testing.T, n *dataNode) {
	n.registerSchema(t, "new", ".avsc", `"long"`)
	var versions []struct {
		Subject     string
		Version, ID int
		Deleted     bool
	}
	must(t, askJSON(t, n.address, &versions, "schema", "list", "--deleted", "money", "orders", "retired", ":.prod:carts", "new"))
	equal(t, "versions", words(versions), "[{money 1 1 false} {orders 1 2 true} {orders 2 3 false} {retired 1 4 true} {:.prod:carts 1 1 false} {new 1 6 false}]")
	for command, want := range map[string]string{
		"get orders -o json": `"subject": "money"`, "get --id 4": `"string"`, "get :.prod:carts": "message Cart",
		"config orders": "FULL", "mode money": "READONLY",
	} {
		if got := runHere(t, strings.Fields("schema "+command+" -b "+n.address)...); !strings.Contains(got, want) {
			t.Errorf("ottla schema %s lacks %s:\n%s", command, want, got)
		}
	}
}

// writePolicies leaves rules for all topics and for a prefix, and an older topic that violates one.
func writePolicies(t *testing.T, n *dataNode) {
	n.run(t, "topic", "create", "shop.old", "-p", "3")
	n.run(t, "policy", "set", "partitions=..100")
	n.run(t, "policy", "set", "--prefix", "shop.", "partitions=..2", "total.partitions=4", "segment.ms=1h..30d", "compression.type=producer,zstd")
}

func checkPolicies(t *testing.T, n *dataNode) {
	w := dial(t, n.address)
	w.awaitLeader("shop.old")
	for _, c := range []struct {
		topic      string
		partitions int32
		key, value string
		want       string // in the refusal
	}{
		{"wide", 101, "segment.ms", "60000", "at most 100"},
		{"shop.wide", 3, "compression.type", "zstd", "at most 2"},
		{"shop.many", 2, "compression.type", "zstd", "at most 4"},
		{"shop.short", 1, "segment.ms", "60000", "segment.ms"},
		{"shop.gzip", 1, "compression.type", "gzip", "compression.type"},
	} {
		topic := with(newTopic(c.topic), topicConfig(c.key, c.value))
		topic.NumPartitions = c.partitions
		got := call[*kmsg.CreateTopicsResponse](w, createTopicsOf(topic)).Topics[0]
		equal(t, c.topic, errorName(got.ErrorCode), "POLICY_VIOLATION")
		if got.ErrorMessage != nil && !strings.Contains(*got.ErrorMessage, c.want) {
			t.Errorf("the refusal of %s lacks %q: %s", c.topic, c.want, *got.ErrorMessage)
		}
	}
	n.create(t, "shop.new", "compression.type=zstd")
}

// writeChosenMinimum leaves a min.insync.replicas of 1. Unless the metadata also says that it was
// chosen, that value counts as not set.
func writeChosenMinimum(t *testing.T, n *dataNode) {
	n.run(t, "config", "set", "cluster", "min.insync.replicas=1", "--yes")
	checkChosenMinimum(t, n)
}

func checkChosenMinimum(t *testing.T, n *dataNode) {
	await(t, "[{1 cluster}] <nil>", func() string {
		var settings []struct{ Value, Source string }
		err := askJSON(t, n.address, &settings, "config", "get", "cluster", "min.insync.replicas")
		return words(settings, err)
	})
}
