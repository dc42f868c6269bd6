package mirrors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/errgroup"

	"ottla/internal/admin"
	"ottla/internal/admin/rawlog"
	"ottla/internal/protocol"
)

// A Verdict is the outcome of a comparison.
type Verdict string

// The verdicts.
const (
	Equal   Verdict = "equal"
	Differs Verdict = "differs"
	// Inconclusive says that one side lacks keys which a tombstone beyond the compared offsets may
	// have deleted, before compaction removed the tombstone too.
	Inconclusive Verdict = "inconclusive"
)

// A Verification is the comparison of a mirror's topics with its source.
type Verification struct {
	Mirror     string              `json:"mirror"`
	Verdict    Verdict             `json:"verdict" doc:"differs if a partition does, else inconclusive if one is, else equal"`
	Partitions []VerifiedPartition `json:"partitions"`
}

// A VerifiedPartition is the comparison of one partition with its source.
type VerifiedPartition struct {
	Topic      string  `json:"topic"`
	Partition  int32   `json:"partition"`
	Verdict    Verdict `json:"verdict" doc:"equal, differs or inconclusive"`
	From       int64   `json:"from" doc:"first offset that both sides have"`
	To         int64   `json:"to" doc:"offset after the last one that both sides have; after a promotion, after the last mirrored one"`
	Batches    int64   `json:"batches" doc:"that have the same checksum on both sides"`
	Bytes      int64   `json:"bytes" doc:"of those batches"`
	Keys       int64   `json:"keys" doc:"compared by their latest value; 0 unless the sides are compacted differently"`
	Undecided  int64   `json:"undecided_keys" doc:"keys that one side lacks, and that a tombstone beyond the range may have deleted"`
	Offset     int64   `json:"offset" doc:"of the first difference that was found, or else of the first undecided key; -1 if there is none"`
	Difference string  `json:"difference" doc:"what differs at that offset; empty if nothing does"`
}

// A VerifyProgress says how far a verification is.
type VerifyProgress struct {
	Done, Partitions int
	Bytes            int64 // read from the source
}

const (
	verifyWorkers = 4
	// maxKeys is how many keys a worker holds in memory. A partition with more takes more passes.
	maxKeys = 1 << 19
)

// Verify compares the named topics of a mirror, or all, with the source. It compares the offsets
// that both sides have, and after a promotion only those that were mirrored. progress may be nil,
// and is called by one goroutine at a time.
func (c *Client) Verify(ctx context.Context, name string, topics []string, progress func(VerifyProgress)) (Verification, error) {
	m, err := c.Describe(ctx, name)
	if err != nil {
		return Verification{}, err
	}
	partitions, err := verifiable(&m, topics)
	if err != nil {
		return Verification{}, err
	}
	settings, err := c.topicSettings(ctx, topicNames(partitions))
	if err != nil {
		return Verification{}, err
	}
	v := Verification{Mirror: name, Verdict: Equal, Partitions: make([]VerifiedPartition, len(partitions))}
	var mu sync.Mutex
	state := VerifyProgress{Partitions: len(partitions)}
	advance := func(done, bytes int) {
		mu.Lock()
		defer mu.Unlock()
		if state.Done, state.Bytes = state.Done+done, state.Bytes+int64(bytes); progress != nil {
			progress(state)
		}
	}
	logs := rawlog.New(c.client)
	workers, ctx := errgroup.WithContext(ctx)
	workers.SetLimit(verifyWorkers)
	for i, p := range partitions {
		workers.Go(func() error {
			defer advance(1, 0)
			v.Partitions[i] = VerifiedPartition{Topic: p.Topic, Partition: p.Partition}
			compare := comparison{
				VerifiedPartition: &v.Partitions[i], compacted: isCompacted(settings[p.Topic]), stopped: m.State.IsStopped(), maxKeys: maxKeys,
				source: &rawlog.Cursor{Read: c.sourceLog(name, &p, func(bytes int) { advance(0, bytes) }), RetryFor: c.timeout},
				here:   &rawlog.Cursor{Read: logs.Log(p.key()), RetryFor: c.timeout},
			}
			return verifyFailed(&p, compare.run(ctx, p.End))
		})
	}
	if err := workers.Wait(); err != nil {
		return Verification{}, err
	}
	for _, p := range v.Partitions {
		if p.Verdict != Equal && v.Verdict != Differs {
			v.Verdict = p.Verdict
		}
	}
	return v, nil
}

// verifiable returns the partitions of some topics, or of all, if their mirrored ends are known.
func verifiable(m *Mirror, topics []string) ([]Partition, error) {
	what := "verify mirror " + m.Name
	for _, topic := range topics {
		if !slices.ContainsFunc(m.Partitions, func(p Partition) bool { return p.Topic == topic }) {
			return nil, admin.Failed(what, kerr.UnknownTopicOrPartition, "it has no topic "+topic, "see: ottla mirror describe "+m.Name)
		}
	}
	partitions := slices.DeleteFunc(slices.Clone(m.Partitions), func(p Partition) bool { return len(topics) > 0 && !slices.Contains(topics, p.Topic) })
	switch {
	case m.State == protocol.FailedOver:
		return nil, fmt.Errorf("%s: it has failed over, and no longer connects to its source", what)
	case len(partitions) == 0:
		return nil, fmt.Errorf("%s: it has no topics", what)
	}
	for _, p := range partitions {
		if p.End < 0 || p.Phase != protocol.PhaseMirroring && p.Phase != protocol.PhaseStopped {
			return nil, admin.Failed(what, kerr.LeaderNotAvailable, p.describeWait(), "try again")
		}
	}
	return partitions, nil
}

// topicSettings returns the settings of some topics here, by topic and key. With an error it
// returns those that it could read.
func (c *Client) topicSettings(ctx context.Context, topics []string) (map[string]map[string]string, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	configs, err := c.admin.DescribeTopicConfigs(ctx, topics...)
	settings := map[string]map[string]string{}
	for _, topic := range configs {
		err, settings[topic.Name] = cmp.Or(err, topic.Err), map[string]string{}
		for _, setting := range topic.Configs {
			settings[topic.Name][setting.Key] = setting.MaybeValue()
		}
	}
	return settings, admin.Failed("describe the settings of the mirrored topics", err, "", "")
}

func isCompacted(settings map[string]string) bool {
	return strings.Contains(settings["cleanup.policy"], "compact")
}

// A sourceError is a broker's response that it cannot read the source.
type sourceError struct {
	error
	message string
}

func (e *sourceError) Unwrap() error { return e.error }

func verifyFailed(p *Partition, err error) error {
	message := ""
	if source, ok := errors.AsType[*sourceError](err); ok {
		message = source.message
	}
	return admin.Failed("verify "+p.key().String(), err, message, "")
}

// sourceLog returns the function that reads a partition at the source, through a broker here.
func (c *Client) sourceLog(mirror string, p *Partition, read func(bytes int)) rawlog.ReadFunc {
	return func(ctx context.Context, offset int64) (rawlog.Chunk, error) {
		ctx, cancel := context.WithTimeout(ctx, c.sourceTimeout())
		defer cancel()
		answer, err := c.client.Request(ctx, &protocol.FetchMirrorSourceRequest{Mirror: mirror, Topic: p.Topic, Partition: p.Partition, Offset: offset, MaxBytes: rawlog.ChunkBytes})
		if err != nil {
			return rawlog.Chunk{}, err
		}
		resp := answer.(*protocol.FetchMirrorSourceResponse)
		if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
			return rawlog.Chunk{}, &sourceError{err, resp.ErrorMessage}
		}
		read(len(resp.Batches))
		return rawlog.Chunk{Start: resp.Start, End: resp.End, Batches: resp.Batches}, nil
	}
}
