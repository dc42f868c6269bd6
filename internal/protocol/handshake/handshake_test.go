package handshake

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"ottla/internal/protocol"
)

type apiList = []kmsg.ApiVersionsResponseApiKey

func apis(version int16, keys ...int16) (list apiList) {
	for _, key := range keys {
		list = append(list, kmsg.ApiVersionsResponseApiKey{ApiKey: key, MaxVersion: version})
	}
	return list
}

// dialMock returns a client of a broker that responds with the bodies that respond returns.
func dialMock(t *testing.T, respond func(key, version int16) []byte, opts ...kgo.Opt) *kgo.Broker {
	serve := func(c net.Conn) {
		for size := make([]byte, 4); ; {
			if _, err := io.ReadFull(c, size); err != nil {
				return
			}
			req := make([]byte, binary.BigEndian.Uint32(size))
			_, _ = io.ReadFull(c, req) // the next read fails too
			resp := slices.Concat(req[4:8], respond(int16(binary.BigEndian.Uint16(req)), int16(binary.BigEndian.Uint16(req[2:]))))
			_, _ = c.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(resp))), resp...))
		}
	}
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(protocol.DescribeLagKey, 0)
	client, err := kgo.NewClient(append(opts, kgo.MaxVersions(versions), kgo.DisableClientMetrics(), Dialer(func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		go serve(far)
		return near, nil
	}))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client.SeedBrokers()[0]
}

func TestPrivateRequestsGoOnlyToOttla(t *testing.T) {
	produce := apis(9, 0)
	for _, c := range []struct {
		name           string
		listed         apiList
		feature, ottla bool
	}{
		{"this release under Kafka's controllers", slices.Concat(produce, PrivateAPIs()), false, true},
		{"an earlier release with fewer APIs", slices.Concat(produce, apis(0, 10001, 10002, 10004, 10006, 10007)), false, true},
		{"a later release with more APIs", slices.Concat(produce, PrivateAPIs(), apis(0, 10999)), false, true},
		{"a later release with more versions", slices.Concat(produce, apis(1, 10001)), true, true},
		{"Apache Kafka", produce, false, false},
		{"Confluent", slices.Concat(produce, apis(4, 10000), apis(1, 10001)), false, false},
		{"another vendor's first versions", slices.Concat(produce, apis(0, 10001, 10002, 10003)), false, false},
		{"a listener without Produce", apis(1, 3, 10001), false, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				listing := &kmsg.ApiVersionsResponse{Version: 3, ApiKeys: c.listed}
				if c.feature {
					listing.SupportedFeatures = []kmsg.ApiVersionsResponseSupportedFeature{{Name: protocol.FeatureOttla}}
				}
				var sent atomic.Bool
				broker := dialMock(t, func(key, version int16) []byte {
					switch {
					case key == protocol.DescribeLagKey:
						sent.Store(true)
						return new(protocol.DescribeLagResponse).AppendTo(nil)
					case version > listing.Version:
						return (&kmsg.ApiVersionsResponse{ErrorCode: kerr.UnsupportedVersion.Code, ApiKeys: apis(listing.Version, key)}).AppendTo(nil)
					}
					return listing.AppendTo(nil)
				})
				_, err := broker.Request(t.Context(), new(protocol.DescribeLagRequest))
				if sent.Load() != c.ottla || (err == nil) != c.ottla || err != nil && !strings.Contains(err.Error(), "too old") {
					t.Errorf("sent: %v, want %v; error: %v", sent.Load(), c.ottla, err)
				}
				if got := HasAPI(listing, protocol.DescribeLagKey); got != c.ottla {
					t.Errorf("HasAPI is %v", got)
				}
			})
		})
	}
}

func TestThrottlingIsNoWrongPassword(t *testing.T) {
	for message, throttled := range map[string]bool{"[id]: Too many connects": true, "[id]: Access denied": false} {
		synctest.Test(t, func(t *testing.T) {
			var refusals atomic.Int32
			refusals.Store(5)
			broker := dialMock(t, func(key, version int16) []byte {
				resp := kmsg.ResponseForKey(key)
				switch resp := resp.(type) {
				case *kmsg.ApiVersionsResponse:
					resp.ApiKeys = apis(1, 0, 16, 17, 36)
				case *kmsg.SASLAuthenticateResponse:
					if refusals.Add(-1) >= 0 {
						resp.ErrorCode, resp.ErrorMessage = kerr.SaslAuthenticationFailed.Code, &message
					}
				}
				resp.SetVersion(version)
				return resp.AppendTo(nil)
			}, kgo.SASL(plain.Auth{User: "u", Pass: "p"}.AsMechanism()))
			_, err := broker.Request(t.Context(), kmsg.NewPtrListGroupsRequest())
			if errors.As(err, new(*ThrottledError)) != throttled || errors.Is(err, kerr.SaslAuthenticationFailed) == throttled {
				t.Errorf("%q: got %v", message, err)
			}
			if _, err := broker.RetriableRequest(t.Context(), kmsg.NewPtrListGroupsRequest()); (err == nil) != throttled {
				t.Errorf("%q with retries: got %v", message, err)
			}
		})
	}
}

func TestCheckController(t *testing.T) {
	own := protocol.Advertised(protocol.OnController, "")
	for want, listed := range map[error]apiList{nil: own, ErrForeignController: slices.Concat(own, apis(0, 10003))} {
		err := CheckController(t.Context(), func(context.Context, kmsg.Request) (kmsg.Response, error) {
			return &kmsg.ApiVersionsResponse{ApiKeys: listed}, nil
		})
		if !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}
