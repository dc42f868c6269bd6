//go:build slow

package system

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/transport"
)

const (
	// requestTimeout is what requests allow the broker. The client waits a second longer.
	requestTimeout = 3 * time.Second
	timeoutMillis  = int32(requestTimeout / time.Millisecond)
)

// versions are the request versions that clients send, unless a step changes those of its client.
var versions = map[kmsg.Key]int16{
	kmsg.Produce: 13, kmsg.Fetch: 13, kmsg.ListOffsets: 9, kmsg.Metadata: 12, kmsg.FindCoordinator: 3,
	kmsg.OffsetCommit: 9, kmsg.OffsetFetch: 7, kmsg.InitProducerID: 5, kmsg.EndTxn: 5,
	kmsg.CreateTopics: 7, kmsg.DeleteTopics: 6, kmsg.CreatePartitions: 3, kmsg.DeleteRecords: 2,
	kmsg.IncrementalAlterConfigs: 1, kmsg.DescribeConfigs: 4, kmsg.ElectLeaders: 2,
	kmsg.CreateACLs: 3, kmsg.DescribeACLs: 3, kmsg.AlterReplicaLogDirs: 2, kmsg.DescribeQuorum: 2,
	kmsg.JoinGroup: 9, kmsg.SyncGroup: 5, kmsg.Heartbeat: 4, kmsg.LeaveGroup: 5, kmsg.ConsumerGroupHeartbeat: 1,
	kmsg.AddPartitionsToTxn: 3, kmsg.AddOffsetsToTxn: 3, kmsg.TxnOffsetCommit: 5, kmsg.WriteTxnMarkers: 1,
	kmsg.DeleteGroups: 2, kmsg.DeleteACLs: 3, kmsg.UpdateFeatures: 1,
}

// errNotSent wraps the error of a request that has certainly not reached a broker.
var errNotSent = errors.New("not sent")

// A client sends raw requests, so that the test knows the outcome of each attempt. Like a real
// client it keeps its connections and its view of the cluster until a request fails. One goroutine
// uses it at a time.
type client struct {
	*run
	number       int // unique in the run
	clientID     string
	versions     map[kmsg.Key]int16
	conns        map[int32]*connection
	bootstrap    int32 // the broker that is asked for metadata
	leaders      map[*partition]int32
	epochs       map[*partition]int32
	coordinators map[string]int32
	timeouts     int // requests that got no response, and may still take effect
	standstill   standstill
}

func (r *run) newClient() *client {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.clients++
	return r.clientWith(r.clients)
}

func (r *run) clientWith(number int) *client {
	return &client{run: r, number: number, clientID: fmt.Sprint("system-", number), versions: maps.Clone(versions),
		conns: map[int32]*connection{}, bootstrap: int32(1 + max(number, 0)%r.brokers),
		leaders: map[*partition]int32{}, epochs: map[*partition]int32{}, coordinators: map[string]int32{}}
}

func (c *client) close() {
	for _, conn := range c.conns {
		conn.Close()
	}
}

// call sends a request to a broker. The error is the connection's, or the first error code in the
// response, which is returned as well then.
func call[R kmsg.Response](c *client, broker int32, req kmsg.Request) (resp R, err error) {
	if c.conns[broker] == nil {
		ctx, cancel := context.WithTimeout(c.ctx, time.Second)
		defer cancel()
		m := c.machine(broker)
		process := m.currentProcess()
		conn, err := transport.Dial(ctx, m.host+":9092", transport.ClientOptions{Dial: c.net.dialer(clientHost), ClientID: c.clientID})
		if err != nil {
			return resp, fmt.Errorf("%w: %w", errNotSent, err)
		}
		c.conns[broker] = &connection{conn, m, process}
	}
	req.SetVersion(c.versions[kmsg.Key(req.Key())])
	response, err := c.exchange(c.conns[broker], req)
	if err != nil {
		delete(c.conns, broker)
		c.timeouts++
		return resp, err
	}
	if err := firstError(reflect.ValueOf(response).Elem()); err != nil {
		c.checkErrorCode(c.conns[broker], req, err)
		if errors.Is(err, kerr.RequestTimedOut) || errors.Is(err, kerr.UnknownServerError) {
			c.timeouts++
		}
		return response.(R), fmt.Errorf("%s to node %d: %w", kmsg.NameForKey(req.Key()), broker, err)
	}
	return response.(R), nil
}

// firstError returns the first ErrorCode other than 0 at any depth of a response.
func firstError(v reflect.Value) error {
	switch {
	case v.Kind() == reflect.Struct:
		if code := v.FieldByName("ErrorCode"); code.IsValid() && code.Int() != 0 {
			return kerr.ErrorForCode(int16(code.Int()))
		}
		for i := range v.NumField() {
			if err := firstError(v.Field(i)); err != nil {
				return err
			}
		}
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		for i := range v.Len() {
			if err := firstError(v.Index(i)); err != nil {
				return err
			}
		}
	}
	return nil
}

// callAny sends a request to the bootstrap broker, and turns to the next broker after an error.
func callAny[R kmsg.Response](c *client, req kmsg.Request) (R, error) {
	resp, err := call[R](c, c.bootstrap, req)
	if err != nil {
		c.bootstrap = c.bootstrap%int32(c.brokers) + 1
	}
	return resp, err
}

// callLeader sends a request to the leader of a partition. If its topic was deleted, the error is a
// finalError.
func callLeader[R kmsg.Response](c *client, p *partition, req kmsg.Request) (resp R, err error) {
	if c.history.isDeleted(p) {
		return resp, finalError{errTopicDeleted}
	}
	if c.leaders[p] <= 0 {
		states, _ := c.metadata(c.bootstrap)
		c.bootstrap = c.bootstrap%int32(c.brokers) + 1
		// As in Kafka's clients, metadata never goes back to an earlier leader epoch.
		if s, ok := states[p.partitionID]; ok && s.epoch >= c.epochs[p] {
			c.leaders[p], c.epochs[p] = s.leader, s.epoch
		}
	}
	if c.leaders[p] <= 0 {
		return resp, fmt.Errorf("%w: no leader of %v is known", errNotSent, p)
	}
	// After a stray request the client would ask for the leader, perhaps a node that is frozen.
	if resp, err = call[R](c, c.leaders[p], req); err != nil && !errors.Is(err, errStray) {
		delete(c.leaders, p)
	}
	return resp, err
}

var errTopicDeleted = errors.New("the topic was deleted")

// The types of coordinators, with Kafka's codes.
const (
	groupCoordinator       int8 = 0
	transactionCoordinator int8 = 1
)

// callCoordinator sends a request to the coordinator of a group or a transactional id.
func callCoordinator[R kmsg.Response](c *client, kind int8, key string, req kmsg.Request) (resp R, err error) {
	if c.coordinators[key] == 0 {
		found, err := callAny[*kmsg.FindCoordinatorResponse](c, &kmsg.FindCoordinatorRequest{CoordinatorKey: key, CoordinatorType: kind})
		if err != nil {
			return resp, fmt.Errorf("%w: %w", errNotSent, err)
		}
		c.coordinators[key], c.bootstrap = found.NodeID, c.bootstrap%int32(c.brokers)+1
	}
	if resp, err = call[R](c, c.coordinators[key], req); err != nil {
		delete(c.coordinators, key)
	}
	return resp, err
}

// finalIfRefused turns an error code that clients do not retry into a finalError.
func finalIfRefused(err error) error {
	var code *kerr.Error
	if errors.As(err, &code) && !code.Retriable && code != kerr.ConcurrentTransactions && code != kerr.UnknownServerError && !errors.Is(err, errNotSent) {
		return finalError{err}
	}
	return err
}

// isRefusal reports whether an error is the cluster's final word on a request.
func isRefusal(err error) bool {
	return errors.As(err, new(finalError)) && !errors.Is(err, errTopicDeleted)
}

// A partitionID tells the partitions of a topic from those of an earlier topic of the same name.
type partitionID struct {
	topicName string
	topicID   [16]byte
	index     int32
}

func (id partitionID) String() string { return fmt.Sprintf("%s-%d", id.topicName, id.index) }

// A partitionState is what a broker's metadata says about a partition.
type partitionState struct {
	leader, epoch int32
	replicas, isr []int32
}

// replicasIn returns the replicas that have a role, "leader" or "follower", or all if none has it.
func (s partitionState) replicasIn(role string) []int32 {
	ids := slices.DeleteFunc(slices.Clone(s.replicas), func(id int32) bool { return (id == s.leader) != (role == "leader") })
	if len(ids) == 0 {
		return s.replicas
	}
	return ids
}

// metadata returns a broker's view of all partitions, and shows it to the history.
func (c *client) metadata(broker int32) (map[partitionID]partitionState, error) {
	resp, err := call[*kmsg.MetadataResponse](c, broker, &kmsg.MetadataRequest{})
	if resp == nil {
		return nil, err
	}
	if len(resp.Brokers) == 0 { // librdkafka would never connect again
		c.fail("no-brokers", "node %d lists no broker", broker)
	}
	states := map[partitionID]partitionState{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			states[partitionID{*t.Topic, t.TopicID, p.Partition}] = partitionState{p.Leader, p.LeaderEpoch, p.Replicas, p.ISR}
		}
	}
	if v := c.history.noteMetadata(states); v != nil {
		c.fail(v.kind, "%s", v.detail)
	}
	return states, nil
}

// checkInSync returns an error unless a node is in service, and is in the ISR of all its partitions
// by its own metadata.
func (c *client) checkInSync(m *machine) error {
	if !m.isBroker() {
		return nil
	}
	states, err := c.metadata(m.id)
	for id, s := range states {
		if slices.Contains(s.replicas, m.id) && (!slices.Contains(s.isr, m.id) || s.leader < 0) {
			return fmt.Errorf("node %d is not in sync in %v: %+v", m.id, id, s)
		}
	}
	return err
}

// The special timestamps of ListOffsets.
const (
	latestOffset        = -1
	earliestOffset      = -2
	earliestLocalOffset = -4
)

// listOffset returns the offset that the leader has for a timestamp.
func (c *client) listOffset(p *partition, timestamp int64) (int64, error) {
	resp, err := callLeader[*kmsg.ListOffsetsResponse](c, p, &kmsg.ListOffsetsRequest{ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{
		Topic:      p.topicName,
		Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: p.index, CurrentLeaderEpoch: -1, Timestamp: timestamp}},
	}}})
	if err != nil {
		return 0, err
	}
	return resp.Topics[0].Partitions[0].Offset, nil
}
