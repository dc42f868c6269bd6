package cli

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/config"
	"ottla/internal/protocol/records"
)

// A TopicCost is what the disks of a topic cost in a month, and what they would if its old segments
// were in an object store.
type TopicCost struct {
	Topic     string  `json:"topic"`
	Rate      float64 `json:"bytes_per_second" doc:"written, on average"`
	KeptMs    int64   `json:"kept_ms" doc:"how long records are kept"`
	LocalMs   int64   `json:"local_ms" doc:"how long they would stay on the disks"`
	DiskBytes int64   `json:"disk_bytes" doc:"on the disks of all replicas, without an object store"`
	HotBytes  int64   `json:"hot_bytes" doc:"on the disks of all replicas, with one"`
	ColdBytes int64   `json:"cold_bytes" doc:"in the object store"`
	Disks     float64 `json:"cost_disks" doc:"of a month without an object store, in the currency of the prices"`
	Tiered    float64 `json:"cost_tiered" doc:"of a month with one: disks, store and requests"`
}

// prices are what providers ask, in any currency.
type prices struct {
	disk, store float64 // a GiB for a month
	put, get    float64 // 1,000 requests
}

// amazon has the prices of gp3 and S3 Standard, in dollars.
var amazon = prices{disk: 0.08, store: 0.023, put: 0.005, get: 0.0004}

// usage is what the cost of a topic follows from.
type usage struct {
	rate         float64 // bytes a second, of all partitions
	partitions   int
	replicas     int
	kept, local  time.Duration
	segmentBytes int64
	segmentAge   time.Duration // at which a segment is full, whatever its size
	reads        float64       // how often old records are read
}

const month = 30 * 24 * time.Hour

// cost works out a month. A segment is given up as a whole, and copied when it is full, so records
// stay half a segment longer than they have to, on average.
func (u usage) cost(p prices) (c TopicCost) {
	seconds := func(d time.Duration) float64 { return max(d, 0).Seconds() }
	fills := seconds(u.segmentAge)
	if u.rate > 0 {
		fills = min(fills, float64(u.segmentBytes)*float64(u.partitions)/u.rate)
	}
	kept := seconds(u.kept) + fills/2
	hot := min(seconds(u.local)+fills/2, kept)
	disk, hotBytes, cold := u.rate*kept*float64(u.replicas), u.rate*hot*float64(u.replicas), u.rate*kept
	segments := float64(u.partitions) * month.Seconds() / max(fills, 1)
	size := u.rate * fills / float64(max(u.partitions, 1))
	const part, extent = 16 << 20, 8 << 20 // bytes of a request that writes, and of one that reads
	puts := 3.0
	if size > part {
		puts += 1 + math.Ceil(size/part)
	}
	gets := u.reads * u.rate * month.Seconds() / extent
	const gib = 1 << 30
	return TopicCost{
		Rate: u.rate, KeptMs: u.kept.Milliseconds(), LocalMs: u.local.Milliseconds(), DiskBytes: int64(disk), HotBytes: int64(hotBytes), ColdBytes: int64(cold),
		Disks:  disk / gib * p.disk,
		Tiered: hotBytes/gib*p.disk + cold/gib*p.store + segments*puts/1000*p.put + gets/1000*p.get,
	}
}

// costOf says what a topic with the defaults of a configuration costs, and what remote storage
// saves, or would. It is empty if records are kept without limit.
func costOf(c *config.Config) string {
	t := c.Topic(map[string]string{"remote.storage.enable": "true"})
	u := usage{
		rate: 1e6, partitions: 1, replicas: max(1, c.Int("default.replication.factor")), kept: t.Duration("retention.ms"), local: 24 * time.Hour,
		segmentBytes: t.Bytes("segment.bytes"), segmentAge: t.Duration("segment.ms"), reads: 1,
	}
	if u.kept <= u.local || t.Long("retention.bytes") >= 0 {
		return ""
	}
	saving := "would cost %s with remote storage"
	if c.Bool("remote.log.storage.system.enable") {
		saving = "costs %s if it has remote.storage.enable=true"
		if local := t.Duration("local.retention.ms"); local >= 0 {
			u.local = min(local, u.kept)
		} else {
			u.local = u.kept // that is the default
		}
	}
	cost := u.cost(amazon)
	return fmt.Sprintf("a topic that gets 1 MB/s costs %s dollars a month (%s on the disks of %s), and "+saving+" and %s on the disks; ottla bench cost reckons with your topics and prices",
		money(cost.Disks), span(u.kept), plenty(u.replicas, "broker"), money(cost.Tiered), span(u.local))
}

var costListing = listing[TopicCost]{
	columns: []column[TopicCost]{
		{title: "TOPIC", cell: func(c TopicCost) string { return c.Topic }},
		{title: "WRITTEN", right: true, cell: func(c TopicCost) string { return size(c.Rate) + "/s" }},
		{title: "KEPT", right: true, cell: func(c TopicCost) string { return retention(c.KeptMs) }},
		{title: "ON DISKS", right: true, cell: func(c TopicCost) string { return size(c.DiskBytes) }},
		{title: "A MONTH", right: true, cell: func(c TopicCost) string { return money(c.Disks) }},
		{title: "OR ON DISKS", right: true, cell: func(c TopicCost) string { return size(c.HotBytes) }},
		{title: "AND IN A STORE", right: true, cell: func(c TopicCost) string { return size(c.ColdBytes) }},
		{title: "A MONTH", right: true, cell: func(c TopicCost) string { return money(c.Tiered) }},
	},
	name:  func(c TopicCost) string { return c.Topic },
	empty: "no topic has records that are kept for a time",
}

func money(n float64) string { return strconv.FormatFloat(n, 'f', 2, 64) }

func (a *app) benchCost() *cobra.Command {
	var p prices
	var keep, local, over string
	var reads float64
	return a.leaf(leaf{
		use: "cost [TOPIC…]", short: "Work out what topics cost in a month, with and without an object store for old segments.",
		example: "ottla bench cost\nottla bench cost logs --keep 90d --local 1d\nottla bench cost 'cdc-*' --disk 0.096 --store 0.0245 -o json",
		args:    cobra.ArbitraryArgs, complete: a.completeTopics, result: []TopicCost{},
		flags: func(f *pflag.FlagSet) {
			f.StringVar(&keep, "keep", "", "how long records are kept; the topic's retention.ms if it is not given")
			f.StringVar(&local, "local", "1d", "how long they stay on the disks")
			f.StringVar(&over, "over", "7d", "time over which the rate is measured, up to now")
			f.Float64Var(&reads, "reads", 1, "how often old records are read")
			f.Float64Var(&p.disk, "disk", amazon.disk, "price of a GiB of disk for a month")
			f.Float64Var(&p.store, "store", amazon.store, "price of a GiB in the object store for a month")
			f.Float64Var(&p.put, "put", amazon.put, "price of 1,000 requests that write")
			f.Float64Var(&p.get, "get", amazon.get, "price of 1,000 requests that read")
		},
		run: func(ctx context.Context, args []string) error {
			spans := map[string]time.Duration{}
			for flag, text := range map[string]string{"keep": keep, "local": local, "over": over} {
				ms, err := config.ParseMilliseconds(cmp.Or(text, "0"))
				if err != nil || ms < 0 || text != "" && ms == 0 {
					return usagef("--%s %s: write a time, such as 12h or 7d", flag, text)
				}
				spans[flag] = time.Duration(ms) * time.Millisecond
			}
			client, err := a.dial(ctx)
			if err != nil {
				return err
			}
			defer client.Close()
			uses, err := a.usages(ctx, client, args, spans["over"])
			if err != nil {
				return err
			}
			var rows []TopicCost
			for _, topic := range uses {
				u := topic.usage
				u.kept, u.local, u.reads = cmp.Or(spans["keep"], u.kept), spans["local"], reads
				if u.kept < 0 {
					a.note("%s is kept without limit: --keep says for how long to reckon", topic.name)
					continue
				}
				row := u.cost(p)
				row.Topic = topic.name
				rows = append(rows, row)
			}
			return costListing.show(a, rows)
		},
	})
}

// A topicUsage is the usage of a topic, as far as the cluster knows it.
type topicUsage struct {
	name string
	usage
}

// usages finds out how topics are used. It leaves out those that only keep the last value of each
// key.
func (a *app) usages(ctx context.Context, client *kgo.Client, patterns []string, over time.Duration) (uses []topicUsage, err error) {
	adm := kadm.NewClient(client)
	topics, err := a.matchTopics(ctx, adm, patterns, false, false)
	topics = slices.DeleteFunc(topics, func(t kadm.TopicDetail) bool { return t.Topic == records.RemoteTopic })
	if err != nil || len(topics) == 0 {
		return nil, err
	}
	var names []string
	for _, t := range topics {
		names = append(names, t.Topic)
	}
	m, err := measure(ctx, adm, names, over)
	if err != nil {
		return nil, admin.Failed("ask for offsets and sizes", err, "", "")
	}
	configs, err := adm.DescribeTopicConfigs(ctx, names...)
	if err != nil {
		return nil, admin.Failed("ask for the topics' settings", err, "", "")
	}
	settings := map[string]map[string]string{}
	for _, c := range configs {
		settings[c.Name] = map[string]string{}
		for _, s := range c.Configs {
			settings[c.Name][s.Key] = s.MaybeValue()
		}
	}
	for _, t := range topics {
		s := settings[t.Topic]
		if s["cleanup.policy"] == "compact" {
			a.note("%s keeps the last value of each key, whatever its age", t.Topic)
			continue
		}
		segmentBytes, _ := strconv.ParseInt(s["segment.bytes"], 10, 64) // the broker wrote it
		uses = append(uses, topicUsage{t.Topic, usage{rate: m.rate(t), partitions: len(t.Partitions), replicas: t.Partitions.NumReplicas(),
			kept: timeOf(s["retention.ms"]), segmentAge: timeOf(s["segment.ms"]), segmentBytes: segmentBytes}})
	}
	return uses, nil
}

// timeOf returns the value of a setting that is a time. It may be longer than a Duration can be.
func timeOf(ms string) time.Duration {
	n, _ := strconv.ParseInt(ms, 10, 64) // the broker wrote it
	return time.Duration(min(n, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
}

// measured has what the rate of topics follows from.
type measured struct {
	now               time.Time
	since, here, ends kadm.ListedOffsets // of the time that counts, of the leaders' disks, of the logs
	dirs              kadm.DescribedAllLogDirs
}

func measure(ctx context.Context, adm *kadm.Client, topics []string, over time.Duration) (m measured, err error) {
	m.now = time.Now()
	if m.since, err = adm.ListOffsetsAfterMilli(ctx, m.now.Add(-over).UnixMilli(), topics...); err != nil {
		return m, err
	}
	if m.here, err = adm.ListLocalLogStartOffsets(ctx, topics...); err != nil {
		return m, err
	}
	if m.ends, err = adm.ListEndOffsets(ctx, topics...); err != nil {
		return m, err
	}
	m.dirs, err = adm.DescribeAllLogDirs(ctx, nil)
	return m, err
}

// rate returns the bytes that were written to a topic each second: its records of the time that
// counts, with the average size of those on the leaders' disks.
func (m *measured) rate(t kadm.TopicDetail) float64 {
	var bytes, records, written float64
	first := m.now
	for id, p := range t.Partitions {
		end, _ := m.ends.Lookup(t.Topic, id)
		here, _ := m.here.Lookup(t.Topic, id)
		since, _ := m.since.Lookup(t.Topic, id)
		if d, ok := m.dirs[p.Leader].LookupPartition(t.Topic, id); ok {
			bytes, records = bytes+float64(d.Size), records+float64(end.Offset-here.Offset)
		}
		if since.Timestamp >= 0 { // else nothing was written
			written += float64(end.Offset - since.Offset)
			if at := time.UnixMilli(since.Timestamp); at.Before(first) {
				first = at
			}
		}
	}
	if took := m.now.Sub(first).Seconds(); took > 0 && records > 0 {
		return written / took * bytes / records
	}
	return 0
}
