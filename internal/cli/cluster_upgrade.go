package cli

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/protocol"
)

// A FeatureChange is a new level of a feature.
type FeatureChange struct {
	Name string `json:"name"`
	From int16  `json:"from"`
	To   int16  `json:"to"`
}

func (c FeatureChange) line() (name, line string) {
	level := func(n int16) string {
		if c.Name == protocol.FeatureMetadataVersion {
			if s := protocol.MetadataVersion(n).String(); s != "" {
				return s
			}
		}
		return number(n)
	}
	return c.Name, fmt.Sprintf("%s from %s to %s", c.Name, level(c.From), level(c.To))
}

func (a *app) clusterUpgrade() *cobra.Command {
	var metadata string
	return a.leaf(leaf{
		use: "upgrade", short: "Use what all brokers support now, after each got a new release. From then on the old release does not start any more.",
		example: "ottla cluster upgrade --dry-run\nottla cluster upgrade\nottla cluster upgrade --metadata 4.3",
		args:    cobra.NoArgs, result: []FeatureChange{},
		flags: func(f *pflag.FlagSet) {
			f.StringVar(&metadata, "metadata", "", "only raise metadata.version, and to this `release`")
			a.changes(f)
		},
		run: func(ctx context.Context, _ []string) error {
			client, err := a.dial(ctx)
			if err != nil {
				return err
			}
			defer client.Close()
			changes, err := raisable(ctx, client)
			if err != nil {
				return err
			}
			if metadata != "" {
				level, ok := protocol.ParseMetadataVersion(metadata)
				if !ok {
					return usagef("--metadata %s: there is no such release; write one like 4.4", metadata)
				}
				one := FeatureChange{Name: protocol.FeatureMetadataVersion, To: int16(level)}
				for _, c := range changes {
					if c.Name == one.Name {
						one.From = c.From
					}
				}
				changes = []FeatureChange{one}
			}
			if len(changes) == 0 {
				a.note("the cluster uses all that its brokers support")
				return lines(a, changes, FeatureChange.line)
			}
			for _, c := range changes {
				_, line := c.line()
				a.note("%s", line)
			}
			agreed, err := a.confirm("raise them, for good")
			if err != nil || !agreed {
				return err
			}
			return a.raise(ctx, client, changes)
		},
	})
}

// raisable returns the features that could have a higher level, with the highest that every broker
// supports.
func raisable(ctx context.Context, client *kgo.Client) ([]FeatureChange, error) {
	brokers, err := kadm.NewClient(client).ListBrokers(ctx)
	if err != nil {
		return nil, admin.Failed("list the brokers", err, "", "")
	}
	var common []Feature
	for i, b := range brokers {
		supported, err := askFeatures(ctx, client, client.Broker(int(b.NodeID)))
		if err != nil {
			return nil, admin.Failed(fmt.Sprintf("ask broker %d for its features", b.NodeID), err, "", "start it first: it has to support what is used")
		}
		own := map[string]int16{}
		for _, f := range supported {
			if own[f.Name] = f.Max; i == 0 {
				common = append(common, f)
			}
		}
		for j := range common {
			common[j].Max = min(common[j].Max, own[common[j].Name])
		}
	}
	var changes []FeatureChange
	for _, f := range common {
		if f.Max > f.Finalized && f.Name != protocol.FeatureKRaftVersion {
			changes = append(changes, FeatureChange{f.Name, f.Finalized, f.Max})
		}
	}
	return changes, nil
}

// raise changes the levels, that of metadata.version first: others may need it.
func (a *app) raise(ctx context.Context, client *kgo.Client, changes []FeatureChange) error {
	slices.SortStableFunc(changes, func(a, b FeatureChange) int {
		isFirst := func(c FeatureChange) int {
			if c.Name == protocol.FeatureMetadataVersion {
				return 0
			}
			return 1
		}
		return isFirst(a) - isFirst(b)
	})
	for _, c := range changes {
		const upgradeOnly = 1
		u := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
		u.Feature, u.MaxVersionLevel, u.UpgradeType = c.Name, c.To, upgradeOnly
		req := kmsg.NewPtrUpdateFeaturesRequest()
		req.TimeoutMillis, req.FeatureUpdates = int32(a.timeout.Milliseconds()), append(req.FeatureUpdates, u)
		resp, err := req.RequestWith(ctx, client)
		if err != nil {
			return admin.Failed("raise "+c.Name, err, "", "")
		}
		if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
			return admin.Failed("raise "+c.Name, err, deref(resp.ErrorMessage), "ottla cluster features shows the levels")
		}
	}
	return lines(a, changes, FeatureChange.line)
}
