package node_test

import (
	"context"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/loopback"
	"ottla/internal/config"
	"ottla/test/testnode"
)

func TestLocalhostAcceptsIPv6(t *testing.T) {
	if l, err := net.Listen("tcp", "[::1]:0"); err != nil || l.Close() != nil {
		t.Skip("this machine has no ::1")
	}
	named := testnode.Options(t, testnode.NewDisk(t), map[string]string{"listeners": "PLAINTEXT://localhost:0"})
	unset := testnode.Options(t, testnode.NewDisk(t), nil)
	unset.Config, _ = config.Parse(config.Sources{Properties: map[string]string{"log.dirs": "/data"}})
	unset.Listen = func(ctx context.Context, network, address string) (net.Listener, error) {
		host, _, _ := net.SplitHostPort(address)
		return loopback.Listen(ctx, network, host+":0") // other tests use the default ports
	}
	for _, address := range []string{testnode.StartWith(t, named).Addr(""), testnode.StartWith(t, unset).Addr("")} {
		_, port, _ := net.SplitHostPort(address)
		for _, host := range []string{"127.0.0.1", "::1"} {
			conn, err := net.Dial("tcp", net.JoinHostPort(host, port))
			if err != nil {
				t.Fatalf("%s: %v", address, err)
			}
			c := &testnode.Client{T: t, Conn: conn}
			if resp := testnode.Ask[*kmsg.ApiVersionsResponse](c, kmsg.NewPtrApiVersionsRequest()); len(resp.ApiKeys) == 0 {
				t.Errorf("%s at %s: %+v", address, host, resp)
			}
			_ = conn.Close()
		}
	}
}
