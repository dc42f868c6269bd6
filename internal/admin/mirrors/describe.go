package mirrors

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/base/topicpartition"
	"ottla/internal/protocol"
)

// A Summary is a mirror without its partitions.
type Summary struct {
	Name            string               `json:"name"`
	State           protocol.MirrorState `json:"state" doc:"mirroring, paused, promoted or failed-over"`
	Since           time.Time            `json:"since" doc:"when it got that state"`
	Source          string               `json:"source" doc:"its bootstrap servers"`
	SourceClusterID string               `json:"source_cluster_id"`
	TopicCount      int                  `json:"topic_count"`
	PartitionCount  int                  `json:"partition_count"`
	Lag             int64                `json:"lag" doc:"records that the source has and this cluster lacks, as far as known"`
	LagSeconds      float64              `json:"lag_seconds" doc:"of the partition that is furthest behind; -1 if none is known"`
	ProblemCount    int                  `json:"problem_count" doc:"of the mirror and its partitions"`
}

// A Mirror is a mirror as all brokers together see it.
type Mirror struct {
	Summary
	Problems   []string    `json:"problems" doc:"that are not of one partition, each a sentence"`
	Notes      []string    `json:"notes,omitempty" doc:"how the topics differ from the source's, and what a promotion will need; each a sentence"`
	Partitions []Partition `json:"partitions"`
	// Spec has no client properties.
	Spec protocol.MirrorSpec `json:"-"`

	sourceDown  bool     // see HasOwnProblem
	differences []string // the Notes that are about topics
}

// A Partition is a mirrored partition.
type Partition struct {
	Topic        string                 `json:"topic"`
	Partition    int32                  `json:"partition"`
	Leader       int32                  `json:"leader" doc:"in this cluster; -1 for none"`
	Phase        protocol.MirrorPhase   `json:"phase" doc:"claiming, claimed, truncating, mirroring, stopping or stopped; it is writable in the last"`
	Start        int64                  `json:"start_offset" doc:"-1 if unknown, or once it has stopped"`
	End          int64                  `json:"end_offset" doc:"after the last mirrored record; -1 if unknown"`
	SourceEnd    int64                  `json:"source_end_offset" doc:"as last seen; -1 if unknown"`
	Lag          int64                  `json:"lag" doc:"in offsets; -1 if unknown"`
	LagSeconds   float64                `json:"lag_seconds" doc:"since it last had all records of the source; -1 if unknown"`
	LimitSeconds float64                `json:"limit_seconds" doc:"the lag at which the source may delete what is not copied; -1 for none or unknown"`
	Aborted      int64                  `json:"aborted_transactions" doc:"when it stopped; -1 before"`
	Problem      protocol.MirrorProblem `json:"problem" doc:"empty, source_truncated, source_recreated, source_deleted, blocked, lag_nears_limit, late_writes, older_at_source, missed_tombstones or source_stale"`
	Message      string                 `json:"message" doc:"the problem's cause and remedy"`
	// These hold also while Problem is a more urgent one.
	MissedTombstones bool `json:"missed_tombstones,omitempty" doc:"the copy may have deleted keys, and aborted records that count as committed"`
	StaleSource      bool `json:"source_stale,omitempty" doc:"the source was last seen as a mirror that was paused or had a problem"`

	lastEpoch     int32
	sourceTopicID string
}

func (p *Partition) key() topicpartition.ByName {
	return topicpartition.ByName{Topic: p.Topic, Partition: p.Partition}
}

// IsHalted reports whether the source does not continue the partition's log.
func (p *Partition) IsHalted() bool { return p.Problem.Halts() }

// partitionNames returns the names of the partitions that pass a test, such as orders-0.
func (m *Mirror) partitionNames(passes func(*Partition) bool) (names []string) {
	for _, p := range m.Partitions {
		if passes(&p) {
			names = append(names, p.key().String())
		}
	}
	return names
}

// Skippable returns the partitions whose source has deleted records before they were copied.
func (m *Mirror) Skippable() []Partition {
	return slices.DeleteFunc(slices.Clone(m.Partitions), func(p Partition) bool { return p.Problem != protocol.SourceDeleted || p.Lag <= 0 })
}

// OnlyTopics returns a copy of the mirror with the partitions of the topics that pass a test, and
// with their sums.
func (m Mirror) OnlyTopics(passes func(topic string) bool) Mirror {
	m.Partitions = slices.DeleteFunc(slices.Clone(m.Partitions), func(p Partition) bool { return !passes(p.Topic) })
	m.PartitionCount, m.TopicCount, m.Lag, m.LagSeconds = len(m.Partitions), 0, 0, -1
	m.sumUp()
	return m
}

// List returns all mirrors, ordered by name. A broker that does not respond is one of each mirror's
// problems. The error is [ErrUnsupported] for a cluster that cannot have any.
func (c *Client) List(ctx context.Context) ([]Mirror, error) {
	return c.describe(ctx, protocol.DescribeMirrorsRequest{})
}

// ListTopics is [Client.List] for a caller without Describe on the cluster. A mirror has only its
// name, its state, and for each topic that the caller may describe a partition with just that name.
func (c *Client) ListTopics(ctx context.Context) ([]Mirror, error) {
	return c.describe(ctx, protocol.DescribeMirrorsRequest{TopicsOnly: true})
}

// Describe returns one mirror. See [Client.List] and [IsNotFound] for the errors.
func (c *Client) Describe(ctx context.Context, name string) (Mirror, error) {
	all, err := c.describe(ctx, protocol.DescribeMirrorsRequest{Mirror: name})
	if err != nil {
		return Mirror{}, err
	}
	if len(all) == 0 || name == "" {
		return Mirror{}, admin.Failed("describe mirror "+name, kerr.ResourceNotFound, "there is no such mirror", "see: ottla mirror list")
	}
	return all[0], nil
}

// brokers returns the ids of the brokers that are in service.
func (c *Client) brokers(ctx context.Context) ([]int32, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	resp, err := freshMetadata(ctx, c.client, []string{})
	if err != nil {
		return nil, err
	}
	var ids []int32
	for _, b := range resp.Brokers {
		ids = append(ids, b.NodeID)
	}
	slices.Sort(ids)
	return ids, nil
}

// A brokerView is what one broker has said of the mirrors.
type brokerView struct {
	broker  int32
	offset  int64 // of its metadata
	mirrors []protocol.MirrorStatus
	notes   []protocol.MirrorNote
	err     error
}

func (c *Client) askBroker(ctx context.Context, broker int32, req protocol.DescribeMirrorsRequest) brokerView {
	ctx, cancel := context.WithTimeout(ctx, min(c.timeout, admin.Wait))
	defer cancel()
	answer, err := c.client.Broker(int(broker)).RetriableRequest(ctx, &req)
	if err != nil {
		return brokerView{broker: broker, err: err}
	}
	resp := answer.(*protocol.DescribeMirrorsResponse)
	return brokerView{broker, resp.MetadataOffset, resp.Mirrors, resp.Notes, kerr.ErrorForCode(resp.ErrorCode)}
}

// describe asks each broker for the partitions that it leads, and then the one with the newest
// metadata for all.
func (c *Client) describe(ctx context.Context, req protocol.DescribeMirrorsRequest) ([]Mirror, error) {
	const what = "describe the mirrors"
	brokers, err := c.brokers(ctx)
	if err != nil {
		return nil, err
	}
	views := make([]brokerView, len(brokers))
	req.AllPartitions = len(brokers) == 1
	var asking sync.WaitGroup
	for i, id := range brokers {
		asking.Go(func() { views[i] = c.askBroker(ctx, id, req) })
	}
	asking.Wait()
	newest := brokerView{offset: -1, err: errors.New("no broker is in service")}
	for _, v := range views {
		if newest.err != nil || v.err == nil && v.offset > newest.offset {
			newest = v
		}
	}
	if newest.err == nil && len(brokers) > 1 && len(newest.mirrors) > 0 {
		req.AllPartitions = true
		newest = c.askBroker(ctx, newest.broker, req)
	}
	if newest.err != nil {
		return nil, c.failed(ctx, what, newest.err)
	}
	all := make([]Mirror, len(newest.mirrors))
	for i := range all {
		all[i] = merge(&newest.mirrors[i], views)
	}
	return all, nil
}

// merge completes the status of a mirror with what the leaders of its partitions have said.
func merge(status *protocol.MirrorStatus, views []brokerView) Mirror {
	spec := &status.Spec
	m := Mirror{Spec: *spec, Problems: []string{}, Partitions: make([]Partition, len(status.Partitions)), Summary: Summary{
		Name: spec.Name, State: status.State, Since: time.UnixMilli(status.SinceMs).UTC(), Source: spec.Source, SourceClusterID: spec.SourceClusterID,
		PartitionCount: len(status.Partitions), LagSeconds: -1,
	}}
	at := make(map[topicpartition.ByName]int, len(status.Partitions))
	for i := range status.Partitions {
		m.Partitions[i] = newPartition(&status.Partitions[i])
		at[m.Partitions[i].key()] = i
	}
	var reported []string
	for _, v := range views {
		if v.err != nil {
			m.Problems = append(m.Problems, fmt.Sprintf("Broker %d does not respond: %s.", v.broker, admin.ErrorName(v.err)))
		}
		i := slices.IndexFunc(v.mirrors, func(s protocol.MirrorStatus) bool { return s.Spec.Name == m.Name })
		if i < 0 {
			continue
		}
		for _, problem := range v.mirrors[i].Problems {
			if !slices.Contains(reported, problem) {
				reported = append(reported, problem)
			}
		}
		for _, n := range v.notes {
			if n.Mirror == m.Name && !slices.Contains(m.Notes, n.Text) {
				m.Notes = append(m.Notes, n.Text)
				if !n.BlocksPromotion {
					m.differences = append(m.differences, n.Text)
				}
			}
		}
		for j := range v.mirrors[i].Partitions {
			p := newPartition(&v.mirrors[i].Partitions[j])
			if k, ok := at[p.key()]; ok && m.Partitions[k].Leader == v.broker {
				m.Partitions[k] = p
			}
		}
	}
	// Each broker has its own words for a source that is down, and for what follows from that.
	if i := slices.IndexFunc(reported, func(text string) bool { return strings.HasPrefix(text, protocol.MirrorSourceDown) }); i >= 0 {
		reported, m.sourceDown = reported[i:i+1], true
	}
	m.Problems = append(m.Problems, reported...)
	m.sumUp()
	return m
}

// HasOwnProblem reports whether a partition of the mirror has a problem other than a source that is
// down, which is among Problems.
func (m *Mirror) HasOwnProblem(p Partition) bool {
	return p.Problem != "" && (p.Problem != protocol.MirrorBlocked || !m.sourceDown)
}

func (m *Mirror) sumUp() {
	m.ProblemCount = len(m.Problems)
	for _, p := range m.Partitions {
		m.Lag, m.LagSeconds = m.Lag+max(p.Lag, 0), max(m.LagSeconds, p.LagSeconds)
		if p.Partition == 0 {
			m.TopicCount++
		}
		if m.HasOwnProblem(p) {
			m.ProblemCount++
		}
	}
}

func newPartition(row *protocol.MirrorPartition) Partition {
	seconds := func(ms int64) float64 {
		if ms < 0 {
			return -1
		}
		return float64(ms) / 1000
	}
	p := Partition{
		Topic: row.Topic, Partition: row.Partition, Leader: row.Leader, Phase: row.Phase, Start: row.Start, End: row.End, SourceEnd: row.SourceEnd, Lag: -1,
		LagSeconds: seconds(row.LagMs), LimitSeconds: seconds(row.LimitMs), Aborted: row.Aborted, Problem: row.Problem, Message: row.Message,
		MissedTombstones: row.MissedTombstones, StaleSource: row.StaleSource, lastEpoch: row.LastEpoch, sourceTopicID: row.SourceTopicID,
	}
	if p.End >= 0 && p.SourceEnd >= 0 {
		p.Lag = max(p.SourceEnd-p.End, 0)
	}
	return p
}

// freshMetadata asks for the metadata of topics, past the client's cache. It creates none.
func freshMetadata(ctx context.Context, client *kgo.Client, topics []string) (*kmsg.MetadataResponse, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = make([]kmsg.MetadataRequestTopic, len(topics))
	for i := range topics {
		req.Topics[i].Topic = &topics[i]
	}
	resp, err := req.RequestWith(ctx, client)
	return resp, admin.Failed("fetch metadata", err, "", "")
}
