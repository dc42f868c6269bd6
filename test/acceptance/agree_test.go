//go:build slow

package acceptance

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla"
	"ottla/internal/admin"
	"ottla/internal/cli"
	"ottla/internal/console/pages"
)

// TestAgree asks the questions of operators at a cluster of three. The command line, the console
// and the metrics have to give the same answer.
//
// The first broker is also the controller, and coordinates all groups. It bears a load when the two
// others join.
func TestAgree(t *testing.T) {
	t.Parallel()
	c := &trio{t: t, dir: t.TempDir(), controller: freeAddress(t)}
	c.start(t, 1)
	c.client = c.dial(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	c.admin = kadm.NewClient(c.client)
	stopLoad := c.load()
	c.commit(t, "readers", "load", 0, 1) // makes __consumer_offsets, here
	c.start(t, 2)
	c.start(t, 3)

	t.Run("will the autoscaler act", c.autoscaler)
	t.Run("did the new brokers take their share, and why these moves", c.balance)
	stopLoad()
	t.Run("is a group behind, by how long", c.lag)
	t.Run("is the stream whole, and in order for a key", c.stream)
	t.Run("what does a setting buy", c.setting)
	t.Run("when is the disk full, and of what", c.disk)
	t.Run("is everything replicated", c.replication)
	t.Run("is anything wrong", c.wrong)
}

// A trio is a cluster of three brokers in this process.
type trio struct {
	t          *testing.T
	dir        string
	controller string           // where the first broker listens as the controller
	brokers    [3]*ottla.Broker // nil while it is stopped
	client     *kgo.Client      // writes to the partition that a record names
	admin      *kadm.Client
}

func (c *trio) start(t *testing.T, id int) {
	t.Helper()
	properties := map[string]string{
		"node.id": fmt.Sprint(id), "process.roles": "broker", "listeners": "PLAINTEXT://127.0.0.1:0", "controller.listener.names": "CONTROLLER",
		"controller.quorum.bootstrap.servers": c.controller, "ottla.console.listener": "127.0.0.1:0", "offsets.topic.num.partitions": "1", "offsets.topic.replication.factor": "1",
		"log.retention.check.interval.ms": "500", "ottla.autoscale.min.brokers": "4",
	}
	if id == 1 {
		properties["process.roles"], properties["listeners"] = "broker,controller", "PLAINTEXT://127.0.0.1:0,CONTROLLER://"+c.controller
	}
	b, err := ottla.Start(t.Context(), ottla.Config{Dir: filepath.Join(c.dir, fmt.Sprint(id)), Properties: properties})
	if err != nil {
		t.Fatal(err)
	}
	c.brokers[id-1] = b
	c.t.Cleanup(func() {
		if c.brokers[id-1] == b {
			c.stop(c.t, id)
		}
	})
}

func (c *trio) stop(t *testing.T, id int) {
	t.Helper()
	if err := c.brokers[id-1].Close(); err != nil {
		t.Error(err)
	}
	c.brokers[id-1] = nil
}

func (c *trio) dial(more ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	return clientOf(c.t, c.brokers[0].Addr(), append([]kgo.Opt{kgo.MetadataMinAge(50 * time.Millisecond)}, more...)...)
}

// topic makes a topic whose partitions have these replicas.
func (c *trio) topic(t *testing.T, name string, configs map[string]string, replicas ...[]int32) {
	t.Helper()
	req := kmsg.NewPtrCreateTopicsRequest()
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, -1, -1
	for i, on := range replicas {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(i), Replicas: on})
	}
	for key, value := range configs {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	req.Topics = append(req.Topics, topic)
	if resp, err := req.RequestWith(t.Context(), c.client); err != nil || resp.Topics[0].ErrorCode != 0 {
		t.Fatalf("create topic %s: %v, %+v", name, err, resp)
	}
}

func (c *trio) write(t *testing.T, records ...*kgo.Record) {
	t.Helper()
	if err := c.client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func (c *trio) commit(t *testing.T, group, topic string, partition int32, offset int64) {
	t.Helper()
	offsets := kadm.Offsets{}
	offsets.AddOffset(topic, partition, offset, -1)
	if err := c.admin.CommitAllOffsets(t.Context(), group, offsets); err != nil {
		t.Fatal(err)
	}
}

// load reads some 20 MB a second from the first broker, until it is stopped.
func (c *trio) load() (stop func()) {
	const partitions = 6
	c.topic(c.t, "load", nil, slices.Repeat([][]int32{{1}}, partitions)...)
	for partition := range int32(partitions) {
		c.write(c.t, &kgo.Record{Topic: "load", Partition: partition, Value: make([]byte, 900_000)})
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for ticks := time.Tick(250 * time.Millisecond); ctx.Err() == nil; <-ticks {
			client, err := kgo.NewClient(kgo.SeedBrokers(c.brokers[0].Addr()), kgo.ConsumeTopics("load"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
			if err != nil {
				c.t.Error(err)
				return
			}
			for read := 0; read < partitions && ctx.Err() == nil; {
				read += client.PollFetches(ctx).NumRecords()
			}
			client.Close()
		}
	}()
	stop = func() {
		cancel()
		<-ended
	}
	c.t.Cleanup(stop)
	return stop
}

// command runs a command with -o json, and returns the objects that it prints.
func command[T any](t *testing.T, c *trio, line string) (all []T) {
	t.Helper()
	var out, notes bytes.Buffer
	args := append(strings.Fields(line), "-o", "json", "-b", c.brokers[0].Addr())
	if code := cli.Run(t.Context(), cli.IO{Args: args, In: strings.NewReader(""), Out: &out, Err: &notes}); code != cli.ExitDone && code != cli.ExitCondition {
		t.Fatalf("ottla %s: exit %d: %s", line, code, &notes)
	}
	for decoder := json.NewDecoder(&out); decoder.More(); { // an object, several, or a list of them
		var printed json.RawMessage
		err := decoder.Decode(&printed)
		if err == nil && printed[0] != '[' {
			printed = slices.Concat([]byte("["), printed, []byte("]"))
		}
		var some []T
		if err = cmp.Or(err, json.Unmarshal(printed, &some)); err != nil {
			t.Fatalf("ottla %s: %v: %s", line, err, printed)
		}
		all = append(all, some...)
	}
	return all
}

// screen returns what a page of the console shows.
func screen[T any](t *testing.T, c *trio, path string) (shown T) {
	t.Helper()
	text := page(t, c.brokers[0], "/api/v1/"+path)
	if err := json.Unmarshal([]byte(text), &shown); err != nil {
		t.Fatalf("%s: %v: %s", path, err, text)
	}
	return shown
}

// scraped is what all brokers that run tell Prometheus at a moment.
type scraped string

func (c *trio) scrape(t *testing.T) scraped {
	t.Helper()
	all := ""
	for _, b := range c.brokers {
		if b != nil {
			all += metrics(t, b) + page(t, b, "/metrics/partitions")
		}
	}
	return scraped(all)
}

// sum adds up the series of a metric that have the labels, such as topic="t". It is NaN if there is
// none.
func (s scraped) sum(name string, labels ...string) float64 {
	sum := math.NaN()
	for line := range strings.Lines(string(s)) {
		series, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		if is, _, _ := strings.Cut(series, "{"); is != name || slices.ContainsFunc(labels, func(l string) bool { return !strings.Contains(series, l) }) {
			continue
		}
		v, err := strconv.ParseFloat(value, 64)
		if err != nil {
			continue // the test sees that something is missing
		}
		if math.IsNaN(sum) {
			sum = 0
		}
		sum += v
	}
	return sum
}

// agree asks for all three answers until they are the same, and as wanted if want is not empty.
// What they go by is up to some seconds old.
func agree(t *testing.T, want string, answers func() (command, screen, metric string)) {
	t.Helper()
	for deadline := time.After(2 * time.Minute); ; {
		command, screen, metric := answers()
		if command == screen && screen == metric && command == cmp.Or(want, command) {
			return
		}
		select {
		case <-time.After(200 * time.Millisecond):
		case <-deadline:
			t.Fatalf("the command says %s\n the screen says %s\n the metric says %s\n        wanted is %s", command, screen, metric, want)
		}
	}
}

// lag: a group stands still. Its coordinator has no replica of what it reads.
func (c *trio) lag(t *testing.T) {
	c.topic(t, "orders", nil, []int32{2}, []int32{3}, []int32{1})
	began := time.Now()
	for partition := range int32(3) {
		c.write(t, &kgo.Record{Topic: "orders", Partition: partition}, &kgo.Record{Topic: "orders", Partition: partition})
	}
	written := time.Now()
	c.commit(t, "flink", "orders", 0, 1)
	c.commit(t, "flink", "orders", 1, 0)
	c.commit(t, "flink", "orders", 2, 2)
	agree(t, "3 records", func() (string, string, string) {
		records := func(n any) string { return fmt.Sprint(n, " records") }
		return records(command[admin.GroupDetail](t, c, "group describe flink")[0].Lag), records(screen[pages.GroupDetail](t, c, "groups/flink").Lag),
			records(c.scrape(t).sum("ottla_group_lag_records", `group="flink"`, `topic="orders"`))
	})
	agree(t, "1 0 2", func() (string, string, string) { // the metrics name partitions at an address of their own
		of := func(partitions []admin.GroupPartition) string {
			return words(partitions[0].Lag, partitions[2].Lag, partitions[1].Lag)
		}
		told := c.scrape(t)
		lag := func(partition string) any {
			return told.sum("ottla_group_partition_lag_records", `group="flink"`, `partition="`+partition+`"`)
		}
		var shown []admin.GroupPartition
		for _, p := range screen[pages.GroupDetail](t, c, "groups/flink").Partitions {
			shown = append(shown, p.GroupPartition)
		}
		return of(command[admin.GroupDetail](t, c, "group describe flink")[0].Partitions), of(shown), words(lag("0"), lag("2"), lag("1"))
	})
	least := time.Since(written).Seconds() - 1 // brokers remember times to the second
	behind := []float64{*command[admin.GroupDetail](t, c, "group describe flink")[0].LagSeconds, *screen[pages.GroupDetail](t, c, "groups/flink").LagSeconds,
		c.scrape(t).sum("ottla_group_lag_seconds", `group="flink"`, `topic="orders"`)}
	most := time.Since(began).Seconds() + 1
	for i, who := range []string{"command", "screen", "metric"} {
		if !(behind[i] >= least-1 && behind[i] <= most) { // a screen shows what was a second ago
			t.Errorf("the %s says %v s behind; it is between %v and %v", who, behind[i], least, most)
		}
	}
}

// stream: of a table's changes, those of one row are read by its key.
func (c *trio) stream(t *testing.T) {
	c.topic(t, "changes", nil, []int32{2, 3}, []int32{3, 2})
	var want []string
	for i := range 60 {
		c.write(t, &kgo.Record{Topic: "changes", Partition: int32(i % 2), Key: fmt.Append(nil, "row-", i%6), Value: fmt.Append(nil, i)})
		if i%6 == 4 {
			want = append(want, fmt.Sprint(i))
		}
	}
	var read []string
	for _, r := range command[admin.Record](t, c, "consume changes --key row-4 -e") {
		read = append(read, *r.Value)
	}
	var found []admin.Record
	var whole int64
	for _, b := range c.search(t, "changes", "row-4") {
		whole, found = whole+b.Read, append(found, b.Records...)
	}
	slices.SortFunc(found, func(a, b admin.Record) int { return cmp.Compare(a.Offset, b.Offset) }) // all are of one partition
	var shown []string
	for _, r := range found {
		shown = append(shown, *r.Value)
	}
	equal(t, "the command", words(read), words(want))
	equal(t, "the screen", words(shown), words(want))
	received := c.scrape(t).sum("ottla_topic_received_records_total", `topic="changes"`)
	equal(t, "records by screen and metric", words(whole, received), "60 60")
}

// search returns what the console finds for a key.
func (c *trio) search(t *testing.T, topic, key string) (found []pages.Batch) {
	t.Helper()
	resp, err := http.Get(c.brokers[0].ConsoleURL() + "/api/v1/topics/" + topic + "/records?since=0&key=" + url.QueryEscape(key))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		data, ok := strings.CutPrefix(lines.Text(), "data: ")
		if !ok {
			continue
		}
		var b pages.Batch
		if err := json.Unmarshal([]byte(data), &b); err != nil {
			t.Fatal(err)
		}
		if found = append(found, b); b.Done {
			return found
		}
	}
	t.Fatalf("the search ended early: %v", lines.Err())
	return nil
}

// setting: a topic is to keep less than it has.
func (c *trio) setting(t *testing.T) {
	c.topic(t, "logs", map[string]string{"segment.bytes": "1048576"}, []int32{2})
	for range 8 {
		c.write(t, &kgo.Record{Topic: "logs", Value: bytes.Repeat([]byte("x"), 600_000)})
	}
	if changes := command[admin.Change](t, c, "config set topic logs retention.bytes=1000000 --yes"); len(changes) != 1 {
		t.Errorf("changed was %+v", changes)
	}
	start := func(partitions []admin.Partition) float64 { return float64(partitions[0].Start) }
	agree(t, "retention.bytes=1000000 of topic keeps 2", func() (string, string, string) {
		says := func(s admin.Setting, start float64) string {
			return fmt.Sprintf("%s=%s of %s keeps %v", s.Key, *s.Value, s.Source, 8-start)
		}
		set := command[admin.Setting](t, c, "config get topic logs retention.bytes")[0]
		shown := screen[pages.TopicDetail](t, c, "topics/logs")
		i := slices.IndexFunc(shown.Settings, func(s pages.Setting) bool { return s.Key == "retention.bytes" })
		return says(set, start(command[admin.TopicDetail](t, c, "topic describe logs")[0].Partitions)), says(shown.Settings[i].Setting, start(shown.Partitions)),
			says(set, c.scrape(t).sum("ottla_partition_start_offset", `topic="logs"`))
	})
}

// autoscaler: there are to be four brokers at least.
func (c *trio) autoscaler(t *testing.T) {
	agree(t, "4 the minimum is 4", func() (string, string, string) {
		said, shown := command[admin.BalanceStatus](t, c, "balance status")[0], screen[pages.Balance](t, c, "balance")
		return words(said.Wanted, said.WantedWhy), words(shown.Wanted, shown.WantedWhy), words(c.scrape(t).sum("ottla_autoscale_desired_brokers"), said.WantedWhy)
	})
	if asked := screen[map[string]int](t, c, "autoscale"); asked["desired"] != 4 {
		t.Errorf("an autoscaler is told %v", asked)
	}
}

// balance: the brokers that joined get partitions of the first.
func (c *trio) balance(t *testing.T) {
	var is admin.BalanceStatus
	agree(t, "", func() (string, string, string) {
		shares := func(brokers []admin.BrokerLoad) (said string) {
			for _, b := range brokers {
				said += fmt.Sprintf("broker %d sends %.6f of its share. ", b.ID, b.OutShare)
			}
			return said
		}
		var told []admin.BrokerLoad
		metrics := c.scrape(t)
		for id := range int32(3) {
			share := metrics.sum("ottla_broker_load_ratio", fmt.Sprintf(`broker="%d"`, id+1), `resource="out"`)
			if math.IsNaN(share) { // it sends nothing
				share = 0
			}
			told = append(told, admin.BrokerLoad{ID: id + 1, OutShare: share})
		}
		is = command[admin.BalanceStatus](t, c, "balance status")[0]
		return shares(is.Brokers), shares(screen[pages.Balance](t, c, "balance").Brokers), shares(told)
	})
	if b := is.Brokers[0]; b.DiskUsed > b.DiskSize*8/10 {
		t.Skip("no partitions move to a disk that is as full as that of this machine")
	}
	var moved []admin.Move
	agree(t, "", func() (string, string, string) {
		if moved = command[admin.Move](t, c, "balance history"); len(moved) == 0 {
			is = command[admin.BalanceStatus](t, c, "balance status")[0]
			return "nothing moved", is.State + ": " + is.Why, fmt.Sprint(is.Brokers)
		}
		said, bytes := "", int64(0)
		for _, m := range moved {
			said += fmt.Sprintf("%s-%d from %d to %d: %s, %s. ", m.Topic, m.Partition, m.From, m.To, m.Why, m.Outcome)
			if m.Outcome == "moved" {
				bytes += m.Bytes
			}
		}
		shown := ""
		for _, m := range screen[pages.Balance](t, c, "balance").Moved {
			shown += fmt.Sprintf("%s-%d from %d to %d: %s, %s. ", m.Topic, m.Partition, m.From, m.To, m.Why, m.Outcome)
		}
		return words(said, bytes), words(shown, bytes), words(said, int64(c.scrape(t).sum("ottla_balance_moved_bytes_total")))
	})
	if !slices.ContainsFunc(moved, func(m admin.Move) bool { return m.Topic == "load" && m.From == 1 && m.Outcome == "moved" }) {
		t.Errorf("moved was only %+v", moved)
	}
}

// disk: a topic grows, and its disk has less room.
func (c *trio) disk(t *testing.T) {
	c.topic(t, "grows", nil, []int32{3, 2})
	for range 2 {
		c.write(t, &kgo.Record{Topic: "grows", Value: bytes.Repeat([]byte("x"), 700_000)})
		var bytes int64
		agree(t, "", func() (string, string, string) {
			said := command[admin.Topic](t, c, "topic list grows")[0]
			shown := screen[pages.TopicDetail](t, c, "topics/grows")
			bytes = said.Bytes
			return words(said.Bytes, said.RemoteBytes), words(shown.Bytes, shown.RemoteBytes), words(int64(c.scrape(t).sum("ottla_topic_size_bytes", `topic="grows"`, `tier="local"`)), 0)
		})
		if bytes < 700_000 {
			t.Errorf("the topic has only %d bytes", bytes)
		}
	}
	agree(t, "", func() (string, string, string) {
		says := func(brokers []admin.Broker) (said string) {
			for _, b := range brokers {
				for _, d := range b.Dirs {
					said += fmt.Sprintf("%s has %d, free are %d. ", d.Path, d.Bytes, d.FreeBytes)
				}
			}
			return said
		}
		metric, told := "", c.scrape(t)
		for i := range c.brokers {
			path := filepath.Join(c.dir, fmt.Sprint(i+1))
			metric += fmt.Sprintf("%s has %d, free are %d. ", path, int64(told.sum("ottla_log_dir_bytes", path)), int64(told.sum("ottla_log_dir_free_bytes", path)))
		}
		return says(command[admin.Broker](t, c, "broker list")), says(screen[pages.Brokers](t, c, "brokers").Brokers), metric
	})
}

// replication: a follower stops.
func (c *trio) replication(t *testing.T) {
	c.topic(t, "safe", map[string]string{"min.insync.replicas": "2"}, []int32{1, 2}, []int32{1, 3}, []int32{3, 2})
	c.stop(t, 3)
	describe := func(partitions []admin.Partition) (said string) {
		for _, p := range partitions {
			if len(p.ISR) < len(p.Replicas) && p.Topic == "safe" {
				said += fmt.Sprintf("%d is %s, ", p.Partition, p.State())
			}
		}
		return said
	}
	agree(t, "1 is under-min-isr, 2 is under-min-isr, ", func() (string, string, string) {
		metric, told := "", c.scrape(t)
		for _, p := range []int{1, 2} {
			if told.sum("ottla_partition_under_replicated", `topic="safe"`, fmt.Sprintf(`partition="%d"`, p)) == 1 {
				metric += fmt.Sprintf("%d is under-min-isr, ", p)
			}
		}
		if under := told.sum("ottla_topic_under_min_isr_partitions", `topic="safe"`); under != 2 {
			metric = words(under, "are under min.insync.replicas")
		}
		return describe(command[admin.Partition](t, c, "partition list safe --under-replicated")), describe(screen[pages.TopicDetail](t, c, "topics/safe").Partitions), metric
	})
	agree(t, "", func() (string, string, string) {
		status, told := screen[pages.Overview](t, c, "cluster"), c.scrape(t)
		return words(len(command[admin.Partition](t, c, "partition list --under-replicated"))), words(status.UnderReplicated),
			words(told.sum("ottla_under_replicated_partitions") + told.sum("ottla_controller_offline_partitions")) // leaders tell of their own, and some have none
	})
	c.start(t, 3)
}

// wrong: a group has left a record waiting for an hour.
func (c *trio) wrong(t *testing.T) {
	c.topic(t, "old", nil, []int32{2})
	c.write(t, &kgo.Record{Topic: "old", Timestamp: time.Now().Add(-time.Hour)})
	c.stop(t, 2) // it forgets when the record came, and goes by its timestamp
	c.start(t, 2)
	agree(t, "late: Group idle is behind", func() (string, string, string) {
		c.commit(t, "idle", "old", 0, 0)
		problems := func(h admin.ClusterHealth) string {
			said := []string{}
			for _, p := range h.Problems {
				if strings.HasPrefix(p.Path, "/groups") {
					said = append(said, p.What)
				}
			}
			return "late: " + strings.Join(said, ", ")
		}
		var late, scraped []string
		for _, b := range c.brokers { // any of them may coordinate the group by now
			scraped = append(scraped, metrics(t, b))
		}
		for _, m := range regexp.MustCompile(`(?m)^ottla_late_groups\{group="(.*)",problem="group_(.*)"\} 1$`).FindAllStringSubmatch(strings.Join(scraped, "\n"), -1) {
			late = append(late, fmt.Sprintf("Group %s is %s", m[1], m[2]))
		}
		metric := "late: " + strings.Join(late, ", ")
		if n := c.scrape(t).sum("ottla_problems", `problem="group_`); n != float64(len(late)) {
			metric = words(n, "problems")
		}
		return problems(command[admin.ClusterHealth](t, c, "cluster health")[0]), problems(screen[pages.Overview](t, c, "cluster").ClusterHealth), metric
	})
}
