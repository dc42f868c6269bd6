package cli_test

import (
	"testing"

	"ottla/internal/cli"
)

func TestClusterCheck(t *testing.T) {
	n := startShared(t)
	n.expect("", "topic create orders", cli.ExitDone)
	n.expect("", "cluster check", cli.ExitCondition, `^fail +brokers +1 broker in service\n +Run at least three`, `^fail +controllers +1 voter`,
		`^fail +tls +listener SASL_PLAINTEXT`, `^fail +replication-factor`, `^pass +min-isr`, `Fewer than 3 replicas: orders`, `^pass +log-dirs`, `^manual +backup`)
	n.expect("", "config set cluster min.insync.replicas=1 --yes", cli.ExitDone)
	n.awaitText("cluster check", "Run `ottla config set cluster min.insync.replicas=2`", true)
	n.expect("", "config set cluster min.insync.replicas=2 ottla.acks.durable=true", cli.ExitDone)
	n.awaitText("cluster check", "Run `ottla config set cluster min.insync.replicas=2`", false)

	// file-system and health depend on this machine's disk.
	const rest = "cluster check --skip brokers,controllers,replication-factor,topics,tls,authentication,authorization,file-system,health"
	n.expect("", rest+" -o json", cli.ExitDone, `"passed": true`)
	n.expect("", rest+" --strict -o json", cli.ExitCondition, `"passed": false`, "quotas, racks")
	n.expect("", "cluster check --skip rack", cli.ExitUsage, `no check "rack"`)
	n.as("alice", "hers").expect("", "cluster check", cli.ExitForbidden)
}
