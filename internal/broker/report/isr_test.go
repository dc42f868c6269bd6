package report

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/broker/lifecycle"
	"ottla/internal/config"
	"ottla/internal/controller/client"
	"ottla/internal/errcode"
	"ottla/internal/host/view"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
	"ottla/internal/quorum"
	"ottla/internal/transport"
)

// A fakeProposal notes what the leader is told about it.
type fakeProposal struct{ outcome string }

func (*fakeProposal) BrokerEpoch(int32) int64 { return -1 }
func (p *fakeProposal) Committed(now *metadata.Partition) {
	p.outcome = fmt.Sprint("committed ", now.ISR)
}
func (p *fakeProposal) Refused() { p.outcome = "refused" }

// TestProposalOfAnISR: a leader gives up a proposed ISR only if the controller has certainly
// refused it. After a lost answer the controller may have committed it, and the high watermark must
// not pass a replica that can be elected.
func TestProposalOfAnISR(t *testing.T) {
	lost := &transport.ConnectionError{Address: "node2:9093", Err: net.ErrClosed}
	const pending = ""
	for _, test := range []struct {
		name    string
		answers []error // to one request after the other; nil is a success
		want    string
	}{
		{"success", []error{nil}, "committed [1 2]"},
		{"refused", []error{kerr.IneligibleReplica}, "refused"},
		{"not attempted", []error{kerr.OperationNotAttempted}, "refused"},
		{"lost, then sent again after it was committed", []error{lost, kerr.InvalidUpdateVersion}, pending},
		{"made from an old leader epoch", []error{kerr.FencedLeaderEpoch}, pending},
		{"another leader", []error{kerr.NewLeaderElected}, pending},
		{"a controller that lags, then success", []error{kerr.NotController, nil}, "committed [1 2]"},
		{"no answer for the partition, then success", []error{errNotAnswered, nil}, "committed [1 2]"},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				topic, proposal, requests := uuid.Random(), &fakeProposal{}, 0
				controller := func(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
					if requests++; requests > len(test.answers) {
						t.Errorf("request %d, want %d", requests, len(test.answers))
						return nil, lost
					}
					err := test.answers[requests-1]
					if err == lost {
						return nil, err
					}
					return answerProposal(req.(*kmsg.AlterPartitionRequest), err), nil
				}
				propose(t, topic, controller, partitionChange{topicID: topic, isr: []int32{1, 2}, change: proposal})
				if proposal.outcome != test.want || requests != len(test.answers) {
					t.Errorf("after %d requests: %q, want %q after %d", requests, proposal.outcome, test.want, len(test.answers))
				}
			})
		})
	}
}

// TestEachProposalHasItsAnswer: the answer to a proposal was lost, so it is sent again when the
// partition's next one already waits. If the leader did not hear that this one is refused, the ISR
// could never change again.
func TestEachProposalHasItsAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		topic, first, next := uuid.Random(), &fakeProposal{}, &fakeProposal{}
		controller := func(_ context.Context, r kmsg.Request) (kmsg.Response, error) {
			req := r.(*kmsg.AlterPartitionRequest)
			asked := req.Topics[0].Partitions
			if len(asked) > 1 {
				t.Errorf("one request has %d proposals of a partition", len(asked))
			}
			if len(asked[0].NewEpochISR) == 1 {
				return answerProposal(req, kerr.InvalidUpdateVersion), nil
			}
			return answerProposal(req, kerr.IneligibleReplica), nil
		}
		propose(t, topic, controller,
			partitionChange{topicID: topic, isr: []int32{1}, change: first},
			partitionChange{topicID: topic, isr: []int32{1, 2}, change: next})
		if first.outcome != "" || next.outcome != "refused" {
			t.Errorf("the leader is told %q and %q, want nothing of the first, and that the next is refused", first.outcome, next.outcome)
		}
	})
}

// A request has one change of a partition. Over a slow network, changes that newer ones have
// superseded would keep the ISR from growing for a round trip each.
func TestSupersededProposalsAreNotSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		topic := uuid.Random()
		var sent []int32
		controller := func(_ context.Context, r kmsg.Request) (kmsg.Response, error) {
			req := r.(*kmsg.AlterPartitionRequest)
			sent = append(sent, req.Topics[0].Partitions[0].PartitionEpoch)
			return answerProposal(req, nil), nil
		}
		var changes []partitionChange
		for _, epoch := range []int32{3, 4, 7, 5} {
			changes = append(changes, partitionChange{topicID: topic, partitionEpoch: epoch, isr: []int32{1, 2}, change: &fakeProposal{}})
		}
		propose(t, topic, controller, changes...)
		if !slices.Equal(sent, []int32{7}) {
			t.Errorf("changes of the partition epochs %v are sent, want only that of 7", sent)
		}
	})
}

// propose has broker 1 send changes to a controller, for a minute.
func propose(t *testing.T, topic uuid.UUID, controller func(context.Context, kmsg.Request) (kmsg.Response, error), changes ...partitionChange) {
	c, err := config.Parse(config.Sources{})
	if err != nil {
		t.Fatal(err)
	}
	b := NewISRChanges(Options{
		View: view.New(c, ""), Lifecycle: lifecycle.New(lifecycle.Options{}), Logger: slog.New(slog.DiscardHandler),
		Controllers: &client.Client{NodeID: 1, Quorum: ledQuorum{}, Local: controller},
	})
	b.o.View.Publish(imageWithTopic(t, topic))
	b.changes.add(changes...)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_ = b.changes.run(ctx) // returns that ctx has ended
}

// answerProposal answers the request's only partition: err says how, and
// errNotAnswered leaves it out.
func answerProposal(req *kmsg.AlterPartitionRequest, err error) *kmsg.AlterPartitionResponse {
	resp := req.ResponseKind().(*kmsg.AlterPartitionResponse)
	if err == errNotAnswered {
		return resp
	}
	p := kmsg.NewAlterPartitionResponseTopicPartition()
	p.ErrorCode = errcode.Of(err)
	for _, r := range req.Topics[0].Partitions[0].NewEpochISR {
		p.ISR = append(p.ISR, r.BrokerID)
	}
	t := kmsg.NewAlterPartitionResponseTopic()
	t.TopidID, t.Partitions = req.Topics[0].TopicID, []kmsg.AlterPartitionResponseTopicPartition{p}
	resp.Topics = append(resp.Topics, t)
	return resp
}

// imageWithTopic returns metadata with a topic whose partition 0 has the replicas 1 and 2,
// of which 1 is in sync.
func imageWithTopic(t *testing.T, id uuid.UUID) *metadata.Image {
	t.Helper()
	partition := records.NewPartitionRecord()
	partition.TopicID, partition.PartitionID, partition.Replicas = id, 0, []int32{1, 2}
	partition.ISR, partition.Leader = []int32{1}, 1
	d := metadata.NewDelta(metadata.Empty)
	for _, r := range []records.Message{&records.TopicRecord{Name: "t", TopicID: id}, partition} {
		if err := d.Replay(r); err != nil {
			t.Fatal(err)
		}
	}
	return d.Apply(1, 1)
}

var errNotAnswered = errors.New("the response lacks the partition")

// A ledQuorum only knows that node 1 leads.
type ledQuorum struct{ quorum.Quorum }

func (ledQuorum) Leader() (id, epoch int32) { return 1, 1 }
