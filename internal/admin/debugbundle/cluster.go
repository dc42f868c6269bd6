package debugbundle

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/admin/mirrors"
	"ottla/internal/audit/timeline"
)

// maxGroups is how many groups are described. Each is asked for all its offsets.
const maxGroups = 1000

// maxEvents is how many of the newest events are listed.
const maxEvents = 10_000

// clusterSources are what any broker can tell about the whole cluster.
func clusterSources(client *kgo.Client) []source {
	adm := kadm.NewClient(client)
	return []source{
		answer("cluster/status.json", client, (*admin.Cluster).Status),
		answer("cluster/health.json", client, (*admin.Cluster).Health),
		answer("cluster/quorum.json", client, (*admin.Cluster).Quorum),
		answer("cluster/balance.json", client, (*admin.Cluster).Balance),
		list("cluster/brokers.jsonl", client, (*admin.Cluster).Brokers),
		list("cluster/events.jsonl", client, func(c *admin.Cluster, ctx context.Context) ([]timeline.Event, error) {
			page, err := c.Events(ctx, timeline.Filter{}, maxEvents)
			if errors.Is(err, admin.ErrNoEvents) {
				return nil, nil
			}
			for i := range page.Events {
				if change := page.Events[i].Change; change != nil {
					change.Changes = nil // the bundle has only some settings
				}
			}
			return page.Events, err
		}),
		list("cluster/mirrors.jsonl", client, func(_ *admin.Cluster, ctx context.Context) ([]mirrors.Mirror, error) {
			all, err := mirrors.New(client, partPatience).List(ctx) // no response has a mirror's client properties
			if errors.Is(err, mirrors.ErrUnsupported) {
				return nil, nil
			}
			return all, err
		}),
		list("cluster/settings.jsonl", client, func(c *admin.Cluster, ctx context.Context) ([]admin.Setting, error) {
			settings, err := c.Settings(ctx, admin.Resource{Kind: kmsg.ConfigResourceTypeBroker}, nil)
			return shown(settings), err
		}),
		list("cluster/partitions.jsonl", client, func(c *admin.Cluster, ctx context.Context) ([]admin.Partition, error) {
			m, err := adm.Metadata(ctx)
			if err != nil {
				return nil, err
			}
			return c.Partitions(ctx, m.Topics.Sorted()), nil
		}),
		list("cluster/log-dirs.jsonl", client, func(_ *admin.Cluster, ctx context.Context) (rows []kadm.DescribedLogDirPartition, err error) {
			brokers, err := adm.DescribeAllLogDirs(ctx, nil)
			for _, dir := range brokers.Sorted() {
				rows = append(rows, dir.Topics.Sorted()...)
			}
			return rows, err
		}),
		list("cluster/groups.jsonl", client, func(c *admin.Cluster, ctx context.Context) ([]admin.GroupDetail, error) {
			listed, missing := admin.Groups(ctx, adm)
			all := listed.Sorted()
			if len(all) > maxGroups {
				missing = errors.Join(missing, fmt.Errorf("%d of %d groups are not described", len(all)-maxGroups, len(all)))
				all = all[:maxGroups]
			}
			groups, err := c.DescribeGroups(ctx, all)
			for _, g := range groups {
				for i := range g.Partitions {
					g.Partitions[i].Metadata = "" // which clients may write anything into
				}
			}
			return groups, errors.Join(missing, err)
		}),
	}
}

// brokerSources are what a broker tells about itself.
func brokerSources(client *kgo.Client, id int32) []source {
	folder := folderOf(id)
	settings := func(kind kmsg.ConfigResourceType) func(*admin.Cluster, context.Context) ([]admin.Setting, error) {
		return func(c *admin.Cluster, ctx context.Context) ([]admin.Setting, error) {
			settings, err := c.Settings(ctx, admin.Resource{Kind: kind, Name: strconv.Itoa(int(id))}, nil)
			if kind == kmsg.ConfigResourceTypeBroker {
				settings = shown(settings)
			}
			return settings, err
		}
	}
	return []source{
		list(folder+"/settings.jsonl", client, settings(kmsg.ConfigResourceTypeBroker)),
		list(folder+"/log-levels.jsonl", client, settings(kmsg.ConfigResourceTypeBrokerLogger)),
		{folder + "/features.json", func(ctx context.Context) ([]byte, error) {
			req := kmsg.NewPtrApiVersionsRequest()
			req.ClientSoftwareName, req.ClientSoftwareVersion = "ottla", "bundle" // without them, it is refused
			resp, err := req.RequestWith(ctx, client.Broker(int(id)))
			if err != nil {
				return nil, err
			}
			return json.Marshal(map[string]any{"supported": resp.SupportedFeatures, "finalized": resp.FinalizedFeatures})
		}},
	}
}

func folderOf(id int32) string { return fmt.Sprintf("node-%d", id) }

// answer is a source with one value.
func answer[T any](name string, client *kgo.Client, question func(*admin.Cluster, context.Context) (T, error)) source {
	return source{name, func(ctx context.Context) ([]byte, error) {
		value, err := question(admin.New(client, partPatience), ctx)
		if err != nil {
			return nil, err
		}
		return json.MarshalIndent(value, "", "  ")
	}}
}

// list is a source with many values, one a line. With an error it has what is known.
func list[T any](name string, client *kgo.Client, question func(*admin.Cluster, context.Context) ([]T, error)) source {
	return source{name, func(ctx context.Context) ([]byte, error) {
		values, missing := question(admin.New(client, partPatience), ctx)
		if missing != nil && len(values) == 0 {
			return nil, missing
		}
		text := bytes.NewBuffer([]byte{})
		enc := json.NewEncoder(text)
		for _, v := range values {
			if err := enc.Encode(v); err != nil {
				return nil, err
			}
		}
		return text.Bytes(), missing
	}}
}
