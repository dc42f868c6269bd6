package cli_test

import (
	"context"
	"crypto/rand"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ottla/internal/cli"
)

// randomText returns n letters that hardly compress.
func randomText(n int) string {
	var b strings.Builder
	for b.Len() < n {
		b.WriteString(rand.Text())
	}
	return b.String()[:n]
}

func (n securedNode) kafkaClient(opts ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(n.broker.Addr()), kgo.SASL(scram.Auth{User: n.user, Pass: n.password}.AsSha512Mechanism()))...)
	if err != nil {
		n.t.Fatal(err)
	}
	return client
}

// work has a member of the group workers acknowledge so many jobs, and returns them.
func (n securedNode) work(count int, ack kgo.AckStatus) (jobs []*kgo.Record) {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), time.Minute)
	defer cancel()
	member := n.kafkaClient(kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"), kgo.FetchMaxWait(100*time.Millisecond))
	defer member.Close()
	for len(jobs) < count {
		jobs = append(jobs, member.PollFetches(ctx).Records()...)
		member.MarkAcks(ack)
		if err := member.FlushAcks(ctx); err != nil || ctx.Err() != nil {
			n.t.Fatalf("after %d of %d jobs: %v", len(jobs), count, err)
		}
	}
	return jobs
}

// TestFailedJobsAreKeptByDefault: no setting and no ACL is about dead letters.
func TestFailedJobsAreKeptByDefault(t *testing.T) {
	t.Parallel()
	root := startSecured(t, "file://"+t.TempDir(), "root", map[string]string{"auto.create.topics.enable": "false"})
	for _, line := range []string{
		"topic create jobs -p 1", "policy set retention.ms=..30d partitions=2..", "group seek workers jobs --queue --to-earliest --yes",
		"user create team --password-stdin", "user create other --password-stdin",
		"acl create --allow-principal team --operation read --operation write --topic jobs", "acl create --allow-principal team --operation read --group workers",
		"acl create --allow-principal other --operation all --topic * --group *", "acl create --deny-principal other --operation read --operation delete --topic jobs",
	} {
		root.expect("secret\n", line, cli.ExitDone)
	}
	team, other := root.as("team", "secret"), root.as("other", "secret")
	team.expect("pay\nrefund\n", "produce jobs -k shop -H currency=JPY", cli.ExitDone)
	team.work(2, kgo.AckReject)
	root.awaitText("cluster health", "Group workers has 2 failed jobs", true)
	described := team.expect("", "group describe workers", cli.ExitDone, `^2 dead letters in \S+ \(to replay: ottla group replay workers\)$`)
	kept := regexp.MustCompile(`__dead_letters\.workers\.\S+`).FindString(described)

	root.expect("", "config get topic "+kept+" retention.ms", cli.ExitDone, "-1|forever|unlimited")
	team.expect("", "consume -e "+kept, cli.ExitDone, "^pay$")
	other.expect("", "consume -e "+kept, cli.ExitForbidden)
	other.expect("", "group replay workers --discard --yes", cli.ExitForbidden)
	team.expect("forged\n", "produce "+kept, cli.ExitForbidden)
	root.expect("", "group replay audit --discard --yes --from "+kept, cli.ExitFailed, "another group")

	for line, want := range map[string]string{"topic delete jobs": "also deletes", "topic trim jobs --all": "keeps"} {
		root.expect("", line, cli.ExitUsage, want+" 2 dead letters in "+kept) // nobody confirms
	}

	team.expect("", "group replay workers -n 1 --yes", cli.ExitDone, "^replayed 1 dead letter ")
	team.expect("", "consume jobs --queue workers -n 1 -o jsonl", cli.ExitDone, `"key":"shop".*"value":"pay","headers":.{"name":"currency","value":"JPY"}`)
	root.awaitText("cluster health", "Group workers has 1 failed job", true)
	team.expect("", "group replay workers --discard --yes", cli.ExitDone, "^discarded 1 dead letter ")
	root.awaitText("cluster health", "failed job", false)

	root.expect("", "topic delete jobs --yes", cli.ExitDone)
	root.awaitText("topic list", "jobs", false)
	if topics, err := root.client().ListTopicsWithInternal(t.Context()); err != nil || topics.Has(kept) {
		t.Errorf("the jobs outlive their topic: %v", err)
	}
}

// TestLargestJobsAreReplayed: one fills max.message.bytes to the byte, one fits only compressed.
func TestLargestJobsAreReplayed(t *testing.T) {
	t.Parallel()
	const limit, framing = 2_000_000, 74
	n := startSecured(t, "file://"+t.TempDir(), "root", nil)
	n.expect("", "topic create jobs -p 1 -c max.message.bytes=2000000", cli.ExitDone)
	n.expect("", "group seek workers jobs --queue --to-earliest --yes", cli.ExitDone)
	values := [][]byte{make([]byte, limit-framing), make([]byte, 2*limit)}
	_, _ = rand.Read(values[0]) // it never fails
	producer := n.kafkaClient(kgo.ProducerBatchMaxBytes(3 * limit))
	defer producer.Close()
	for _, value := range values {
		if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "jobs", Value: value}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	n.work(2, kgo.AckReject)
	n.awaitText("group describe workers", "2 dead letters", true)
	n.expect("", "group replay workers --yes", cli.ExitDone, "^replayed 2 dead letters ")
	for i, job := range n.work(2, kgo.AckAccept) {
		if string(job.Value) != string(values[i]) {
			t.Errorf("job %d comes back with %d bytes", i, len(job.Value))
		}
	}
}

// TestNewlyNamedTopicGetsWholeJobs: a topic that was named without copies gets none by a restore.
func TestNewlyNamedTopicGetsWholeJobs(t *testing.T) {
	t.Parallel()
	const copyRecord, copyHeaders = "errors.deadletterqueue.copy.record.enable", "ottla.deadletterqueue.copy.headers.enable"
	n, file := startSecured(t, "file://"+t.TempDir(), "root", nil), t.TempDir()+"/backup"
	const declared = "groups: {g: {errors.deadletterqueue.topic.name: dlq.g}}\nversion: 1\n"
	n.expect(declared, "apply -f - --yes", cli.ExitDone)
	n.awaitText("export", "dlq.g", true)
	n.expect(declared, "apply -f - --prune --yes", cli.ExitDone)
	n.expect("", "export", cli.ExitDone, copyRecord+`: "?true`, copyHeaders+`: "?true`)

	n.expect("", "config unset group g "+copyRecord, cli.ExitDone)
	n.expect("", "config set group g errors.deadletterqueue.topic.name=dlq.g share.delivery.count.limit=3", cli.ExitDone)
	n.awaitText("export", "count.limit", true)
	n.expect("", "backup "+file, cli.ExitDone)
	restored := startSecured(t, "file://"+t.TempDir(), "root", nil)
	restored.expect("", "restore --yes --skip records,users "+file, cli.ExitDone)
	restored.awaitText("export", "dlq.g", true)
	if exported := restored.expect("", "export", cli.ExitDone); strings.Contains(exported, "copy.") {
		t.Errorf("the topic begins to get copies:\n%s", exported)
	}
}
