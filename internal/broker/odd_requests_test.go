package broker_test

import (
	"cmp"
	"encoding/binary"
	"errors"
	"flag"
	"io"
	"math/rand/v2"
	"os"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/node"
	"ottla/internal/protocol"
	"ottla/internal/record"
	"ottla/test/testnode"
)

var (
	oddSeed  = flag.Uint64("odd.seed", 1, "the seed of TestOddRequests")
	oddCount = flag.Int("odd.count", 3000, "how many requests TestOddRequests makes")
)

// An odd is a source of requests that make sense in part. It remembers ids of answers.
type odd struct {
	rng     *rand.Rand
	topics  []uuid.UUID
	members []string
	pids    []int64
	session int32
	last    map[string]int64 // epochs and generations in answers
}

func pick[T any](r *rand.Rand, all ...T) T { return all[r.IntN(len(all))] }

func (o *odd) int(name string) int64 {
	if n, ok := o.last[name]; ok && o.rng.IntN(5) > 0 {
		return n
	}
	switch {
	case strings.Contains(name, "ProducerID") && len(o.pids) > 0 && o.rng.IntN(3) > 0:
		return o.pids[o.rng.IntN(len(o.pids))]
	case name == "SessionID":
		return pick(o.rng, int64(o.session), 0, 5)
	case name == "SessionEpoch":
		return pick(o.rng, int64(0), -1, 1, 2, 3)
	case name == "ReplicaID" || name == "ID":
		return pick(o.rng, int64(-1), -1, -1, -2, 1)
	case name == "RebalanceTimeoutMillis":
		return pick(o.rng, int64(6000), 10000, 50, 0)
	case strings.Contains(name, "Timeout") || strings.Contains(name, "Wait"):
		return pick(o.rng, int64(6000), 10000, 0, -1, 1)
	case name == "Acks":
		return pick(o.rng, int64(-1), 1, 0, 2)
	case name == "IsolationLevel":
		return pick(o.rng, int64(0), 1)
	case name == "ResourceType":
		return pick(o.rng, int64(2), 2, 8, 16, 32, 3)
	case strings.Contains(name, "Bytes"):
		return pick(o.rng, int64(1<<20), 1, 0, 100)
	case name == "Count" || name == "NumPartitions":
		return pick(o.rng, int64(-1), 1, 2, 3, 0)
	case name == "ReplicationFactor":
		return pick(o.rng, int64(-1), 1, 2, 0)
	case strings.Contains(name, "Epoch") || name == "Generation":
		return pick(o.rng, int64(-1), 0, 0, 1, 2, -2, 3, 32766, 32767)
	case name == "Timestamp":
		return pick(o.rng, int64(-1), -2, -3, -4, -5, -6, 0, 1<<40)
	}
	return pick(o.rng, int64(0), 0, 0, 1, 1, 2, 3, -1, -2, 1<<30)
}

func (o *odd) string(name string) string {
	switch {
	case strings.HasPrefix(name, "Topic") || strings.Contains(name, "SubscribedTopicNames") || name == "ResourceName":
		return pick(o.rng, "t", "t", "u", "gone", "", "__consumer_offsets", "__transaction_state", "1")
	case strings.Contains(name, "Member"):
		if len(o.members) > 0 && o.rng.IntN(3) > 0 {
			return o.members[o.rng.IntN(len(o.members))]
		}
		return pick(o.rng, "", "m")
	case name == "InstanceID":
		return pick(o.rng, "i", "j", "")
	case strings.Contains(name, "Group") || name == "CoordinatorKey" || name == "CoordinatorKeys":
		return pick(o.rng, "g", "g", "h", "")
	case strings.Contains(name, "Transaction"):
		return pick(o.rng, "x", "x", "y", "")
	case name == "ProtocolType":
		return pick(o.rng, "consumer", "consumer", "consumer", "")
	case name == "Protocol" || name == "Name":
		return pick(o.rng, "range", "range", "uniform", "cleanup.policy", "retention.ms", "")
	case name == "ServerAssignor":
		return pick(o.rng, "uniform", "range")
	case strings.Contains(name, "Regex") || strings.Contains(name, "Pattern"):
		return pick(o.rng, "t.*", "", "(", ".")
	}
	return pick(o.rng, "", "a", "delete", "1000")
}

func (o *odd) bytes(name string) []byte {
	switch name {
	case "Records":
		p := &record.ProducerState{ID: o.int("ProducerID"), Epoch: int16(pick(o.rng, 0, 0, 1)), BaseSequence: int32(pick(o.rng, 0, 0, 1, 2))}
		options := record.BatchOptions{}
		if o.rng.IntN(3) > 0 && p.ID >= 0 {
			options.Producer = p
			if o.rng.IntN(2) == 0 {
				options.Flags = record.FlagTransactional
			}
		}
		b := record.NewBuilder(nil, options)
		b.Append(record.Record{Key: []byte("k"), Value: []byte("v"), Timestamp: time.Now().UnixMilli()})
		return b.Bytes()
	case "Metadata":
		m := kmsg.NewConsumerMemberMetadata()
		m.Version, m.Topics = int16(o.rng.IntN(4)), []string{pick(o.rng, "t", "u", "gone")}
		if b := m.AppendTo(nil); o.rng.IntN(8) > 0 {
			return b
		}
	case "MemberAssignment":
		a := kmsg.NewConsumerMemberAssignment()
		a.Topics = []kmsg.ConsumerMemberAssignmentTopic{{Topic: "t", Partitions: []int32{int32(o.rng.IntN(3))}}}
		if b := a.AppendTo(nil); o.rng.IntN(8) > 0 {
			return b
		}
	}
	return pick(o.rng, []byte{}, []byte("x"))
}

func (o *odd) fill(name string, v reflect.Value) {
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(o.rng.IntN(4) == 0)
	case reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		v.SetInt(o.int(name))
	case reflect.String:
		v.SetString(o.string(name))
	case reflect.Pointer:
		if v.SetZero(); o.rng.IntN(2) == 0 {
			v.Set(reflect.New(v.Type().Elem()))
			o.fill(name, v.Elem())
		}
	case reflect.Array:
		if id := o.topics[o.rng.IntN(len(o.topics))]; v.Len() == len(id) {
			reflect.Copy(v, reflect.ValueOf(id))
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			v.SetBytes(o.bytes(name))
			return
		}
		n := pick(o.rng, -1, 0, 1, 1, 1, 1, 2, 3)
		if v.SetZero(); n < 0 {
			return
		}
		v.Set(reflect.MakeSlice(v.Type(), n, n))
		for i := range n {
			o.fill(name, v.Index(i))
		}
	case reflect.Struct:
		if v.Type() == reflect.TypeFor[kmsg.Tags]() {
			return
		}
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.Name != "Version" && f.IsExported() {
				o.fill(f.Name, v.Field(i))
			}
		}
	}
}

// learn remembers ids in answers.
func (o *odd) learn(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			o.learn(v.Elem())
		}
	case reflect.Slice:
		for i := range min(v.Len(), 4) {
			o.learn(v.Index(i))
		}
	case reflect.Struct:
		for i := range v.NumField() {
			f := v.Field(i)
			switch v.Type().Field(i).Name {
			case "MemberID":
				if f.Kind() == reflect.Pointer && !f.IsNil() {
					f = f.Elem()
				}
				if f.Kind() == reflect.String && f.String() != "" {
					o.members = append(o.members, f.String())
					o.members = o.members[max(0, len(o.members)-6):]
				}
			case "ProducerID":
				if f.Int() >= 0 {
					o.pids = append(o.pids, f.Int())
					o.pids = o.pids[max(0, len(o.pids)-3):]
				}
			case "Generation", "MemberEpoch", "ProducerEpoch":
				if f.Int() >= 0 {
					o.last[v.Type().Field(i).Name] = f.Int()
				}
			case "SessionID":
				o.session = int32(f.Int())
			case "TopicID":
				if id := f.Interface().([16]byte); id != (uuid.UUID{}) {
					o.topics = append(o.topics, id)
					o.topics = o.topics[max(0, len(o.topics)-6):]
				}
			default:
				if v.Type().Field(i).IsExported() {
					o.learn(f)
				}
			}
		}
	}
}

// An oddConn is a connection with one request under way at most.
type oddConn struct {
	client *testnode.Client
	answer chan kmsg.Response // nil while no request is under way; gets nil if the connection was closed
}

// send sends a request, and reads the answer in the background.
func (c *oddConn) send(t *testing.T, req kmsg.Request) {
	answer := make(chan kmsg.Response, 1)
	c.answer = answer
	if _, err := c.client.Conn.Write(protocol.AppendRequest(nil, req, 1, nil)); err != nil {
		answer <- nil
		return
	}
	conn := c.client.Conn
	go func() {
		defer close(answer)
		_ = conn.SetReadDeadline(time.Now().Add(30 * time.Minute))
		var size [4]byte
		if _, err := io.ReadFull(conn, size[:]); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%s version %d is not answered: %+v", kmsg.NameForKey(req.Key()), req.GetVersion(), req)
			return
		} else if err != nil {
			return
		}
		frame := make([]byte, binary.BigEndian.Uint32(size[:]))
		if _, err := io.ReadFull(conn, frame); err != nil {
			t.Error(err)
			return
		}
		_, resp, err := protocol.ParseResponse(frame, req)
		if err != nil {
			t.Errorf("answer to %s version %d: %v\n%+v", kmsg.NameForKey(req.Key()), req.GetVersion(), err, req)
			return
		}
		answer <- resp
	}()
}

// oddAPIs are those that a broker answers, but for a few that would end the test. The requests with
// state behind them come more often.
func oddAPIs() (all, withState []protocol.API) {
	for key := range int16(100) {
		api, ok := protocol.Lookup(key)
		if !ok || api.Built&protocol.OnBroker == 0 {
			continue
		}
		switch api.Name {
		case "UnregisterBroker", "RemoveRaftVoter", "AddRaftVoter", "UpdateFeatures", "SaslHandshake", "SaslAuthenticate":
			continue
		case "JoinGroup", "SyncGroup", "Heartbeat", "LeaveGroup", "OffsetCommit", "OffsetFetch", "ConsumerGroupHeartbeat", "InitProducerId",
			"AddPartitionsToTxn", "AddOffsetsToTxn", "TxnOffsetCommit", "EndTxn", "Produce", "Fetch", "WriteTxnMarkers", "StreamsGroupHeartbeat":
			withState = append(withState, *api)
		}
		all = append(all, *api)
	}
	return all, withState
}

// request makes a request, some of whose fields fit together.
func (o *odd) request(api protocol.API) kmsg.Request {
	req := kmsg.RequestForKey(api.Key)
	req.SetVersion(api.Min + int16(o.rng.IntN(int(api.Max-api.Min)+1)))
	o.fill("", reflect.ValueOf(req).Elem())
	mostly := o.rng.IntN(4) > 0
	switch r := req.(type) {
	case *kmsg.ProduceRequest:
		r.Acks = cmp.Or(r.Acks, 1) // else there is no answer
	case *kmsg.ConsumerGroupHeartbeatRequest:
		if mostly {
			r.MemberEpoch, r.Topics, r.RebalanceTimeoutMillis = 0, []kmsg.ConsumerGroupHeartbeatRequestTopic{}, 6000
			r.SubscribedTopicNames, r.SubscribedTopicRegex = []string{pick(o.rng, "t", "u")}, nil
		}
	case *kmsg.StreamsGroupHeartbeatRequest:
		if mostly {
			joinStreams(r)
		}
	case *kmsg.JoinGroupRequest:
		if r.SessionTimeoutMillis = 6000; mostly {
			r.ProtocolType, r.Protocols = "consumer", []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: o.bytes("Metadata")}}
		}
	case *kmsg.SyncGroupRequest:
		if mostly {
			r.ProtocolType, r.Protocol = kmsg.StringPtr("consumer"), kmsg.StringPtr("range")
		}
	case *kmsg.InitProducerIDRequest:
		if r.TransactionTimeoutMillis = int32(pick(o.rng, 6000, 1000)); mostly {
			r.ProducerID, r.ProducerEpoch = -1, -1
		}
	}
	return req
}

// TestOddRequests sends requests of all APIs that make sense in part. Each is answered or its
// connection closed, and the node goes on.
func TestOddRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, connect := testnode.StartInBubble(t, testnode.NewDisk(t), map[string]string{"group.initial.rebalance.delay.ms": "0", "transaction.state.log.num.partitions": "2"})
		defer b.Close()
		first := connect()
		o := &odd{rng: rand.New(rand.NewPCG(*oddSeed, 1)), last: map[string]int64{}, topics: []uuid.UUID{first.CreateTopic("t", 2), first.CreateTopic("u", 1), {15: 1}}}
		conns := make([]oddConn, 6)
		for i := range conns {
			conns[i].client = connect()
		}
		all, withState := oddAPIs()
		for range *oddCount {
			c := &conns[o.rng.IntN(len(conns))]
			if c.answer != nil {
				select {
				case resp := <-c.answer:
					if c.answer = nil; resp == nil {
						c.client = connect()
					} else {
						o.learn(reflect.ValueOf(resp))
					}
				default:
					continue
				}
			}
			apis := pick(o.rng, withState, withState, all)
			api := apis[o.rng.IntN(len(apis))]
			if strings.HasPrefix(api.Name, "Delete") && o.rng.IntN(8) > 0 {
				continue // or there is soon nothing left to ask about
			}
			c.send(t, o.request(api))
			synctest.Wait()
			if o.rng.IntN(10) == 0 {
				time.Sleep(time.Duration(o.rng.IntN(3000)) * time.Millisecond)
			}
		}
		time.Sleep(time.Hour)
		synctest.Wait()
		select {
		case <-b.Done():
			t.Errorf("the node ended: %v", b.Err())
		default:
		}
	})
}

// TestSoftwareNameThatIsNoText: the first request of a client names its software, in bytes that are
// no UTF-8. Apache Kafka answers INVALID_REQUEST.
func TestSoftwareNameThatIsNoText(t *testing.T) {
	c := testnode.Dial(t, testnode.Start(t, testnode.NewDisk(t), nil))
	req := kmsg.NewPtrApiVersionsRequest()
	req.SetVersion(3)
	req.ClientSoftwareName, req.ClientSoftwareVersion = "a\xff", "1"
	if code := testnode.Ask[*kmsg.ApiVersionsResponse](c, req).ErrorCode; code != kerr.InvalidRequest.Code {
		t.Errorf("error code %d", code)
	}
}

// TestGroupIDThatIsNoText: a client commits an offset for a group whose id is no UTF-8, and then
// Prometheus asks for the metrics. The group is in the log, so a new start does not help.
func TestGroupIDThatIsNoText(t *testing.T) {
	registry := prometheus.NewRegistry()
	o := testnode.Options(t, testnode.NewDisk(t), nil)
	o.Registerer = registry
	b, err := node.Start(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	c := testnode.Dial(t, b)
	c.CreateTopic("t", 1)
	c.CommitOffset("g\xff", 0)
	if _, err := registry.Gather(); err != nil {
		t.Error(err)
	}
}

// TestDescribeQuorumOfNoPartitions: any client may ask for a topic without naming partitions. The
// request goes to the active controller, and must not end its process.
func TestDescribeQuorumOfNoPartitions(t *testing.T) {
	b := testnode.Start(t, testnode.NewDisk(t), nil)
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.SetVersion(2)
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata"}}
	testnode.Ask[*kmsg.DescribeQuorumResponse](testnode.Dial(t, b), req)
}
