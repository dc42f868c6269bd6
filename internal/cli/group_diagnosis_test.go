package cli_test

import (
	"encoding/json"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla"
	"ottla/internal/console/pages"
	"ottla/test/testenv"
	"ottla/test/testnode"
)

func startWithConsole(t *testing.T) *ottla.Broker {
	t.Helper()
	return startBroker(t, ottla.Config{Properties: map[string]string{"ottla.console.listener": "127.0.0.1:0", "group.initial.rebalance.delay.ms": "0",
		"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1"}})
}

func connect(t *testing.T, b *ottla.Broker, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(b.Addr()))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

func groupPage(t *testing.T, b *ottla.Broker, group string) (page pages.GroupDetail) {
	t.Helper()
	resp, err := http.Get(b.ConsoleURL() + "/api/v1/groups/" + group)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if err := json.NewDecoder(resp.Body).Decode(&page); err != nil {
		t.Fatal(err)
	}
	return page
}

// TestLagIsWhatCanBeRead, in the command, the metrics and the console alike: neither a marker, nor
// an aborted or deleted record, nor a partition without a commit counts. While that partition has
// records, the stopped group's lag is unknown. An open transaction is named.
func TestLagIsWhatCanBeRead(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	b := startWithConsole(t)
	command(t, b.Addr(), "", "topic", "create", "t", "-p", "3")
	command(t, b.Addr(), "1\n2\n3\n", "produce", "t", "-p", "1")
	command(t, b.Addr(), "1\n2\n3\n", "produce", "t", "-p", "2")
	producer := connect(t, b, kgo.TransactionalID("billing"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	write := func() {
		if err := producer.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	for _, outcome := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort} {
		write()
		if err := producer.EndTransaction(t.Context(), outcome); err != nil {
			t.Fatal(err)
		}
	}
	command(t, b.Addr(), "", "group", "seek", "g", "t:0,1", "--to-offset", "1", "--yes")
	command(t, b.Addr(), "", "topic", "trim", "t", "-p", "1", "--all", "--yes")
	testnode.Await(t, "the abort marker", func() bool { return describe(t, b.Addr()).Partitions[0].End == 4 })

	if metrics := scrape(t, b.ConsoleURL()); describe(t, b.Addr()).Lag != -1 || strings.Contains(metrics, `ottla_group_lag_records{group="g"`) {
		t.Errorf("the lag is %d, and the metrics are %s", describe(t, b.Addr()).Lag, metrics)
	}
	testnode.Await(t, "the page", func() bool {
		return strings.Contains(groupPage(t, b, "g").Answer.Text, "no offset in 1 of 3 partitions")
	})
	command(t, b.Addr(), "", "topic", "trim", "t", "-p", "2", "--all", "--yes")

	command(t, b.Addr(), "", "group", "describe", "g", "--max-lag", "0", "--max-behind", "0s")
	if metrics := scrape(t, b.ConsoleURL()); !strings.Contains(metrics, `ottla_group_lag_records{group="g",topic="t"} 0`+"\n") ||
		!strings.Contains(metrics, `ottla_group_lag_seconds{group="g",topic="t"} 0`+"\n") {
		t.Error(metrics)
	}
	testnode.Await(t, "the page", func() bool {
		page := groupPage(t, b, "g")
		return page.Answer.Text == "The group has no lag." && page.Partitions[2].Lag == -1
	})

	write()
	waits := regexp.MustCompile(`(?m)^waits for the transaction of billing, which has been open for .*, at offset 4 in partition 0 of t$`)
	testnode.Await(t, "the wait", func() bool { return waits.MatchString(command(t, b.Addr(), "", "group", "describe", "g")) })
}

// TestRebalancesAreShown: a member leaves without a reason after its poll interval, and joins again
// on the same connection, as librdkafka does. The command and the page say what that means.
func TestRebalancesAreShown(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	b := startWithConsole(t)
	client := connect(t, b, kgo.ClientID("slow"))
	for i := range 4 {
		join := kmsg.NewPtrJoinGroupRequest()
		join.Group, join.SessionTimeoutMillis, join.RebalanceTimeoutMillis, join.ProtocolType = "g", 30_000, 1000, "consumer"
		join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
		joined, err := join.RequestWith(t.Context(), client)
		if err == nil {
			join.MemberID = joined.MemberID
			joined, err = join.RequestWith(t.Context(), client)
		}
		if err == nil {
			_, err = client.Request(t.Context(), &kmsg.SyncGroupRequest{Group: "g", MemberID: join.MemberID, Generation: joined.Generation,
				ProtocolType: joined.ProtocolType, Protocol: joined.Protocol})
		}
		if err != nil || joined.ErrorCode != 0 {
			t.Fatal(joined, err)
		}
		if i == 3 {
			break
		}
		began := time.Now()
		testnode.Await(t, "the end of the poll interval", func() bool { return time.Since(began) > time.Second })
		if _, err := client.Request(t.Context(), &kmsg.LeaveGroupRequest{Group: "g", Members: []kmsg.LeaveGroupRequestMember{{MemberID: join.MemberID}}}); err != nil {
			t.Fatal(err)
		}
	}
	const why = `a member left and came back without a restart, so it probably exceeded max.poll.interval.ms \(1s\)`
	want := regexp.MustCompile(`(?m)^REBALANCED +TOOK +MEMBER +HOST +WHY\n.* slow +127.0.0.1 +` + why + `\n.* slow +127.0.0.1 +a member left\n`)
	if text := command(t, b.Addr(), "", "group", "describe", "g"); !want.MatchString(text) {
		t.Error(text)
	}
	page := groupPage(t, b, "g")
	if len(page.Rebalances) != 5 || page.Rebalances[0].Cause != "returned" || !strings.HasPrefix(page.Answer.Text, "Group g keeps rebalancing.") ||
		!strings.Contains(page.Answer.Text, "member slow on 127.0.0.1") || !strings.Contains(page.Answer.Text, "Raise max.poll.interval.ms") {
		t.Errorf("%+v", page)
	}
	if metrics := scrape(t, b.ConsoleURL()); !strings.Contains(metrics, `ottla_late_groups{group="g",problem="group_rebalancing"} 1`) {
		t.Error(metrics)
	}
}
