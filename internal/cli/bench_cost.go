package cli

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/admin/loadtest"
	"ottla/internal/base/humanize"
	"ottla/internal/config"
	"ottla/internal/metadata"
)

// costOf says what a topic with the defaults of a configuration costs, and what remote storage
// saves, or would. It is empty if records are kept without limit.
func costOf(c *config.Config) string {
	t := c.Topic(map[string]string{"remote.storage.enable": "true"})
	replicas := metadata.SafeReplicas
	if c.LoneNode() {
		replicas = 1
	}
	u := loadtest.Usage{
		Rate: 1e6, Partitions: 1, Replicas: max(1, c.IntOr(config.DefaultFactorKey, replicas)), Kept: t.Duration("retention.ms"), KeptBytes: -1, Local: 24 * time.Hour,
		SegmentBytes: t.Bytes("segment.bytes"), SegmentAge: t.Duration("segment.ms"), Reads: 1,
	}
	if u.Kept <= u.Local || t.Long("retention.bytes") >= 0 {
		return ""
	}
	saving := "would cost %s with tiered storage"
	// By default the disks keep all that the store does, which saves nothing.
	if local := t.Duration("local.retention.ms"); c.Bool("remote.log.storage.system.enable") && local >= 0 && local < u.Kept {
		saving, u.Local = "costs %s if it has remote.storage.enable=true", local
	}
	cost := u.Cost(loadtest.AmazonPrices())
	return fmt.Sprintf("a topic that gets 1 MB/s costs %s dollars a month (%s on the disks of %s), and "+saving+" and %s on the disks; ottla bench cost estimates this for your topics and prices",
		money(cost.Disks), humanize.ExactMillis(u.Kept.Milliseconds()), humanize.Plural(u.Replicas, "broker"), money(cost.Tiered), humanize.ExactMillis(u.Local.Milliseconds()))
}

var costListing = listing[loadtest.TopicCost]{
	columns: []column[loadtest.TopicCost]{
		{title: "TOPIC", cell: func(c loadtest.TopicCost) string { return c.Topic }},
		{title: "WRITTEN", right: true, cell: func(c loadtest.TopicCost) string { return humanize.Bytes(c.Rate) + "/s" }},
		{title: "KEPT", right: true, cell: func(c loadtest.TopicCost) string { return retention(c.KeptMs) }},
		{title: "ON DISKS", right: true, cell: func(c loadtest.TopicCost) string { return humanize.Bytes(c.DiskBytes) }},
		{title: "A MONTH", right: true, cell: func(c loadtest.TopicCost) string { return money(c.Disks) }},
		{title: "OR ON DISKS", right: true, cell: func(c loadtest.TopicCost) string { return humanize.Bytes(c.HotBytes) }},
		{title: "AND IN A STORE", right: true, cell: func(c loadtest.TopicCost) string { return humanize.Bytes(c.ColdBytes) }},
		{title: "A MONTH", right: true, cell: func(c loadtest.TopicCost) string { return money(c.Tiered) }},
	},
	name:  func(c loadtest.TopicCost) string { return c.Topic },
	empty: "no topic has time-based retention",
}

func money(n float64) string { return strconv.FormatFloat(n, 'f', 2, 64) }

func (a *app) benchCost() *cobra.Command {
	var p loadtest.Prices
	amazon := loadtest.AmazonPrices()
	var keep, local, over string
	var reads float64
	return a.leaf(leaf{
		use: "cost [TOPIC…]", short: "Estimate the monthly storage cost of topics, with and without tiered storage.",
		example: "ottla bench cost\nottla bench cost logs --keep 90d --local 1d\nottla bench cost 'cdc-*' --disk 0.096 --store 0.0245 -o json",
		args:    cobra.ArbitraryArgs, complete: a.completeTopics, result: []loadtest.TopicCost{},
		flags: func(f *pflag.FlagSet) {
			f.StringVar(&keep, "keep", "", "retention time (default: the topic's retention.ms)")
			f.StringVar(&local, "local", "1d", "local retention time with tiered storage")
			f.StringVar(&over, "over", "7d", "time over which the rate is measured, up to now")
			f.Float64Var(&reads, "reads", 1, "how many times each remote record is read")
			f.Float64Var(&p.Disk, "disk", amazon.Disk, "price of a GiB of disk for a month")
			f.Float64Var(&p.Store, "store", amazon.Store, "price of a GiB in the object store for a month")
			f.Float64Var(&p.Put, "put", amazon.Put, "price of 1,000 PUT requests")
			f.Float64Var(&p.Get, "get", amazon.Get, "price of 1,000 GET requests")
		},
		run: func(ctx context.Context, args []string) error {
			spans := map[string]time.Duration{}
			for flag, text := range map[string]string{"keep": keep, "local": local, "over": over} {
				ms, err := config.ParseMilliseconds(cmp.Or(text, "0"))
				if err != nil || ms < 0 || text != "" && ms == 0 {
					return usagef("--%s %s: write a duration, such as 12h or 7d", flag, text)
				}
				spans[flag] = time.Duration(ms) * time.Millisecond
			}
			client, err := a.dial(ctx)
			if err != nil {
				return err
			}
			defer client.Close()
			adm := kadm.NewClient(client)
			topics, err := a.matchTopics(ctx, adm, args, false, false)
			if err != nil {
				return err
			}
			uses, compacted, err := loadtest.MeasureUsage(ctx, adm, topics, spans["over"])
			if err != nil {
				return err
			}
			for _, topic := range compacted {
				a.note("%s is skipped: it is compacted, and has no time-based retention", topic)
			}
			var rows []loadtest.TopicCost
			for _, topic := range uses {
				u := topic.Usage
				u.Kept, u.Local, u.Reads = cmp.Or(spans["keep"], u.Kept), spans["local"], reads
				if u.Kept < 0 && u.KeptBytes < 0 {
					a.note("%s has unlimited retention: set a retention time for the estimate with --keep", topic.Topic)
					continue
				}
				row := u.Cost(p)
				row.Topic = topic.Topic
				if row.KeptBytes > 0 {
					a.note("%s keeps less than its retention time: retention.bytes limits each partition to %s", topic.Topic, humanize.Bytes(row.KeptBytes))
				}
				rows = append(rows, row)
			}
			return costListing.show(a, rows)
		},
	})
}
