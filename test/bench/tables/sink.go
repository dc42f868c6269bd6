//go:build linux

package main

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"ottla/test/bench/rig"
	"ottla/test/testenv"
)

//go:embed pom.xml
var sinkPOM []byte

// A sink is a standalone worker of Kafka Connect with Apache Iceberg's connector. Like ottla, it
// writes to a local directory and needs no catalog server.
type sink struct {
	jvm       *rig.Process
	url       string // of the connector
	warehouse string
}

func (b *bench) startSink(ctx context.Context, from *source) (*sink, error) {
	jars, err := testenv.Jars(ctx, "iceberg-sink", sinkPOM)
	if err != nil {
		return nil, err
	}
	ports, err := testenv.FreePorts(1)
	if err != nil {
		return nil, err
	}
	listener := fmt.Sprint("http://127.0.0.1:", ports[0])
	s := &sink{url: listener + "/connectors/sink", warehouse: filepath.Join(b.dir, "warehouse")}
	worker, connector := filepath.Join(b.dir, "worker.properties"), filepath.Join(b.dir, "sink.properties")
	err = errors.Join(
		from.Create(ctx, 1, "control-iceberg"),
		writeProperties(worker,
			"bootstrap.servers="+from.Address, "listeners="+listener, "plugin.discovery=service_load",
			"offset.storage.file.filename="+filepath.Join(b.dir, "offsets"),
			"offset.flush.interval.ms=1000", // how often a task without records looks for a commit
			"key.converter=org.apache.kafka.connect.converters.ByteArrayConverter",
			"value.converter=org.apache.kafka.connect.json.JsonConverter", "value.converter.schemas.enable=false"),
		writeProperties(connector,
			"name=sink", "connector.class=org.apache.iceberg.connect.IcebergSinkConnector", "topics="+eventsTopic,
			"iceberg.tables=bench.events", "iceberg.tables.auto-create-enabled=true",
			fmt.Sprint("iceberg.control.commit.interval-ms=", cpuInterval.Milliseconds()),
			"iceberg.kafka.bootstrap.servers="+from.Address,
			"iceberg.kafka.auto.offset.reset=earliest", // else a task can miss the first commit, which then times out
			"iceberg.catalog.type=hadoop", "iceberg.catalog.warehouse=file://"+s.warehouse,
			"iceberg.hadoop.fs.file.impl=org.apache.hadoop.fs.RawLocalFileSystem"), // it computes no checksum files
	)
	if err != nil {
		return nil, err
	}
	flags := append([]string{"-XX:-UseDynamicNumberOfCompilerThreads", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"}, rig.ConnectFlags...)
	s.jvm, err = rig.Start(testenv.Java(ctx, jars, "", flags, "org.apache.kafka.connect.cli.ConnectStandalone", worker, connector))
	return s, err
}

func writeProperties(file string, lines ...string) error {
	return os.WriteFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o644)
}

func (s *sink) process() *rig.Process { return s.jvm }

func (s *sink) pause(ctx context.Context) error {
	if err := request(ctx, http.MethodPut, s.url+"/pause", nil); err != nil {
		return err
	}
	return s.jvm.AwaitEvery(ctx, pollPeriod, rig.Patience, "pause", func(ctx context.Context) bool {
		var status struct{ Tasks []struct{ State string } }
		return request(ctx, http.MethodGet, s.url+"/status", &status) == nil && len(status.Tasks) == 1 && status.Tasks[0].State == "PAUSED"
	})
}

func (s *sink) resume(ctx context.Context) error {
	return request(ctx, http.MethodPut, s.url+"/resume", nil)
}

// load reads the files of a Hadoop catalog.
func (s *sink) load() (m metadata, err error) {
	dir := filepath.Join(s.warehouse, "bench", "events", "metadata")
	version, err := os.ReadFile(filepath.Join(dir, "version-hint.text"))
	if err != nil {
		return m, err
	}
	text, err := os.ReadFile(filepath.Join(dir, fmt.Sprintf("v%s.metadata.json", version)))
	if err == nil {
		err = json.Unmarshal(text, &m)
	}
	return m, err
}

func (s *sink) await(ctx context.Context, rows int64) (m metadata, err error) {
	waitErr := s.jvm.AwaitEvery(ctx, pollPeriod, tableTimeout, "write its table", func(context.Context) bool {
		m, err = s.load()
		return m.summary().Rows >= rows
	})
	return m, errors.Join(m.check(rows), err, waitErr)
}
