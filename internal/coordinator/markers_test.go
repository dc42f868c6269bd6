package coordinator

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/coordinator/runner"
	"ottla/internal/coordinator/runner/memlog"
	"ottla/internal/coordinator/txn"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// A txnBroker is a transaction coordinator over a log in memory. Broker 2 leads topic t, and writes
// a marker when the test receives from markers.
type txnBroker struct {
	t       *testing.T
	txns    *Transactions
	log     memlog.Log
	image   *metadata.Image
	markers chan kmsg.WriteTxnMarkersRequestMarker
}

func newTxnBroker(t *testing.T) *txnBroker {
	b := &txnBroker{t: t, image: metadata.Empty, markers: make(chan kmsg.WriteTxnMarkersRequestMarker)}
	b.txns = NewTransactions(TransactionOptions{
		Options: Options{NodeID: 1, Config: parse(t), Logger: slog.New(slog.DiscardHandler),
			Log: func(uuid.UUID, int32) (runner.Log, error) { return &b.log, nil }},
		NewProducerID: func(context.Context) (int64, error) { return 7, nil },
		Call:          b.write,
	})
	t.Cleanup(b.txns.Close)
	b.apply(newTopic(records.TransactionTopic, 1, 1)...)
	b.apply(newTopic("t", 1, 2)...)
	return b
}

func (b *txnBroker) apply(changes ...records.Message) {
	d, image := changed(b.t, b.image, changes)
	b.image = image
	b.txns.Apply(d, b.image)
	synctest.Wait()
}

// changed returns the delta of some changes to an image, and the image after them.
func changed(t testing.TB, image *metadata.Image, changes []records.Message) (*metadata.Delta, *metadata.Image) {
	d := metadata.NewDelta(image)
	for _, m := range changes {
		if err := d.Replay(m); err != nil {
			t.Error(err) // not all callers are the test's goroutine
		}
	}
	return d, d.Apply(image.Offset+1, 1)
}

// write is a call to broker 2.
func (b *txnBroker) write(ctx context.Context, _ int32, req kmsg.Request) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.WriteTxnMarkersResponse)
	for _, m := range req.(*kmsg.WriteTxnMarkersRequest).Markers {
		select {
		case b.markers <- m:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		resp.Markers = append(resp.Markers, kmsg.WriteTxnMarkersResponseMarker{ProducerID: m.ProducerID, Topics: []kmsg.WriteTxnMarkersResponseMarkerTopic{{
			Topic: "t", Partitions: []kmsg.WriteTxnMarkersResponseMarkerTopicPartition{{}}}}})
	}
	return resp, nil
}

// ask returns the answer to a request.
func ask[T kmsg.Response](b *txnBroker, req kmsg.Request) (answer T) {
	b.txns.Handle(b.t.Context(), req, func(resp kmsg.Response) { answer = resp.(T) })
	synctest.Wait()
	return answer
}

func (b *txnBroker) init(id string) (code int16) {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.Version, req.TransactionalID, req.TransactionTimeoutMillis = 3, &id, 60_000
	return ask[*kmsg.InitProducerIDResponse](b, req).ErrorCode
}

// begin opens a transaction.
func (b *txnBroker) begin(id string) {
	add := kmsg.NewPtrAddPartitionsToTxnRequest()
	add.Version, add.TransactionalID, add.ProducerID = 3, id, 7
	add.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "t", Partitions: []int32{0}}}
	want(b.t, "add a partition", ask[*kmsg.AddPartitionsToTxnResponse](b, add).Topics[0].Partitions[0].ErrorCode, 0)
}

func (b *txnBroker) commit(id string) {
	b.begin(id)
	end := kmsg.NewPtrEndTxnRequest()
	end.Version, end.TransactionalID, end.ProducerID, end.Commit = 3, id, 7, true
	want(b.t, "commit", ask[*kmsg.EndTxnResponse](b, end).ErrorCode, 0)
}

func (b *txnBroker) state(id string) string {
	synctest.Wait()
	req := kmsg.NewPtrDescribeTransactionsRequest()
	req.TransactionalIDs = []string{id}
	return ask[*kmsg.DescribeTransactionsResponse](b, req).TransactionStates[0].State
}

// TestMarkersAreWrittenBeforeTheNextTransaction: the coordinator loads its state again while a
// marker is on its way. The transaction is complete when no marker of it is left that could end the
// next one.
func TestMarkersAreWrittenBeforeTheNextTransaction(t *testing.T) {
	for _, x := range []struct {
		name      string
		meanwhile func(*txnBroker)
		epochs    string // of the coordinator, in the markers
	}{
		{"a record is not written", func(b *txnBroker) {
			b.log.Set(func() { b.log.Fail = errors.New("1 replica is in sync, 2 are needed") })
			b.init("other")
			b.log.Set(func() { b.log.Fail = nil })
			time.Sleep(time.Second)
		}, "[0]"},
		{"the leadership goes and comes", func(b *txnBroker) {
			b.apply(leaderChanges(2)[0])
			b.apply(leaderChanges(1)[0])
		}, "[0 2]"},
	} {
		t.Run(x.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newTxnBroker(t)
				b.init("a")
				b.commit("a")
				x.meanwhile(b)
				var epochs []int32
				for b.state("a") == "PrepareCommit" {
					epochs = append(epochs, (<-b.markers).CoordinatorEpoch)
				}
				want(t, "state", b.state("a"), "CompleteCommit")
				select {
				case m := <-b.markers:
					t.Errorf("a marker of the complete transaction: %+v", m)
				case <-time.After(time.Minute):
				}
				want(t, "epochs", fmt.Sprint(epochs), x.epochs)
			})
		})
	}
}

// TestDeposedTransactionCoordinator: before KIP-890, a request of a later transaction looks like a
// retry to a coordinator that has a successor. It acknowledges none without its replicas.
func TestDeposedTransactionCoordinator(t *testing.T) {
	for _, req := range []kmsg.Request{
		&kmsg.AddPartitionsToTxnRequest{Version: 3, TransactionalID: "a", ProducerID: 7,
			Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "t", Partitions: []int32{0}}}},
		&kmsg.EndTxnRequest{Version: 3, TransactionalID: "a", ProducerID: 7, Commit: true},
	} {
		t.Run(kmsg.NameForKey(req.Key()), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newTxnBroker(t)
				b.init("a")
				b.begin("a")
				if req.Key() == kmsg.EndTxn.Int16() {
					b.commit("a")
					<-b.markers
					want(t, "a retry", ask[*kmsg.EndTxnResponse](b, req).ErrorCode, 0)
					want(t, "state", b.state("a"), "CompleteCommit")
				}
				b.log.Set(func() { b.log.HoldHW, b.log.Replicas = true, make(chan error) })
				responses := make(chan kmsg.Response, 1)
				b.txns.Handle(t.Context(), req, func(resp kmsg.Response) { responses <- resp })
				if resp := <-responses; !protocol.HasCode(resp, kerr.CoordinatorNotAvailable.Code) {
					t.Errorf("got %+v, want COORDINATOR_NOT_AVAILABLE", resp)
				}
			})
		})
	}
}

// TestMarkersOfAPartitionThatIsGone: while markers wait, __transaction_state is made anew with
// fewer partitions. The markers are given up, and the node goes on.
func TestMarkersOfAPartitionThatIsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTxnBroker(t) // its __transaction_state has partition 0 only
		b.txns.perform(1, 0, &txn.WriteMarkers{ProducerID: 7, Cause: txn.Committed, Partitions: []topicpartition.ByName{{Topic: "t"}}})
		select {
		case m := <-b.markers:
			t.Errorf("a marker of no coordinator: %+v", m)
		case <-time.After(time.Minute):
		}
	})
}

func TestListTransactionsByPattern(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTxnBroker(t)
		b.init("orders-1")
		b.init("payments-1")
		pattern := "orders-.*"
		got := ask[*kmsg.ListTransactionsResponse](b, &kmsg.ListTransactionsRequest{Version: 2, DurationFilterMillis: -1, TransactionalIDPattern: &pattern}).TransactionStates
		if len(got) != 1 || got[0].TransactionalID != "orders-1" {
			t.Errorf("the list is %+v, want orders-1", got)
		}
	})
}

// A client that may write to every topic still gets no marker into those of the coordinators.
func TestInternalTopicsInTransactions(t *testing.T) {
	r := &txnRequest{Transactions: new(Transactions), ctx: t.Context(), image: metadata.Empty}
	r.options.Authorize = auth.AllowAll
	for _, topic := range []string{records.GroupTopic, records.TransactionTopic, records.ShareTopic} {
		codes, _ := r.check([]topicpartition.ByName{{Topic: topic}}, true)
		want(t, topic, codes[0], kerr.TopicAuthorizationFailed.Code)
	}
}
