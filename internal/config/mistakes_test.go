package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestMisspeltCriticalKeys(t *testing.T) {
	for name, want := range map[string]string{
		"Log.Dirs": "log.dirs", "LOG_RETENTION_HOURS": "log.retention.hours", "KAFKA_CFG_LOG_DIRS": "log.dirs", `"log.dirs"`: "log.dirs",
		"authoriser.class.name": "authorizer.class.name", "super.user": "super.users", "log-retention-ms": "log.retention.ms", "listener": "listeners",
		"listener.name.a.ssl.client.auht": "listener.name.a.ssl.client.auth",
		"num.partitons":                   "", "node.ip": "", "retention.ms": "", "log4j.dir": "", "logs": "", "data.dir": "",
	} {
		if want != "" {
			want = name + "=**** prevents startup: the key is unknown, and would be ignored; write " + want + ","
		}
		_, err := Parse(Sources{Set: []string{name + "=1"}})
		wantError(t, name, err, want)
	}
}

func TestClientCertificatesTakeEffectOrRefuse(t *testing.T) {
	for listener, want := range map[string]string{"ssl": "", "SSL": "write listener.name.ssl.ssl.client.auth", "tls": "no listener is called tls"} {
		_, err := Parse(Sources{Set: []string{"listener.name." + listener + ".ssl.client.auth=required"}})
		wantError(t, listener, err, want)
	}
}

func TestCheckWarnsOfMistakes(t *testing.T) {
	for text, want := range map[string]string{
		"log.retention.hours=8760\n#\nlog.retention.hours=1": "log.retention.hours: is set twice, on lines 1 and 3; the last value is used",
		`log.dirs="/data"`:                "log.dirs: the quotes are part of the path",
		"ssl.keystore.location='/a'":      "ssl.keystore.location: the quotes are part of the path",
		"log.dirs=/a, ~/kafka":            "log.dirs: ~ and $ are not expanded",
		"metadata.log.dir=$HOME/m":        "metadata.log.dir: ~ and $ are not expanded",
		"log.dirs=/data   # the big disk": "log.dirs: the comment is part of the path",
		"log.dirs=/a#b,/c~d,/it's here":   "",
	} {
		s := Sources{File: writeFile(t, t.TempDir(), "server.properties", text)}
		report, err := Check(s)
		if err != nil || len(report.Errors) > 0 {
			t.Fatal(report, err)
		}
		c, _ := Parse(s) // Check has found no error
		if !strings.Contains(fmt.Sprint(report), want) || !strings.Contains(fmt.Sprint(c.Warnings()), want) || (len(c.Warnings()) == 0) != (want == "") {
			t.Errorf("%q: the report is %v, the start warns of %v; want %q", text, report, c.Warnings(), want)
		}
	}
}

// TestZooKeeperEnvironment: there is one refusal, and its advice is enough.
func TestZooKeeperEnvironment(t *testing.T) {
	for _, prefix := range []string{"KAFKA_", "KAFKA_CFG_"} {
		env := []string{prefix + "ZOOKEEPER_CONNECT=zk:2181", prefix + "BROKER_ID=1", prefix + "INTER_BROKER_LISTENER_NAME=IN",
			prefix + "ADVERTISED_LISTENERS=IN://a:1,OUT://a:2", prefix + "LISTENER_SECURITY_PROTOCOL_MAP=IN:PLAINTEXT,OUT:PLAINTEXT"}
		report, err := Check(Sources{Env: env, Set: []string{"log.segment.bytes=1000"}})
		if err != nil || len(report.Errors) != 1 || !strings.Contains(report.Errors[0], "in ZooKeeper") || !strings.Contains(report.Errors[0], "process.roles=broker,controller") {
			t.Errorf("%v, %v", report, err)
		}
		for _, s := range []Sources{{Env: env, Set: []string{"process.roles=broker,controller"}}, {Env: env[1:]}} {
			if c, err := Parse(s); err != nil || c.String("listeners") != "IN://0.0.0.0:1,OUT://0.0.0.0:2,CONTROLLER://127.0.0.1:9093" {
				t.Errorf("%v: %v", s, err)
			}
		}
		_, err = Parse(Sources{Env: env[1:], Set: []string{"listener.security.protocol.map=IN:SSL,OUT:SSL"}})
		wantError(t, "a secured node gets no open controller", err, "No security protocol defined for listener CONTROLLER")
	}
}

func TestUnsupportedMechanismIsNamed(t *testing.T) {
	for mechanism, want := range map[string]string{"GSSAPI": "needs a Krb5LoginModule", "AWS_MSK_IAM": "no SASL mechanism AWS_MSK_IAM", "plain": "its name is PLAIN"} {
		_, err := Parse(Sources{Set: []string{"listeners=A://:1,CONTROLLER://:2", "listener.security.protocol.map=A:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
			"inter.broker.listener.name=A", "sasl.enabled.mechanisms=" + mechanism, "sasl.mechanism.inter.broker.protocol=" + mechanism}})
		for line := range strings.Lines(fmt.Sprint(err)) {
			if !strings.Contains(line, want) || !strings.Contains(line, mechanism) {
				t.Errorf("%s: %s", mechanism, line)
			}
		}
	}
}
