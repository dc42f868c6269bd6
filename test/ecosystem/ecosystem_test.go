//go:build ecosystem && linux

// Package ecosystem runs the tools that people use beside a Kafka cluster, unchanged, against three
// nodes with TLS, SASL and ACLs. Each tool has a user of its own with only the permissions that it
// needs, and a configuration in testdata. What a tool has done is checked with franz-go.
package ecosystem

import (
	"flag"
	"os/exec"
	"path/filepath"
	"testing"

	"ottla/test/testenv"
)

var binary = flag.String("ottla", "", "the binary to test; by default, it is built from this tree")

// TestTools runs one tool after another on the same cluster, since most of them kill a node. Each
// installs its own software.
func TestTools(t *testing.T) {
	ottla := *binary
	if ottla == "" {
		ottla = filepath.Join(t.TempDir(), "ottla")
		must(t, testenv.Run(exec.Command("go", "build", "-o", ottla, "ottla/cmd/ottla")))
	}
	c := startCluster(t, ottla)
	for _, tool := range []struct {
		name string
		test func(*testing.T, *cluster)
	}{
		{"spring-transactions", testSpringTransactions},
		{"spring-retries", testSpringRetries},
		{"opentofu", testOpenTofu},
		{"quarkus", testQuarkus},
		{"rsyslog", rsyslog.test},
		{"syslog-ng", syslogNG.test},
		{"clickhouse", testClickHouse},
	} {
		t.Run(tool.name, func(t *testing.T) { tool.test(t, c) })
	}
}
