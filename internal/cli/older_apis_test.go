package cli_test

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla"
	"ottla/internal/admin/backup"
	"ottla/internal/admin/declare"
	"ottla/test/testenv/disguise"
)

// TestOlderAPIs: an export and a backup leave out what a broker with the APIs of Kafka 2.1 cannot
// list.
func TestOlderAPIs(t *testing.T) {
	t.Parallel()
	b := startBroker(t, ottla.Config{Properties: map[string]string{"log.retention.ms": "-1"}})
	command(t, b.Addr(), "", "topic", "create", "orders")
	command(t, b.Addr(), "", "config", "set", "cluster", "min.insync.replicas=1", "--yes")
	client := clientOf(t, b, kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return disguise.Old(conn), nil
	}))
	text, notes, err := declare.Export(t.Context(), declare.NewCluster(client, time.Minute), nil)
	if err != nil {
		t.Fatal(err)
	}
	expectAll(t, string(text), "orders:\n    partitions: 1\n    inheritedConfig:\n      retention.ms: ")
	if strings.Contains(string(text), "replicationFactor") || strings.Contains(string(text), "min.insync.replicas") {
		t.Errorf("the export binds a larger cluster to one replica:\n%s", text)
	}
	here := startBroker(t, ottla.Config{})
	command(t, here.Addr(), string(text), "apply", "-f", "-", "--yes")
	expectAll(t, command(t, here.Addr(), "", "topic", "describe", "orders", "-o", "jsonl"), `"retention.ms":"-1"`)
	expectAll(t, strings.Join(notes, "\n"), "groups are left out", "quotas are left out", "users are left out")

	reader := backup.NewReader(client, time.Minute)
	saved, err := reader.Take(t.Context(), nil)
	if err != nil || len(saved.Topics) != 1 || saved.Topics[0].Configs["retention.ms"] != "-1" {
		t.Fatalf("the backup is %+v, %v", saved, err)
	}
	expectAll(t, strings.Join(reader.Notes(), "\n"), "client metrics are left out", "quotas are left out", "users are left out")
}
