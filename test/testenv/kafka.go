package testenv

import (
	"context"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

//go:embed pom.xml
var kafkaPOM []byte

// KafkaJars returns the folder with the jars of Apache Kafka.
func KafkaJars(ctx context.Context) (string, error) { return Jars(ctx, "apache-kafka", kafkaPOM) }

// KafkaNode returns the command that runs Apache Kafka in the foreground as broker and controller,
// with a heap of 1 GB. Clients find it on a port of the loopback address, and the controller has
// the port above. A fresh data directory is formatted first, which takes Apache some seconds. The
// settings are key=value and win over those that this function has to make. The node is alone
// unless they have controller.quorum.voters.
func KafkaNode(ctx context.Context, port int, data string, settings []string) (*exec.Cmd, error) {
	jars, err := KafkaJars(ctx)
	if err != nil {
		return nil, err
	}
	return KafkaNodeOf(ctx, jars, port, data, settings)
}

// KafkaNodeOf is [KafkaNode] for the release in a folder of [Jars], from 3.9 on.
func KafkaNodeOf(ctx context.Context, jars string, port int, data string, settings []string) (*exec.Cmd, error) {
	listeners := fmt.Sprintf("listeners=PLAINTEXT://127.0.0.1:%d,CONTROLLER://127.0.0.1:%d", port, port+1)
	lines := append([]string{
		"process.roles=broker,controller", "node.id=1", "controller.listener.names=CONTROLLER", listeners, "advertised." + listeners,
		fmt.Sprintf("controller.quorum.bootstrap.servers=127.0.0.1:%d", port+1), "log.dirs=" + data,
		"offsets.topic.replication.factor=1", "transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1",
		"share.coordinator.state.topic.replication.factor=1", "share.coordinator.state.topic.min.isr=1", "group.initial.rebalance.delay.ms=0",
	}, settings...)
	if err := os.MkdirAll(data, 0o755); err != nil {
		return nil, err
	}
	file := filepath.Clean(data) + ".properties"
	if err := os.WriteFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o644); err != nil {
		return nil, err
	}
	if _, err := os.Stat(filepath.Join(data, "meta.properties")); err != nil {
		args := []string{"format", "-t", "AAAAAAAAAAAAAAAAAAAAAQ", "-c", file}
		if !slices.ContainsFunc(settings, func(s string) bool { return strings.HasPrefix(s, "controller.quorum.voters=") }) {
			args = append(args, "--standalone")
		}
		format := Java(ctx, jars, "", []string{"-Xmx256m"}, "kafka.tools.StorageTool", args...)
		if out, err := format.CombinedOutput(); err != nil {
			return nil, fmt.Errorf("format %s: %w\n%s", data, err, out)
		}
	}
	return Java(ctx, jars, "", []string{"-Xmx1g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20"}, "kafka.Kafka", file), nil
}
