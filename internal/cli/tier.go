package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"ottla/internal/base/humanize"
	"ottla/internal/base/uuid"
	"ottla/internal/objstore"
	"ottla/internal/tiered"
)

// The tier commands speak to an object store. Only restore asks brokers, too.

func (a *app) tier() *cobra.Command {
	return group("tier", "Tiered storage: check an object store, list its contents, restore topics, undelete records.", offline(a.tierCheck()), offline(a.tierList()), a.tierRestore(), a.tierUndelete())
}

const storeURLs = "s3://BUCKET/PREFIX?endpoint=HTTPS://…, azblob://CONTAINER/PREFIX?account=NAME or file:///DIR"

// A StoredTopicRow is what an object store has of a topic.
type StoredTopicRow struct {
	Topic      string    `json:"topic"`
	ID         uuid.UUID `json:"id" doc:"topic id; a recreated topic has a new one"`
	Partitions int       `json:"partitions" doc:"partitions with at least one segment"`
	Segments   int       `json:"segments" doc:"complete segments"`
	Unfinished int       `json:"unfinished" doc:"segments whose copy or deletion is in progress, or was interrupted"`
	Bytes      int64     `json:"bytes"`
	Newest     time.Time `json:"newest" doc:"time of the last write"`
}

var storedTopics = listing[StoredTopicRow]{
	columns: []column[StoredTopicRow]{
		{title: "TOPIC", cell: func(t StoredTopicRow) string { return t.Topic }},
		{title: "ID", cell: func(t StoredTopicRow) string { return t.ID.String() }},
		{title: "PARTITIONS", right: true, cell: func(t StoredTopicRow) string { return humanize.Count(t.Partitions) }},
		{title: "SEGMENTS", right: true, cell: func(t StoredTopicRow) string { return humanize.Count(t.Segments) }},
		{title: "UNFINISHED", right: true, cell: func(t StoredTopicRow) string { return humanize.Count(t.Unfinished) }},
		{title: "SIZE", right: true, cell: func(t StoredTopicRow) string { return humanize.Bytes(t.Bytes) }},
		{title: "NEWEST", cell: func(t StoredTopicRow) string { return t.Newest.UTC().Format(time.RFC3339) }},
	},
	name:  func(t StoredTopicRow) string { return t.Topic },
	empty: "the store has no remote segments",
}

func (a *app) tierList() *cobra.Command {
	return a.leaf(leaf{
		use: "list URL", short: "List the topics in a tiered storage object store, including those written by Apache Kafka with Aiven's plugin.",
		example: "ottla tier list 's3://logs/cold?region=eu-central-1'",
		args:    cobra.ExactArgs(1), result: []StoredTopicRow{},
		run: func(ctx context.Context, args []string) error {
			store, err := objstore.Open(args[0])
			if err != nil {
				return usagef("tier list: %v (%s)", err, storeURLs)
			}
			topics, err := tiered.StoredTopics(ctx, store)
			if err != nil {
				return fmt.Errorf("%s: %w", args[0], err)
			}
			rows := make([]StoredTopicRow, len(topics))
			for i, t := range topics {
				rows[i] = StoredTopicRow{Topic: t.Topic, ID: t.TopicID, Partitions: t.Partitions, Segments: t.Segments, Unfinished: t.Unfinished, Bytes: t.Bytes, Newest: t.Newest}
			}
			return storedTopics.show(a, rows)
		},
	})
}
