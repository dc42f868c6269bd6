package broker_test

import (
	"encoding/binary"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/broker"
	"ottla/internal/broker/hosting"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
	"ottla/internal/record"
	"ottla/internal/transport/memnet"
	"ottla/test/testnode"
)

// TestProducersWaitForNoMarkers: broker 2 answers the requests of one connection in their order, as
// all do. It waits up to a second for a marker to be replicated, and again when that is sent again.
// A producer whose transaction it coordinates must not wait behind that with each first batch.
func TestProducersWaitForNoMarkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New()
		b, _, err := testnode.StartIn(t, network, testnode.Options(t, testnode.NewDisk(t), map[string]string{"listeners": "PLAINTEXT://node:9092,CONTROLLER://node:9093"}))
		if err != nil {
			t.Fatal(err)
		}
		other, err := network.Listen("two:9092")
		if err != nil {
			t.Fatal(err)
		}
		defer other.Close()
		defer b.Close()
		go func() {
			for {
				conn, err := other.Accept()
				if err != nil {
					return
				}
				go answerInOrder(conn, b.View().ClusterID)
			}
		}()

		register := kmsg.NewPtrBrokerRegistrationRequest()
		register.SetVersion(4)
		register.BrokerID, register.ClusterID, register.IncarnationID, register.PreviousBrokerEpoch = 2, b.View().ClusterID, uuid.Random(), -1
		register.LogDirs = [][16]byte{uuid.Random()}
		register.Listeners = []kmsg.BrokerRegistrationRequestListener{{Name: "PLAINTEXT", Host: "two", Port: 9092}}
		for _, f := range protocol.Features() {
			register.Features = append(register.Features, kmsg.BrokerRegistrationRequestFeature{Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max})
		}
		resp, err := b.Controller().Controller().Handle(t.Context(), register)
		if err != nil || resp.(*kmsg.BrokerRegistrationResponse).ErrorCode != 0 {
			t.Fatalf("broker 2 is not registered: %+v, %v", resp, err)
		}
		synctest.Wait()

		markers := kmsg.NewPtrWriteTxnMarkersRequest()
		markers.SetVersion(2)
		go func() { _, _ = b.Broker().CallForTransactions(t.Context(), 2, markers) }() // it only keeps the connection busy
		synctest.Wait()
		began := time.Now()
		add := kmsg.NewPtrAddPartitionsToTxnRequest()
		add.SetVersion(5)
		if _, err := b.Broker().CallForTransactions(t.Context(), 2, add); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took > 0 {
			t.Errorf("a producer waited for %s until markers were replicated", took)
		}
		time.Sleep(broker.MarkerReplication) // the answer to the markers
	})
}

// answerInOrder is a broker that answers without errors, WriteTxnMarkers after
// broker.MarkerReplication.
func answerInOrder(conn net.Conn, clusterID string) {
	defer conn.Close()
	for {
		var size [4]byte
		if _, err := io.ReadFull(conn, size[:]); err != nil {
			return
		}
		frame := make([]byte, binary.BigEndian.Uint32(size[:]))
		if _, err := io.ReadFull(conn, frame); err != nil {
			return
		}
		h, body, err := protocol.ParseRequestHeader(frame, nil)
		if err != nil {
			return
		}
		req, err := protocol.Decode(h, body)
		if err != nil {
			return
		}
		if h.Key == int16(kmsg.WriteTxnMarkers) {
			time.Sleep(broker.MarkerReplication)
		}
		resp := req.ResponseKind()
		if m, ok := resp.(*kmsg.MetadataResponse); ok {
			m.ClusterID = &clusterID
		}
		if _, err := conn.Write(protocol.AppendResponse(nil, resp, h.CorrelationID)); err != nil {
			return
		}
	}
}

// A transactor is a producer with a transactional id, which writes to one partition.
type transactor struct {
	*testnode.Client
	topic uuid.UUID
	name  string // the transactional id
	id    int64
	epoch int16
}

var oneTransactionPartition = map[string]string{"transaction.state.log.num.partitions": "1",
	"transaction.state.log.replication.factor": "1", "transaction.state.log.min.isr": "1"}

// newTransactor makes a topic t, and a producer with a transactional id.
func newTransactor(c *testnode.Client) *transactor {
	t, p := c.T, &transactor{Client: c, name: "x"}
	p.topic = p.CreateTopic("t", 1)
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.SetVersion(4)
	find.CoordinatorType, find.CoordinatorKeys = 1, []string{p.name}
	testnode.Await(t, "the coordinator", func() bool {
		return testnode.Ask[*kmsg.FindCoordinatorResponse](p.Client, find).Coordinators[0].ErrorCode == 0
	})
	begin := kmsg.NewPtrInitProducerIDRequest()
	begin.SetVersion(4)
	begin.TransactionalID, begin.TransactionTimeoutMillis, begin.ProducerID, begin.ProducerEpoch = &p.name, 60000, -1, -1
	testnode.Await(t, "the producer id", func() bool {
		resp := testnode.Ask[*kmsg.InitProducerIDResponse](p.Client, begin)
		p.id, p.epoch = resp.ProducerID, resp.ProducerEpoch
		return resp.ErrorCode == 0
	})
	return p
}

// first returns a request with the first batch of a transaction in partition 0 of each topic.
func (p *transactor) first(topics ...uuid.UUID) *kmsg.ProduceRequest {
	x := record.NewBuilder(nil, record.BatchOptions{Producer: &record.ProducerState{ID: p.id, Epoch: p.epoch}, Flags: record.FlagTransactional})
	x.Append(record.Record{Timestamp: time.Now().UnixMilli()})
	req := testnode.ProduceRequest(topics[0], 0, x.Bytes())
	for _, topic := range topics[1:] {
		req.Topics = append(req.Topics, testnode.ProduceRequest(topic, 0, x.Bytes()).Topics...)
	}
	req.TransactionID = &p.name
	return req
}

// write writes the first batch of a transaction, as soon as the transaction before has ended.
func (p *transactor) write() {
	p.T.Helper()
	req := p.first(p.topic)
	testnode.Await(p.T, "a batch of a transaction", func() bool {
		err := kerr.ErrorForCode(testnode.Ask[*kmsg.ProduceResponse](p.Client, req).Topics[0].Partitions[0].ErrorCode)
		if err != nil && !kerr.IsRetriable(err) {
			p.T.Fatalf("a batch of a transaction: %v", err)
		}
		return err == nil
	})
}

func (p *transactor) commit() {
	p.T.Helper()
	end := kmsg.NewPtrEndTxnRequest()
	end.SetVersion(5)
	end.TransactionalID, end.ProducerID, end.ProducerEpoch, end.Commit = p.name, p.id, p.epoch, true
	resp := testnode.Ask[*kmsg.EndTxnResponse](p.Client, end)
	if resp.ErrorCode != 0 {
		p.T.Fatalf("EndTxn was answered with %v", kerr.ErrorForCode(resp.ErrorCode))
	}
	p.id, p.epoch = resp.ProducerID, resp.ProducerEpoch
}

// TestMarkerOfNoCoordinator: a marker with an epoch that no coordinator has does not end a
// transaction, and does not fence the coordinator.
func TestMarkerOfNoCoordinator(t *testing.T) {
	p := newTransactor(testnode.Dial(t, testnode.Start(t, testnode.NewDisk(t), oneTransactionPartition)))
	p.write()
	abort := kmsg.NewPtrWriteTxnMarkersRequest()
	abort.SetVersion(1)
	abort.Markers = []kmsg.WriteTxnMarkersRequestMarker{{ProducerID: p.id, ProducerEpoch: p.epoch, CoordinatorEpoch: 1,
		Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "t", Partitions: []int32{0}}}}}
	code := testnode.Ask[*kmsg.WriteTxnMarkersResponse](p.Client, abort).Markers[0].Topics[0].Partitions[0].ErrorCode
	if code != kerr.NotLeaderForPartition.Code {
		t.Errorf("the marker was answered with %v", kerr.ErrorForCode(code))
	}
	p.commit()
	p.write() // the transaction before has ended
	committed := testnode.FetchRequest(0, -1, testnode.From(p.topic, 0, 0))
	committed.IsolationLevel = 1
	if got := testnode.Ask[*kmsg.FetchResponse](p.Client, committed).Topics[0].Partitions[0]; got.LastStableOffset != 2 || len(got.AbortedTransactions) > 0 {
		t.Errorf("consumers see records up to %d, and aborted transactions %+v", got.LastStableOffset, got.AbortedTransactions)
	}
}

// TestTransactionInReplicaBeingOpened: a replica is ready only after the coordinator was asked
// about the other partition of a request. The producer has to send that batch again, but its
// transaction goes on.
func TestTransactionInReplicaBeingOpened(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, opened, answered := testnode.NewDisk(t), make(chan struct{}), make(chan struct{})
		b, connect := testnode.StartInBubble(t, disk, oneTransactionPartition)
		defer b.Close()
		p := newTransactor(connect())
		disk.Inject(func(op vfs.Op) error {
			switch {
			case strings.Contains(op.Path, "/slow-"):
				<-opened
			case strings.Contains(op.Path, "/"+records.TransactionTopic):
				<-answered
			}
			return nil
		})
		req := p.first(p.topic, p.CreateTopic("slow", 1))
		p.Send(req)
		time.Sleep(2 * hosting.ReadyWait)
		close(opened)
		synctest.Wait()
		close(answered)
		first := testnode.ResponseTo[*kmsg.ProduceResponse](p.Client, req)
		if code := first.Topics[0].Partitions[0].ErrorCode; code != 0 {
			t.Errorf("the batch for the other partition was answered with %v", kerr.ErrorForCode(code))
		}
		if err := kerr.ErrorForCode(first.Topics[1].Partitions[0].ErrorCode); !kerr.IsRetriable(err) {
			t.Errorf("the batch for the replica that was being opened was answered with %v", err)
		}
		req.Topics = req.Topics[1:]
		if code := testnode.Ask[*kmsg.ProduceResponse](p.Client, req).Topics[0].Partitions[0].ErrorCode; code != 0 {
			t.Errorf("when it was sent again, with %v", kerr.ErrorForCode(code))
		}
		p.commit()
	})
}

// TestLateCopyOfMarker: the disk of one partition hangs while markers are written. The coordinator
// gives up the request, and sends the marker for the other partition again. The next transaction
// has the same epoch, as its client speaks the old protocol. It is not ended when the disk goes on.
func TestLateCopyOfMarker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, hang := testnode.NewDisk(t), make(chan struct{})
		b, connect := testnode.StartInBubble(t, disk, oneTransactionPartition)
		defer b.Close()
		p := newTransactor(connect())
		p.CreateTopic("slow", 1)
		p.write()
		disk.Inject(func(op vfs.Op) error {
			if strings.Contains(op.Path, "/slow-") {
				<-hang
			}
			return nil
		})
		abort := func(topics ...string) *kmsg.WriteTxnMarkersRequest {
			m := kmsg.WriteTxnMarkersRequestMarker{ProducerID: p.id, ProducerEpoch: p.epoch}
			for _, topic := range topics {
				m.Topics = append(m.Topics, kmsg.WriteTxnMarkersRequestMarkerTopic{Topic: topic, Partitions: []int32{0}})
			}
			return &kmsg.WriteTxnMarkersRequest{Version: 1, Markers: []kmsg.WriteTxnMarkersRequestMarker{m}}
		}
		first := connect()
		first.Send(abort("slow", "t"))
		time.Sleep(b.View().Static.Duration("replica.socket.timeout.ms"))
		first.Conn.Close()
		if code := testnode.Ask[*kmsg.WriteTxnMarkersResponse](connect(), abort("t")).Markers[0].Topics[0].Partitions[0].ErrorCode; code != 0 {
			t.Fatalf("the second copy was answered with %v", kerr.ErrorForCode(code))
		}

		next := p.first(p.topic)
		x := record.NewBuilder(nil, record.BatchOptions{Producer: &record.ProducerState{ID: p.id, Epoch: p.epoch, BaseSequence: 1}, Flags: record.FlagTransactional})
		x.Append(record.Record{Timestamp: time.Now().UnixMilli()})
		next.Topics[0].Partitions[0].Records = x.Bytes()
		if code := testnode.Ask[*kmsg.ProduceResponse](p.Client, next).Topics[0].Partitions[0].ErrorCode; code != 0 {
			t.Fatalf("the next transaction was answered with %v", kerr.ErrorForCode(code))
		}
		close(hang)
		synctest.Wait()
		p.commit()
		synctest.Wait()
		committed := testnode.FetchRequest(0, -1, testnode.From(p.topic, 0, 0))
		committed.IsolationLevel = 1
		if got := testnode.Ask[*kmsg.FetchResponse](p.Client, committed).Topics[0].Partitions[0].AbortedTransactions; len(got) != 1 || got[0].FirstOffset != 0 {
			t.Errorf("only the first transaction was aborted, and consumers are told %+v", got)
		}
	})
}
