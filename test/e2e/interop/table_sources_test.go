//go:build interop && pipelines

package interop

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	osuser "os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"ottla/test/testenv"
)

// A source is a database with a connector, set up as docs/howto/pipelines.md says.
type source struct {
	mode        string // of its tables
	postgres    bool
	topicPrefix string
	sql         func(t *testing.T, statements string) string
	// start starts the connector. A forgetful one departs from the guide: it stores no position, so
	// the next one repeats all that it has sent.
	start func(t *testing.T, forgetful bool) (kill func())
	// signal has Debezium take a "blocking" or an "incremental" snapshot of tables; nil for Canal.
	signal func(t *testing.T, kind string, tables []string)
}

func (s *site) bootstrap() string {
	var all []string
	for _, m := range s.members {
		all = append(all, m.Address())
	}
	return strings.Join(all, ",")
}

// startWorker starts a worker of Kafka Connect with the converters of the guide.
func (s *site) startWorker(t *testing.T, p *pipeline, more ...string) *worker {
	t.Helper()
	w := (&connect{broker: s.broker}).startWorker(t, func(file string) *program { return p.java(t, "Worker", file) }, append([]string{
		"bootstrap.servers=" + s.bootstrap(),
		"config.storage.replication.factor=3", "offset.storage.replication.factor=3", "status.storage.replication.factor=3",
		"key.converter=org.apache.kafka.connect.json.JsonConverter", "key.converter.schemas.enable=true",
		"value.converter=org.apache.kafka.connect.json.JsonConverter", "value.converter.schemas.enable=true",
		"value.converter.replace.null.with.default=false",
	}, more...)...)
	w.answers(t)
	return w
}

// withDebezium gives a source a connector for all tables of a schema. config has what depends on
// the database.
func (src *source) withDebezium(t *testing.T, s *site, schema string, config map[string]string) *source {
	t.Helper()
	p, signals := &pipeline{}, 0
	p.jars, p.classes = programs(t, "debezium", workerSource(t))
	src.sql(t, "CREATE TABLE signals (id VARCHAR(42) PRIMARY KEY, type VARCHAR(32) NOT NULL, data TEXT)")
	maps.Copy(config, map[string]string{
		"tasks.max": "1", "database.hostname": "127.0.0.1", "database.user": "cdc", "database.password": "cdc", "poll.interval.ms": "100",
		"topic.prefix": "db", "table.include.list": schema + `\..*`, "skipped.operations": "none", "signal.data.collection": schema + ".signals",
		"topic.creation.default.partitions": "1", "topic.creation.default.replication.factor": "3",
	})
	src.mode, src.topicPrefix = "debezium", "db."+schema+"."
	src.start = func(t *testing.T, forgetful bool) func() {
		setting, support := "exactly.once.source.support=enabled", "required"
		if forgetful {
			setting, support = "offset.flush.interval.ms=3600000", "requested"
		}
		w := s.startWorker(t, p, setting)
		config["exactly.once.support"] = support
		w.succeeds(t, "PUT", "/connectors/shop/config", config, new(any))
		w.running(t, "shop", 1)
		return w.kill
	}
	src.signal = func(t *testing.T, kind string, tables []string) {
		signals++
		src.sql(t, fmt.Sprintf(`INSERT INTO signals VALUES ('s%d', 'execute-snapshot', '{"type": %q, "data-collections": ["%s.%s"]}')`,
			signals, kind, schema, strings.Join(tables, `", "`+schema+".")))
	}
	return src
}

func startDebeziumOnMariaDB(t *testing.T, s *site) *source {
	t.Helper()
	db := startShop(t)
	return (&source{sql: db.script}).withDebezium(t, s, "shop", map[string]string{
		"connector.class": "io.debezium.connector.mariadb.MariaDbConnector", "database.port": fmt.Sprint(db.port),
		"database.server.id": "54", "database.ssl.mode": "disable", "bigint.unsigned.handling.mode": "precise",
		"schema.history.internal.kafka.bootstrap.servers": s.bootstrap(), "schema.history.internal.kafka.topic": "schema-history",
	})
}

func startCanalOnMariaDB(t *testing.T, s *site) *source {
	t.Helper()
	db, position := startShop(t), t.TempDir()
	p := &pipeline{flags: []string{"-Dlogback.configurationFile=pipelines/canal/logback.xml"}}
	p.jars, p.classes = programs(t, "canal")
	return &source{mode: "canal", topicPrefix: "shop_", sql: db.script, start: func(t *testing.T, forgetful bool) func() {
		file := filepath.Join(position, "orders", "meta.dat")
		stored, err := os.ReadFile(file)
		if err != nil && forgetful {
			t.Fatal(err)
		}
		server := p.java(t, "CanalServer", s.bootstrap(), "-", fmt.Sprint(db.port), position)
		t.Cleanup(func() {
			if t.Failed() {
				t.Logf("Canal:\n%s", tail(server.errs.String()))
			}
		})
		return func() {
			if dies(server); !forgetful {
				return
			}
			if err := os.WriteFile(file, stored, 0o644); err != nil {
				t.Error(err)
			}
		}
	}}
}

// script is sql for statements of any length.
func (s *shop) script(t *testing.T, statements string) string {
	t.Helper()
	client := exec.Command("mariadb", "--no-defaults", "-N", "--default-character-set=utf8mb4", "-S", s.socket, "shop")
	client.Stdin = strings.NewReader(statements)
	return run(t, client)
}

func startDebeziumOnPostgres(t *testing.T, s *site) *source {
	t.Helper()
	port, sql := startPostgres(t)
	return (&source{postgres: true, sql: sql}).withDebezium(t, s, "public", map[string]string{
		"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "database.port": port,
		"database.dbname": "postgres", "plugin.name": "pgoutput",
	})
}

// startPostgres starts Debian's server, and returns its port and a function that runs statements.
func startPostgres(t *testing.T) (port string, sql func(*testing.T, string) string) {
	t.Helper()
	if err := testenv.Debian(t.Context(), "postgresql"); err != nil {
		t.Fatal(err)
	}
	bins, _ := filepath.Glob("/usr/lib/postgresql/*/bin") // The pattern is valid.
	dir, err := os.MkdirTemp("", "postgres-")             // The parent of t.TempDir is only its owner's.
	if err != nil || len(bins) == 0 {
		t.Fatalf("found PostgreSQL in %v: %v", bins, err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	bin, owner := bins[len(bins)-1], unprivileged(t, dir)
	command := func(name string, args ...string) *exec.Cmd {
		cmd := exec.Command(filepath.Join(bin, name), args...)
		cmd.Dir, cmd.SysProcAttr = dir, &syscall.SysProcAttr{Credential: owner}
		return cmd
	}
	port = fmt.Sprint(freePort(t))
	run(t, command("initdb", "-D", "data", "-U", "cdc", "-A", "trust", "-E", "UTF8", "--no-locale", "--no-sync"))
	cmd := command("postgres", "-D", "data", "-h", "127.0.0.1", "-p", port, "-k", "", "-F", "-c", "wal_level=logical", "-c", "timezone=UTC")
	server := startProcess(t, cmd)
	t.Cleanup(func() { // SIGKILL would leave its shared memory behind.
		defer time.AfterFunc(patience, server.kill).Stop()
		_ = cmd.Process.Signal(syscall.SIGQUIT)
		_ = server.end()
	})
	eventually(t, "PostgreSQL answers", func() bool { return command("pg_isready", "-h", "127.0.0.1", "-p", port, "-U", "cdc").Run() == nil })
	return port, func(t *testing.T, statements string) string {
		t.Helper()
		client := command("psql", "-XqAt", "-F", "\t", "-P", "null=NULL", "-v", "ON_ERROR_STOP=1", "-h", "127.0.0.1", "-p", port, "-U", "cdc", "postgres")
		client.Stdin = strings.NewReader(statements)
		return run(t, client)
	}
}

// unprivileged gives a directory to the user nobody, and returns that. It returns nil unless the
// test runs as root, which PostgreSQL refuses.
func unprivileged(t *testing.T, dir string) *syscall.Credential {
	t.Helper()
	if os.Geteuid() != 0 {
		return nil
	}
	nobody, err := osuser.Lookup("nobody")
	if err != nil {
		t.Fatal(err)
	}
	uid, _ := strconv.Atoi(nobody.Uid)
	gid, _ := strconv.Atoi(nobody.Gid)
	if err := os.Chown(dir, uid, gid); err != nil {
		t.Fatal(err)
	}
	return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
}
