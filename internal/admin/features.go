package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
)

// A Feature is a feature of the cluster with its levels.
type Feature struct {
	Name      string `json:"name"`
	Finalized int16  `json:"finalized" doc:"the level in effect; 0 is off"`
	Min       int16  `json:"min" doc:"lowest level that the queried broker supports"`
	Max       int16  `json:"max" doc:"highest level that the queried broker supports"`
	Epoch     int64  `json:"epoch" doc:"of the finalized levels"`
}

// Features returns the features that one broker supports, with their levels in the cluster, sorted
// by name.
func Features(ctx context.Context, c *Cluster) ([]Feature, error) {
	features, err := brokerFeatures(ctx, c.client, c.client)
	return features, Failed("describe features", err, "", "")
}

func brokerFeatures(ctx context.Context, client *kgo.Client, broker kmsg.Requestor) (rows []Feature, err error) {
	resp, err := APIVersions(ctx, client, broker)
	if err != nil {
		return nil, err
	}
	for _, s := range resp.SupportedFeatures {
		f := Feature{Name: s.Name, Min: s.MinVersion, Max: s.MaxVersion, Epoch: resp.FinalizedFeaturesEpoch}
		for _, level := range resp.FinalizedFeatures {
			if level.Name == s.Name {
				f.Finalized = level.MaxVersionLevel
			}
		}
		rows = append(rows, f)
	}
	slices.SortFunc(rows, func(a, b Feature) int { return strings.Compare(a.Name, b.Name) })
	return rows, nil
}

// A FeatureChange is a new level of a feature.
type FeatureChange struct {
	Name string `json:"name"`
	From int16  `json:"from"`
	To   int16  `json:"to"`
	// Effects are sentences on what the level changes for topics that exist or are created.
	Effects []string `json:"effects,omitempty" doc:"what the new level changes for topics"`
}

// PlanUpgrade returns the features that can have a higher level, each with the highest level that
// all brokers support, sorted by name. It fails if a listed broker does not respond. If metadata is
// not 0, the plan only raises metadata.version, to that level; the controller validates it.
func PlanUpgrade(ctx context.Context, c *Cluster, metadata protocol.MetadataVersion) ([]FeatureChange, error) {
	changes, err := raisable(ctx, c)
	if err != nil {
		return nil, err
	}
	if metadata == 0 {
		if i := slices.IndexFunc(changes, FeatureChange.bringsDefaults); i >= 0 {
			changes[i].Effects, err = replicationEffects(ctx, c)
		}
		return changes, err
	}
	one := FeatureChange{Name: protocol.FeatureMetadataVersion, To: int16(metadata)}
	for _, change := range changes {
		if change.Name == one.Name {
			one.From = change.From
		}
	}
	return []FeatureChange{one}, nil
}

func raisable(ctx context.Context, c *Cluster) ([]FeatureChange, error) {
	brokers, err := c.admin.ListBrokers(ctx)
	if err != nil {
		return nil, Failed("list the brokers", err, "", "")
	}
	var common []Feature
	for i, b := range brokers {
		supported, err := brokerFeatures(ctx, c.client, c.client.Broker(int(b.NodeID)))
		if err != nil {
			return nil, Failed(fmt.Sprintf("describe the features of broker %d", b.NodeID), err, "", "start the broker first: it must support the new levels")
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
			changes = append(changes, FeatureChange{Name: f.Name, From: f.Finalized, To: f.Max})
		}
	}
	return changes, nil
}

// Upgrade raises the levels of a plan, which cannot be undone. It raises metadata.version first,
// because other features may depend on it. It returns the changes that it made, in their order, and
// stops at the first error.
func Upgrade(ctx context.Context, c *Cluster, plan []FeatureChange) ([]FeatureChange, error) {
	changes := slices.Clone(plan)
	rank := func(change FeatureChange) int {
		if change.Name == protocol.FeatureMetadataVersion {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(changes, func(a, b FeatureChange) int { return rank(a) - rank(b) })
	for i, change := range changes {
		if err := raiseFeature(ctx, c, change); err != nil {
			return changes[:i], err
		}
	}
	return changes, nil
}

func raiseFeature(ctx context.Context, c *Cluster, change FeatureChange) error {
	const upgradeOnly = 1
	u := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
	u.Feature, u.MaxVersionLevel, u.UpgradeType = change.Name, change.To, upgradeOnly
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.TimeoutMillis, req.FeatureUpdates = c.timeoutMs(), append(req.FeatureUpdates, u)
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return Failed("raise "+change.Name, err, "", "")
	}
	return Failed("raise "+change.Name, kerr.ErrorForCode(resp.ErrorCode), deref(resp.ErrorMessage), "ottla cluster features shows the levels")
}
