package broker_test

import (
	"context"
	"io"
	"math"
	"net"
	"reflect"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/protocol"
	"ottla/test/testnode"
)

// Every request is authorised before it is handled, except those with which a client
// starts a connection.
func TestEveryRequestIsAuthorised(t *testing.T) {
	var asked atomic.Int64
	b := testnode.Start(t, testnode.NewDisk(t), nil)
	b.Broker().Authorizer().Decide = func(context.Context, auth.Operation, auth.ResourceType, string) bool {
		asked.Add(1)
		return false
	}
	free := map[int16]bool{int16(kmsg.ApiVersions): true, int16(kmsg.SASLHandshake): true, int16(kmsg.SASLAuthenticate): true, int16(kmsg.DescribeCluster): true,
		int16(kmsg.ListTransactions):   true, // it leaves out what the client may not see, and here is none
		protocol.CallSchemaRegistryKey: true, // package rest authorizes what it carries
		protocol.DescribeTablesKey:     true, // like ListTransactions
		protocol.DescribeAuditKey:      true, // likewise
		protocol.DescribeEventsKey:     true, // likewise
		protocol.DescribeHistoryKey:    true, // likewise
		protocol.DescribeTopicUseKey:   true, // likewise
		// Every user may see its own rules and load.
		protocol.DescribeRulesKey: true, protocol.DescribeUsageKey: true,
		// Every client may push its own metrics (KIP-714).
		int16(kmsg.GetTelemetrySubscriptions): true, int16(kmsg.PushTelemetry): true,
		// Everybody who has logged in may have tokens.
		int16(kmsg.CreateDelegationToken): true, int16(kmsg.RenewDelegationToken): true, int16(kmsg.ExpireDelegationToken): true, int16(kmsg.DescribeDelegationToken): true}
	addresses := map[protocol.Listener]string{protocol.OnBroker: b.Addr(""), protocol.OnController: b.Listeners().Advertised(protocol.OnController)[0].HostPort()}
	for listener, address := range addresses {
		for key := range int16(math.MaxInt16) {
			api, ok := protocol.Lookup(key)
			if !ok || api.Built&listener == 0 || free[key] {
				continue
			}
			before := asked.Load()
			resp := exchangeOnce(t, address, example(api))
			if asked.Load() == before {
				t.Errorf("%s on listener %d was handled without asking the authorizer", api.Name, listener)
			}
			if resp != nil && !hasAuthorizationError(resp) && key != int16(kmsg.ListGroups) {
				t.Errorf("%s on listener %d was answered with %+v, want an authorization error", api.Name, listener, resp)
			}
		}
	}
}

func hasAuthorizationError(resp kmsg.Response) bool {
	for _, err := range []*kerr.Error{kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed, kerr.TransactionalIDAuthorizationFailed} {
		if protocol.HasCode(resp, err.Code) {
			return true
		}
	}
	return false
}

// example returns a request with one element in each array, and t for every name.
func example(api *protocol.API) kmsg.Request {
	req := kmsg.RequestForKey(api.Key)
	if api.Private {
		req = map[int16]kmsg.Request{
			protocol.RaftMessageKey: new(protocol.RaftMessageRequest), protocol.DescribeLagKey: new(protocol.DescribeLagRequest),
			protocol.DescribeHealthKey: new(protocol.DescribeHealthRequest), protocol.DescribeFormationKey: new(protocol.DescribeFormationRequest),
			protocol.DescribeReplicasKey: new(protocol.DescribeReplicasRequest), protocol.ReportLoadKey: new(protocol.ReportLoadRequest),
			protocol.DescribeBalanceKey: new(protocol.DescribeBalanceRequest), protocol.DescribeQueuesKey: new(protocol.DescribeQueuesRequest),
			protocol.ReportLogEndsKey: new(protocol.ReportLogEndsRequest), protocol.DescribeNodeKey: new(protocol.DescribeNodeRequest),
			protocol.UndeleteRecordsKey: new(protocol.UndeleteRecordsRequest), protocol.FetchSchemasKey: new(protocol.FetchSchemasRequest),
			protocol.DescribeDisksKey:      new(protocol.DescribeDisksRequest),
			protocol.DescribePrincipalsKey: new(protocol.DescribePrincipalsRequest),
			protocol.CheckNodeKey:          new(protocol.CheckNodeRequest),
			protocol.AlterSchemasKey:       new(protocol.AlterSchemasRequest),
			protocol.AlterMirrorKey:        new(protocol.AlterMirrorRequest),
			protocol.ReportMirrorKey:       new(protocol.ReportMirrorRequest),
			protocol.DescribeMirrorsKey:    new(protocol.DescribeMirrorsRequest),
			protocol.ProbeMirrorKey:        new(protocol.ProbeMirrorRequest),
			protocol.SyncMirrorKey:         new(protocol.SyncMirrorRequest),
			protocol.FetchMirrorSourceKey:  new(protocol.FetchMirrorSourceRequest),
			protocol.AlterTableKey:         new(protocol.AlterTableRequest),
			protocol.ReportAuditKey:        new(protocol.ReportAuditRequest),
			protocol.ReportEventsKey:       new(protocol.ReportEventsRequest),
			protocol.WriteTableKey:         new(protocol.WriteTableRequest),
			protocol.WriteHoldsKey:         new(protocol.WriteHoldsRequest),
			protocol.CompactRecordsKey:     new(protocol.CompactRecordsRequest),
			protocol.EndSessionKey:         new(protocol.EndSessionRequest),
		}[api.Key]
	}
	fill(reflect.ValueOf(req).Elem())
	req.SetVersion(api.Max)
	switch req := req.(type) {
	case *kmsg.FetchRequest:
		req.SetVersion(12) // by name, as there is no topic of that id
		req.SessionEpoch, req.SessionID = testnode.FinalEpoch, 0
	case *kmsg.ProduceRequest:
		req.SetVersion(12)
		req.Acks, req.TransactionID = -1, nil
	case *protocol.AlterTableRequest:
		req.Op = protocol.CreateTable
	case *kmsg.DescribeConfigsRequest:
		req.Resources[0].ResourceType = kmsg.ConfigResourceTypeTopic
	}
	return req
}

func fill(v reflect.Value) {
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			if name := v.Type().Field(i).Name; v.Type().Field(i).IsExported() && name != "UnknownTags" {
				fill(v.Field(i))
			}
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0))
	case reflect.String:
		v.SetString("t")
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem())
	}
}

// exchangeOnce sends a request on a new connection. It returns nil if the broker closed that
// instead of answering.
func exchangeOnce(t *testing.T, address string, req kmsg.Request) kmsg.Response {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(testnode.Timeout)); err != nil {
		t.Fatal(err)
	}
	if _, err := conn.Write(protocol.AppendRequest(nil, req, 1, kmsg.StringPtr("t"))); err != nil {
		t.Fatal(err)
	}
	var size [4]byte
	if _, err := io.ReadFull(conn, size[:]); err == io.EOF {
		return nil
	} else if err != nil {
		t.Fatalf("%s: %v", kmsg.NameForKey(req.Key()), err)
	}
	frame := make([]byte, int(size[0])<<24|int(size[1])<<16|int(size[2])<<8|int(size[3]))
	if _, err := io.ReadFull(conn, frame); err != nil {
		t.Fatal(err)
	}
	_, resp, err := protocol.ParseResponse(frame, req)
	if err != nil {
		t.Fatal(err)
	}
	return resp
}
