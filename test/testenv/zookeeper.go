package testenv

import (
	"context"
	"embed"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

//go:embed zookeeper/pom.xml
var zooKeeperPOM string

//go:embed zookeeper/*.java
var zooKeeperSources embed.FS

// A ZooKeeperKafka is an installed release of Apache Kafka that keeps its metadata in ZooKeeper.
// Its commands run in the foreground, on the loopback address.
type ZooKeeperKafka struct{ version, jars string }

// InstallZooKeeperKafka installs a release from 2.1 to 3.5, such as "2.8.2".
func InstallZooKeeperKafka(ctx context.Context, version string) (ZooKeeperKafka, error) {
	scala, zooKeeper := "2.12", "3.5.9"
	if strings.HasPrefix(version, "3.") {
		scala, zooKeeper = "2.13", "3.6.4"
	}
	pom := strings.NewReplacer("KAFKA_VERSION", version, "SCALA_VERSION", scala, "ZOOKEEPER_VERSION", zooKeeper).Replace(zooKeeperPOM)
	jars, err := Jars(ctx, "apache-kafka-"+version, []byte(pom))
	return ZooKeeperKafka{version, jars}, err
}

// ZooKeeper returns the command of a standalone ZooKeeper. It does not sync its files.
func (k ZooKeeperKafka) ZooKeeper(ctx context.Context, port int, data string) (*exec.Cmd, error) {
	return k.server(ctx, "org.apache.zookeeper.server.ZooKeeperServerMain", data, []string{
		"clientPortAddress=127.0.0.1", fmt.Sprint("clientPort=", port), "dataDir=" + data,
		"admin.enableServer=false", "forceSync=no", "preAllocSize=1024", "maxSessionTimeout=120000",
	})
}

// Broker returns the command of a broker. The settings are key=value, and win over those that this
// method makes.
func (k ZooKeeperKafka) Broker(ctx context.Context, zooKeeperPort, port int, data string, settings []string) (*exec.Cmd, error) {
	return k.server(ctx, "kafka.Kafka", data, slices.Concat([]string{
		"broker.id=1", fmt.Sprint("listeners=PLAINTEXT://127.0.0.1:", port), "log.dirs=" + data,
		fmt.Sprint("zookeeper.connect=127.0.0.1:", zooKeeperPort), "zookeeper.session.timeout.ms=120000",
		"offsets.topic.replication.factor=1", "transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1",
		"group.initial.rebalance.delay.ms=0", "log.cleaner.dedupe.buffer.size=8388608",
	}, settings))
}

// Combined returns the command of one JVM with both ZooKeeper and a broker, whose data is in dir.
func (k ZooKeeperKafka) Combined(ctx context.Context, zooKeeperPort, port int, dir string, settings []string) (*exec.Cmd, error) {
	sources, err := fs.Sub(zooKeeperSources, "zookeeper")
	if err != nil {
		return nil, err
	}
	classes, err := Classes(ctx, "with-zookeeper-"+k.version, k.jars, sources)
	if err != nil {
		return nil, err
	}
	zooKeeper, broker := filepath.Join(dir, "zookeeper"), filepath.Join(dir, "broker")
	if _, err := k.ZooKeeper(ctx, zooKeeperPort, zooKeeper); err != nil { // for its properties file
		return nil, err
	}
	if _, err := k.Broker(ctx, zooKeeperPort, port, broker, settings); err != nil {
		return nil, err
	}
	flags := append([]string{"-Dorg.slf4j.simpleLogger.defaultLogLevel=error"}, quick...)
	return Java(ctx, k.jars, classes, flags, "WithZooKeeper", zooKeeper+".properties", broker+".properties"), nil
}

// server writes the settings to a file beside the data directory.
func (k ZooKeeperKafka) server(ctx context.Context, class, data string, settings []string) (*exec.Cmd, error) {
	file := filepath.Clean(data) + ".properties"
	if err := os.WriteFile(file, []byte(strings.Join(settings, "\n")+"\n"), 0o644); err != nil {
		return nil, err
	}
	flags := append([]string{"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"}, quick...)
	return Java(ctx, k.jars, "", flags, class, file), nil
}
