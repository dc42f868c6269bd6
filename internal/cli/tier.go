package cli

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"ottla/internal/base/humanize"
	"ottla/internal/base/uuid"
	"ottla/internal/objstore"
	"ottla/internal/tiered"
)

// The tier commands speak to an object store. Only restore asks brokers, too.

func (a *app) tier() *cobra.Command {
	return group("tier", "Tiered storage: check an object store, list its contents, restore topics from it.", offline(a.tierCheck()), offline(a.tierList()), a.tierRestore(), a.tierUndelete())
}

const storeURLs = "s3://BUCKET/PREFIX?endpoint=HTTPS://… or file:///DIR"

// A StoreStep is something that was tried with an object store.
type StoreStep struct {
	Step    string  `json:"step"`
	Bytes   int64   `json:"bytes"`
	Seconds float64 `json:"seconds"`
}

var storeSteps = listing[StoreStep]{
	columns: []column[StoreStep]{
		{title: "STEP", cell: func(s StoreStep) string { return s.Step }},
		{title: "TIME", right: true, cell: func(s StoreStep) string { return fmt.Sprintf("%.0f ms", s.Seconds*1000) }},
		{title: "SPEED", right: true, cell: func(s StoreStep) string {
			if s.Bytes < 1<<20 {
				return ""
			}
			return humanize.Bytes(float64(s.Bytes)/s.Seconds) + "/s"
		}},
	},
	name: func(s StoreStep) string { return s.Step },
}

func (a *app) tierCheck() *cobra.Command {
	return a.leaf(leaf{
		use: "check URL", short: "Test an object store for tiered storage: write, read, list and delete an object.",
		example: "ottla tier check 's3://logs/cold?endpoint=https://oss-eu-central-1.aliyuncs.com'\nottla tier check file:///mnt/shared/cold",
		args:    cobra.ExactArgs(1), result: []StoreStep{},
		run: func(ctx context.Context, args []string) error {
			store, err := objstore.Open(args[0])
			if err != nil {
				return usagef("tier check: %v (%s)", err, storeURLs)
			}
			steps, err := tryStore(ctx, store)
			if err != nil {
				return fmt.Errorf("%s: %w", args[0], err)
			}
			if err := storeSteps.show(a, steps); err != nil {
				return err
			}
			a.note("the store works")
			return nil
		},
	})
}

// tryStore uses a store as a broker does, with an object of its own. It leaves nothing behind.
func tryStore(ctx context.Context, store objstore.Store) (steps []StoreStep, err error) {
	name := "ottla-check-" + uuid.Random().String()
	data := make([]byte, 20<<20) // a service gets it in two parts
	rand.Read(data)
	defer func() {
		if err != nil {
			store.Delete(context.WithoutCancel(ctx), name) // what went wrong is known
		}
	}()
	read := func(off, n int64) error {
		r, err := store.Get(ctx, name, off, n)
		if err != nil {
			return err
		}
		defer r.Close()
		got, err := io.ReadAll(r)
		if err == nil && !bytes.Equal(got, data[off:off+n]) {
			err = errors.New("the store returned different bytes than were written")
		}
		return err
	}
	for _, step := range []struct {
		what  string
		bytes int
		do    func() error
	}{
		{"write", len(data), func() error { return store.Put(ctx, name, bytes.NewReader(data), int64(len(data))) }},
		{"read", len(data), func() error { return read(0, int64(len(data))) }},
		{"read a part", 1 << 10, func() error { return read(17<<20, 1<<10) }},
		{"find", 0, func() error {
			for o, err := range store.List(ctx, name) {
				if err != nil || o.Size == int64(len(data)) {
					return err
				}
			}
			return errors.New("the store does not list the object that was written")
		}},
		{"delete", 0, func() error { return store.Delete(ctx, name) }},
	} {
		began := time.Now()
		if err := step.do(); err != nil {
			return nil, fmt.Errorf("%s: %w", step.what, err)
		}
		steps = append(steps, StoreStep{Step: step.what, Bytes: int64(step.bytes), Seconds: time.Since(began).Seconds()})
	}
	return steps, nil
}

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
