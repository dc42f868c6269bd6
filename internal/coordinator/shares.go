package coordinator

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/capacity"
	"ottla/internal/config"
	"ottla/internal/coordinator/runner"
	"ottla/internal/coordinator/share"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
	"ottla/internal/record"
)

// ShareOptions are the [Options] of the share coordinator, and what it needs of others.
type ShareOptions struct {
	Options
	// CreateTopic creates __share_group_state if it does not exist, and waits a while for it.
	CreateTopic func(ctx context.Context) error
	// Call sends a request to another broker and returns the answer.
	Call func(ctx context.Context, broker int32, req kmsg.Request) (kmsg.Response, error)
}

// Shares is the share coordinator of a broker, for the partitions of __share_group_state that it
// leads (KIP-932). It also speaks to the coordinators on other brokers, see [Shares.Ask]. Many
// goroutines may use it.
type Shares struct {
	options ShareOptions
	runner  partitionRunner[share.Op]
	calls   *courier[*shareCall] // to other coordinators
}

// NewShares returns a coordinator that leads nothing. Apply tells it what to lead, Close ends it.
func NewShares(o ShareOptions) *Shares {
	s := &Shares{options: o}
	if s.options.Authorize == nil {
		s.options.Authorize = auth.AllowAll
	}
	s.calls = newCourier(s.sendCalls)
	s.runner = runner.New(runner.Options[share.Op]{
		NodeID: o.NodeID, Topic: records.ShareTopic, Find: o.Log, Decode: records.DecodeShare, Writes: share.Op.Writes,
		Settings: shareSettings(o.Config), Logger: o.Logger,
		// The group coordinator charges and limits this state: see group.Kinds.
		New: func(img *metadata.Image, c *config.Config, _ *capacity.Account) runner.Machine[share.Op] {
			return share.New(img, c)
		},
	})
	return s
}

func shareSettings(c *config.Config) runner.Settings {
	return runner.Settings{
		Config:             c,
		Compression:        record.Compression{Codec: record.Codec(c.Int("share.coordinator.state.topic.compression.codec"))},
		MaxBatchBytes:      c.Int("message.max.bytes"),
		LoadBufferBytes:    c.Int("share.coordinator.load.buffer.size"),
		ReplicationTimeout: c.Duration("share.coordinator.write.timeout.ms"),
	}
}

// Configure takes over a changed configuration. One goroutine at a time may call Configure and
// Apply.
func (s *Shares) Configure(c *config.Config) { s.runner.Configure(shareSettings(c)) }

// Apply takes over a change of the metadata, after the replicas have. It does not wait for a disk.
func (s *Shares) Apply(delta *metadata.Delta, img *metadata.Image) { s.runner.Apply(delta, img) }

// Close gives up all partitions. Requests are refused from then on.
func (s *Shares) Close() {
	s.calls.close()
	s.runner.Close()
}

// Handle answers a request of another broker. It is one of InitializeShareGroupState,
// ReadShareGroupState, WriteShareGroupState, DeleteShareGroupState and ReadShareGroupStateSummary;
// another panics.
//
// Handle does not block. done is called once with the answer, by any goroutine. It must not block.
func (s *Shares) Handle(ctx context.Context, req kmsg.Request, done func(kmsg.Response)) {
	if !s.options.Authorize(ctx, auth.ClusterAction, auth.Cluster, auth.ClusterName) {
		done(refusal(req, kerr.ClusterAuthorizationFailed.Code))
		return
	}
	resp, parts := splitShareRequest(req)
	gather(len(parts), func(i int, done func(share.Result)) { s.perform(parts[i].op, done) }, func(results []share.Result) {
		for i, r := range results {
			parts[i].fill(r)
		}
		done(resp)
	})
}

// perform hands an operation to its partition on this broker. It does not block.
func (s *Shares) perform(op share.Op, done func(share.Result)) {
	s.runner.Enqueue(partitionOf(s.runner.Image(), records.ShareTopic, op.Key.String()), op, func(response any, err error) {
		if err != nil {
			s.options.LogUnconfirmed.note(context.Background(), err) // brokers ask, for all members
			done(share.Result{Code: runnerCode(err), Message: kmsg.StringPtr(err.Error())})
			return
		}
		done(response.(share.Result))
	})
}
