// Package mirrors administers cluster mirrors, for the command line and the console. The brokers do
// the copying and hold the source's credentials; this package only talks to them.
//
// A switch has no state outside the cluster's metadata. If it is interrupted, run it again. Read
// this file, describe.go, and then promote.go, failover.go or reverse.go.
package mirrors

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/base/sleep"
	"ottla/internal/protocol"
)

// A Client administers the mirrors of one cluster, their destination. It is safe for concurrent
// use. Errors name the operation, the cause and a remedy, and wrap Kafka's error if there is one.
type Client struct {
	client  *kgo.Client
	admin   *kadm.Client
	timeout time.Duration
}

// New returns a Client. The kgo client stays the caller's, and needs [admin.ClientOptions]. timeout
// is how long a broker may take to respond, unless it has to ask the source.
func New(client *kgo.Client, timeout time.Duration) *Client {
	return &Client{client: client, admin: kadm.NewClient(client), timeout: timeout}
}

// ErrUnsupported says that a broker runs Apache Kafka. The
// controller admits no such broker beside a mirror.
var ErrUnsupported = errors.New("the cluster has no mirrors: a broker runs Apache Kafka")

// IsNotFound reports whether an error says that there is no such mirror.
func IsNotFound(err error) bool { return errors.Is(err, kerr.ResourceNotFound) }

// sourceTimeout bounds a request for which a broker asks the source.
func (c *Client) sourceTimeout() time.Duration {
	return c.timeout + protocol.MirrorTimeoutMs*time.Millisecond
}

// failed is [admin.Failed] for a request that got no response.
func (c *Client) failed(ctx context.Context, what string, err error) error {
	ctx, cancel := context.WithTimeout(ctx, min(c.timeout, admin.Wait))
	defer cancel()
	lacksMirrors := func(b *kgo.Broker) bool { return admin.LacksAPI(ctx, c.client, b, protocol.DescribeMirrorsKey) }
	// In a mixed cluster the request may have gone to any broker.
	if slices.ContainsFunc(append(c.client.DiscoveredBrokers(), c.client.SeedBrokers()[0]), lacksMirrors) {
		return fmt.Errorf("%s: %w", what, ErrUnsupported)
	}
	return admin.Failed(what, err, "", "")
}

// ask sends a request for which any broker may have to ask the source.
func (c *Client) ask(ctx context.Context, what string, req kmsg.Request) (kmsg.Response, error) {
	asking, cancel := context.WithTimeout(ctx, c.sourceTimeout())
	defer cancel()
	resp, err := c.client.Request(asking, req)
	if err != nil {
		return nil, c.failed(ctx, what, err)
	}
	return resp, nil
}

func (c *Client) alter(ctx context.Context, req *protocol.AlterMirrorRequest) error {
	what := fmt.Sprintf("%s mirror %s", req.Op, req.Spec.Name)
	answer, err := c.ask(ctx, what, req)
	if err != nil {
		return err
	}
	resp := answer.(*protocol.AlterMirrorResponse)
	return admin.Failed(what, kerr.ErrorForCode(resp.ErrorCode), resp.ErrorMessage, "")
}

func (c *Client) change(ctx context.Context, op protocol.MirrorOp, name string) error {
	return c.alter(ctx, &protocol.AlterMirrorRequest{Op: op, Spec: protocol.MirrorSpec{Name: name}})
}

// Create creates a mirror, once a broker has connected to its source. Its topics appear soon after.
// With dryRun it only checks.
func (c *Client) Create(ctx context.Context, spec protocol.MirrorSpec, dryRun bool) error {
	return c.alter(ctx, &protocol.AlterMirrorRequest{Op: protocol.CreateMirror, Spec: spec, ValidateOnly: dryRun})
}

// CreateWithSchemas is [Client.Create] for a user who has not said what follows. Schemas then
// follow if the source has a registry. It fails if that has schemas which cannot follow.
func (c *Client) CreateWithSchemas(ctx context.Context, spec protocol.MirrorSpec, dryRun bool) error {
	return c.alter(ctx, &protocol.AlterMirrorRequest{Op: protocol.CreateMirror, Spec: spec, ValidateOnly: dryRun, DefaultSchemas: true})
}

// AwaitTopics returns a mirror that was created or updated, once it has the topics that the source
// has now. If some cannot be mirrored, its problems say why. After the client's timeout it
// returns the mirror as far as it is.
func (c *Client) AwaitTopics(ctx context.Context, name string) (Mirror, error) {
	const attempts = 5 // a broker may not know of the change yet, or a new topic may have no leader
	pause := sleep.Backoff{Min: 20 * time.Millisecond, Max: time.Second}
	began := time.Now()
	for deadline, failures := began.Add(c.timeout), 0; ; {
		problems := c.sync(ctx, protocol.SyncMirrorRequest{Mirror: name})
		m, err := c.Describe(ctx, name)
		if err == nil && m.State != protocol.Mirroring {
			return m, nil
		}
		if len(problems) > 0 && err == nil {
			failures++
		}
		starting := slices.ContainsFunc(m.Partitions, func(p Partition) bool { return p.Lag < 0 && p.Problem == "" }) ||
			time.Since(began) < firstFetchWait && slices.ContainsFunc(m.Partitions, awaitsFirstFetch)
		if err == nil && len(problems) == 0 && !starting || failures == attempts || time.Now().After(deadline) {
			problems = slices.DeleteFunc(problems, func(p string) bool { return slices.Contains(m.Problems, p) })
			m.Problems, m.ProblemCount = append(m.Problems, problems...), m.ProblemCount+len(problems)
			return m, err
		}
		if err := pause.Wait(ctx); err != nil {
			return m, err
		}
	}
}

// Update replaces a mirror's spec. If spec.SourceConfig is nil, the mirror keeps its client
// properties, and the source is not asked. A topic that the patterns no longer select stays
// mirrored.
func (c *Client) Update(ctx context.Context, spec protocol.MirrorSpec, dryRun bool) error {
	return c.alter(ctx, &protocol.AlterMirrorRequest{Op: protocol.UpdateMirror, Spec: spec, KeepSourceConfig: spec.SourceConfig == nil, ValidateOnly: dryRun})
}

// Pause stops the copying. The topics stay read-only.
func (c *Client) Pause(ctx context.Context, name string) error {
	return c.change(ctx, protocol.PauseMirror, name)
}

// Resume ends a pause. The partitions of skip, which [Mirror.Skippable] returns, discard their logs
// and continue at the source's log start.
func (c *Client) Resume(ctx context.Context, name string, skip []Partition) error {
	req := &protocol.AlterMirrorRequest{Op: protocol.ResumeMirror, Spec: protocol.MirrorSpec{Name: name}}
	for _, p := range skip {
		if n := len(req.Skip); n == 0 || req.Skip[n-1].Topic != p.Topic {
			req.Skip = append(req.Skip, protocol.MirrorOffsets{Topic: p.Topic})
		}
		t := &req.Skip[len(req.Skip)-1]
		for len(t.Offsets) <= int(p.Partition) {
			t.Offsets = append(t.Offsets, -1)
		}
		t.Offsets[p.Partition] = p.SourceEnd
	}
	return c.alter(ctx, req)
}

// Delete deletes a mirror that has stopped, or has no topics. Its topics stay as ordinary ones.
func (c *Client) Delete(ctx context.Context, name string) error {
	return c.change(ctx, protocol.DeleteMirror, name)
}
