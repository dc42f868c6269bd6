package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
	"ottla/internal/objstore"
	"ottla/internal/tiered"
)

const versionedWarning = "warning: the store has versioning enabled, so deleted segments remain as old versions, readable and billed. " +
	"Disable versioning, or add a lifecycle rule that expires noncurrent versions and delete markers"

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
		use: "check URL", short: "Test an object store for tiered storage, with every kind of write, read, listing and deletion that a broker uses.",
		example: "ottla tier check 's3://logs/cold?endpoint=https://oss-eu-central-1.aliyuncs.com'\nottla tier check 'azblob://logs/cold?account=example'\nottla tier check file:///mnt/shared/cold",
		args:    cobra.ExactArgs(1), result: []StoreStep{},
		run: func(ctx context.Context, args []string) error {
			store, err := objstore.Open(args[0])
			if err != nil {
				return usagef("tier check: %v (%s)", err, storeURLs)
			}
			result, err := objstore.Check(ctx, store)
			if err != nil {
				return fmt.Errorf("%s: %w", args[0], err)
			}
			began := time.Now()
			owners, err := tiered.CheckListing(ctx, store)
			if err != nil {
				return fmt.Errorf("%s: %w", args[0], err)
			}
			result.Steps = append(result.Steps, objstore.CheckStep{Name: "list the root", Duration: time.Since(began)})
			steps := make([]StoreStep, len(result.Steps))
			for i, s := range result.Steps {
				steps[i] = StoreStep{Step: s.Name, Bytes: s.Bytes, Seconds: s.Duration.Seconds()}
			}
			if err := storeSteps.show(a, steps); err != nil {
				return err
			}
			if result.Versioned {
				a.note(versionedWarning)
			}
			for _, id := range owners {
				a.note("cluster %s uses the store; any other needs another prefix", quote.Text(id))
			}
			a.note("the store works")
			return nil
		},
	})
}
