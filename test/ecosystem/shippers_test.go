//go:build ecosystem && linux

package ecosystem

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/testenv"
)

// A shipper sends the lines of a log file to a topic, by librdkafka.
type shipper struct {
	name     string   // its configuration is testdata/NAME.conf
	packages []string // of Debian
	// command returns its command, given the directory of the packages and the configuration.
	command func(t *testing.T, root, config string) *exec.Cmd
}

var rsyslog = shipper{"rsyslog", []string{"rsyslog", "rsyslog-kafka"}, func(t *testing.T, root, config string) *exec.Cmd {
	return exec.Command(root+"/usr/sbin/rsyslogd", "-n", "-f", config, "-i", "NONE", "-M", glob(t, root+"/usr/lib/*/rsyslog")+"/")
}}

var syslogNG = shipper{"syslog-ng", []string{"syslog-ng-core", "syslog-ng-mod-rdkafka"}, func(t *testing.T, root, config string) *exec.Cmd {
	return exec.Command(root+"/usr/sbin/syslog-ng", "--foreground", "--stderr", "--no-caps", "--cfgfile", config,
		"--module-path", glob(t, root+"/usr/lib/syslog-ng/[0-9]*"),
		"--persist-file", config+".persist", "--pidfile", config+".pid", "--control", config+".ctl")
}}

// glob returns the only path that matches a pattern.
func glob(t *testing.T, pattern string) string {
	t.Helper()
	paths, err := filepath.Glob(pattern)
	must(t, errors.Join(err, equal("matches of "+pattern, len(paths), 1)))
	return paths[0]
}

// A shipment is what a shipper's configuration is filled in with.
type shipment struct {
	login
	Mechanism, Topic string
	Dir              string // has app.log
}

// test runs the shipper with PLAIN and with SCRAM, on Debian's librdkafka.
func (s shipper) test(t *testing.T, c *cluster) {
	acl := "--operation write --resource-pattern-type prefixed --topic " + s.name + "."
	as := c.user(t, s.name, acl)
	t.Run("PLAIN", func(t *testing.T) {
		s.ship(t, shipment{c.allow(t, plainUser, acl), "PLAIN", s.name + ".plain", t.TempDir()})
	})
	t.Run("SCRAM", func(t *testing.T) {
		s.ship(t, shipment{as, "SCRAM-SHA-512", s.name + ".scram", t.TempDir()})
	})
}

// start starts the shipper on a file with lines.
func (s shipper) start(t *testing.T, to shipment, lines []string) *process {
	t.Helper()
	root, err := testenv.Unpacked(t.Context(), s.packages...)
	must(t, err)
	libraries, err := filepath.Glob(root + "/usr/lib/*")
	must(t, err)
	older, err := filepath.Glob(root + "/lib/*")
	must(t, err)
	cmd := s.command(t, root, render(t, to.Dir, s.name+".conf", to))
	cmd.Env = []string{"LD_LIBRARY_PATH=" + strings.Join(append(libraries, older...), ":")}
	to.write(t, lines)
	return start(t, cmd)
}

// write appends lines to the log file.
func (to shipment) write(t *testing.T, lines []string) {
	t.Helper()
	file, err := os.OpenFile(filepath.Join(to.Dir, "app.log"), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	must(t, err)
	_, err = fmt.Fprintln(file, strings.Join(lines, "\n"))
	must(t, errors.Join(err, file.Close()))
}

// ship checks that each line arrives once and in order, although the leader is killed on the way.
func (s shipper) ship(t *testing.T, to shipment) {
	to.ottla(t, "topic create -p 1 "+to.Topic)
	lines := numbered("line %04d of the log, with ü and 日本語", 0, 3000)
	p := s.start(t, to, lines[:1000])
	awaitLines := func(n int) {
		t.Helper()
		p.await(t, func() error {
			got, err := to.consume(t.Context(), to.Topic, kgo.ReadUncommitted())
			return errors.Join(err, equal(fmt.Sprint(len(got), " lines"), got, lines[:n]))
		})
	}
	awaitLines(1000)
	to.withoutLeader(t, to.Topic, func() {
		to.write(t, lines[1000:2000])
		awaitLines(2000)
	})
	to.write(t, lines[2000:])
	awaitLines(3000)
}
