package handshake

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"ottla/internal/protocol"
)

// A mockBroker is one of Apache Kafka before KIP-1242, with SASL. It advertises advertised:9092.
type mockBroker struct {
	cluster string
	deletes atomic.Int32
}

func (b *mockBroker) serve(c net.Conn) {
	defer c.Close()
	for authenticated := false; ; {
		frame, err := readFrame(c)
		if err != nil {
			return
		}
		header, _, _ := protocol.ParseRequestHeader(frame[sizeBytes:], nil)
		resp := kmsg.ResponseForKey(header.Key)
		resp.SetVersion(header.Version)
		switch r := resp.(type) {
		case *kmsg.ApiVersionsResponse:
			r.ApiKeys = slices.Concat(apis(1, 17, 36), apis(3, 18, 20), apis(7, 0, 3))
			if header.Version > 3 {
				r.Version, r.ErrorCode, r.ApiKeys = 0, kerr.UnsupportedVersion.Code, apis(3, 18)
			}
		case *kmsg.SASLAuthenticateResponse:
			authenticated = true
		case *kmsg.MetadataResponse:
			if !authenticated {
				return
			}
			r.ClusterID, r.Brokers = &b.cluster, []kmsg.MetadataResponseBroker{{Host: "advertised", Port: 9092}}
		case *kmsg.DeleteTopicsResponse:
			b.deletes.Add(1)
		}
		body := resp.AppendTo(slices.Clone(frame[8:12])) // after the correlation id
		_, _ = c.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...))
	}
}

// TestOneCluster: a broker that does not compare the cluster id itself is asked for it, after the
// authentication and on each connection.
func TestOneCluster(t *testing.T) {
	for _, atAddress := range []string{"own", "other"} {
		synctest.Test(t, func(t *testing.T) {
			brokers := map[string]*mockBroker{"seed:9092": {cluster: "own"}, "advertised:9092": {cluster: atAddress}}
			client, err := kgo.NewClient(kgo.SeedBrokers("seed:9092"), kgo.DisableClientMetrics(), kgo.SASL(plain.Auth{User: "u", Pass: "p"}.AsMechanism()),
				Dialer(OneCluster(func(_ context.Context, _, address string) (net.Conn, error) {
					near, far := net.Pipe()
					go brokers[address].serve(far)
					return near, nil
				})))
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			for range 2 { // the second connection begins with a version that names no cluster
				_, err = client.Broker(0).Request(t.Context(), kmsg.NewPtrDeleteTopicsRequest())
			}
			deletes := brokers["advertised:9092"].deletes.Load()
			wrong, _ := errors.AsType[*WrongAddressError](err)
			switch {
			case atAddress == "own" && (err != nil || deletes != 2):
				t.Errorf("the own cluster has got %d of 2 requests: %v", deletes, err)
			case atAddress == "other" && (deletes > 0 || wrong == nil || *wrong != WrongAddressError{"advertised:9092", "own", "other"}):
				t.Errorf("the other cluster has got %d requests: %v", deletes, err)
			}
		})
	}
}
