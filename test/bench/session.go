//go:build linux

package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/tools/benchmark/parse"

	"ottla/test/bench/report"
	"ottla/test/testenv"
)

// A runner carries out a run: workload by workload, round by round, broker by broker.
type runner struct {
	options
	scale
	size   int64     // options.bytes
	warmth int64     // options.warm
	load   string    // the load generator's binary
	binary string    // ottla's
	volume string    // the binary that serves a network volume
	work   string    // where the brokers keep their data
	shelf  shelf     // what they have left
	raw    io.Writer // gets each line at once, for a run that is broken off in the middle of a workload
	id     string
	log    *slog.Logger
}

// A session is one broker in one round of a workload.
type session struct {
	*runner
	ctx     context.Context
	w       workload
	round   int
	cluster cluster // empty while nothing runs
	disk    *disk   // of the cluster
	console string  // host:port of ottla's console, if the workload has one
	// registry is host:port of the schema registry, if the workload has one.
	registry string
	name     string
	step     string // "/" and the name of the step whose turn it is; else ""
	lines    report.Results
	// stillCompiling says that the broker is a JVM that did not get warm. Nothing is measured then.
	stillCompiling bool
	unmeasured     bool // the load is a warm-up, of which only failures are filed
}

// workload measures all rounds of one workload and returns what there is to file. Its error ends
// the run; a measurement that failed is a line.
func (r *runner) workload(ctx context.Context, w workload, brokers []party) (lines report.Results, err error) {
	parties := w.parties(brokers)
	if w.client {
		parties = append(parties, r.nothing())
	}
	if w.probe {
		parties = append(parties, r.probe())
	}
	if w.floor {
		parties = append(parties, r.selected(r.floor(report.Floor))...)
	}
	if w.floor && r.syncingFloor {
		parties = append(parties, r.floor(report.SyncingFloor, "-sync-segments"))
	}
	if w.inTurns {
		return r.takeTurns(ctx, w, parties)
	}
	for round := range r.rounds {
		s := &session{runner: r, ctx: ctx, w: w, round: round + 1, name: report.Ottla}
		if w.alone != nil {
			r.log.Info("measuring", "workload", w.name, "round", s.round)
			w.alone(s)
		}
		for _, p := range inOrderOf(s.round, parties) {
			r.log.Info("measuring", "workload", w.name, "round", s.round, "broker", p.name)
			if err := s.broker(p); err != nil {
				return nil, err
			}
		}
		s.name = report.Machine
		if w.sendfile > 0 {
			r.log.Info("measuring", "workload", w.name, "round", s.round, "without a broker", "sendfile")
			s.sync()
			s.measure("", "sendfile", "-dir", s.work, "-bytes", s.amount(), "-conns", strconv.Itoa(w.sendfile))
		}
		if w.limits {
			r.log.Info("measuring", "workload", w.name, "round", s.round, "without a broker", "limits")
			s.measure("/limits", "limits", "-dir", s.work, "-bytes", strconv.FormatInt(min(s.size, 1<<30), 10))
		}
		lines = append(lines, s.lines...)
		if err := ctx.Err(); err != nil {
			return nil, fmt.Errorf("broken off in %s; what was measured of it is in %s", w.name, filepath.Join(r.dir, "fresh.jsonl"))
		}
		if w.once {
			break
		}
	}
	return lines, nil
}

// parties returns the brokers as the workload measures them: with their defaults, and if w.cached
// ottla once more without durable acknowledgements.
func (w *workload) parties(brokers []party) (all []party) {
	for _, p := range brokers {
		if w.alone != nil || (w.own || w.ottlaOnly || w.loadsNodes && !fitsJVMs(w.nodes)) && p.name == report.Apache {
			continue
		}
		all = append(all, p)
		if w.cached && p.name == report.Ottla {
			all = append(all, p.notDurable())
		}
	}
	return all
}

// broker measures one broker on fresh directories.
func (s *session) broker(p party) error {
	serves, err := s.open(p)
	if err != nil {
		return err
	}
	if !serves {
		return s.close()
	}
	if s.w.run != nil {
		s.w.run(s)
	}
	for _, step := range s.w.steps {
		step.run(s)
	}
	return s.close()
}

// open starts a broker on fresh directories. If it does not serve, that is filed as a failure.
// Unless there is an error, the caller must call close.
func (s *session) open(p party) (serves bool, err error) {
	s.name, s.stillCompiling = p.name, false
	folder := filepath.Join(s.work, p.name)
	if s.w.own {
		ports, err := testenv.FreePorts(1)
		if err != nil {
			return false, err
		}
		s.console = fmt.Sprint("127.0.0.1:", ports[0])
		p.settings = append(p.settings, "ottla.console.listener="+s.console)
	}
	if s.disk, err = s.w.disk.open(s.ctx, s.volume, folder, s.nodes()); err != nil {
		return false, err
	}
	if s.cluster, err = found(s.ctx, p, s.nodes(), folder, s.settings()); err != nil {
		return false, errors.Join(err, s.disk.close())
	}
	serves = true
	if s.client() {
		if _, err := s.results("ready", "-t0", strconv.FormatInt(s.cluster[0].started.UnixNano(), 10)); err != nil {
			serves = false
			s.fail("", "ready", err)
		}
	} else if s.w.name == report.Start {
		serves = s.ready(report.Start, "-settle", "2s")
	} else {
		serves = s.ready(s.w.name+"/start", "-replicas", strconv.Itoa(s.nodes()), "-settle", "2s")
	}
	return serves, nil
}

// close stops the broker, keeps its logs, and shelves its data.
func (s *session) close() (err error) {
	s.cluster.stop(s.ctx.Err() != nil || s.nodes() > 1) // without a majority of controllers no node ends in peace
	for i, n := range s.cluster {
		log, readErr := os.ReadFile(n.logPath) // it may be on another file system
		err = errors.Join(err, readErr, os.WriteFile(filepath.Join(s.dir, fmt.Sprintf("%s-%d.log", s.name, i+1)), log, 0o644))
	}
	err = errors.Join(err, s.disk.close(), s.shelf.put(filepath.Join(s.work, s.name)))
	s.cluster, s.disk = nil, nil
	s.sync() // the next one is not to pay for it
	return err
}

// certificates is the folder below runner.work that `ottla secure init` makes.
const certificates = "certificates"

// settings returns those that the workload asks of the broker.
func (s *session) settings() []string {
	settings := s.w.settings
	if s.w.inTurns {
		settings = slices.Concat(settings, promptDeletion)
	}
	if s.w.ownSettings != nil {
		return slices.Concat(settings, s.w.ownSettings(s))
	}
	if !s.w.tls {
		return settings
	}
	return append([]string{
		"listener.security.protocol.map=PLAINTEXT:SSL,CONTROLLER:PLAINTEXT", "inter.broker.listener.name=PLAINTEXT",
		"ssl.keystore.type=PEM", "ssl.keystore.location=" + filepath.Join(s.work, certificates, "node.pem"),
		"ssl.truststore.type=PEM", "ssl.truststore.location=" + s.authority(),
		"ssl.cipher.suites=TLS_AES_128_GCM_SHA256", // Go's choice; Java's would be the slower AES-256
	}, settings...)
}

// tlsConfig returns that of a client.
func (s *session) tlsConfig() (*tls.Config, error) {
	authority, err := os.ReadFile(s.authority())
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(authority)
	return config, err
}

func (s *session) authority() string { return filepath.Join(s.work, certificates, "authority.pem") }

// client reports whether the broker is the load generator's own, which only takes records.
func (s *session) client() bool {
	return slices.Contains([]string{report.Client, report.Probe, report.Floor, report.SyncingFloor}, s.name)
}

// nodes is how many the broker has.
func (s *session) nodes() int { return max(s.w.nodes, 1) }

// restart stops the broker, or kills it, and starts it on the same directories.
func (s *session) restart(kill bool) {
	s.cluster.stop(kill)
	for i := range s.cluster {
		if err := s.revive(i); err != nil {
			s.fail("/restart", "ready", err)
			return
		}
	}
}

// revive starts a node that has ended on the same directory.
func (s *session) revive(i int) error {
	again, err := start(s.ctx, s.cluster[i].party, s.cluster[i].Member, s.settings())
	if err == nil {
		s.cluster[i] = again
	}
	return err
}

// ready files under the workload's name how long the broker took to serve since its process was
// started. It gets five minutes.
func (s *session) ready(workload string, flags ...string) (serves bool) {
	t0 := strconv.FormatInt(s.cluster[0].started.UnixNano(), 10)
	results, err := s.results("ready", append([]string{"-t0", t0, "-timeout", "5m"}, flags...)...)
	if err != nil {
		results = []map[string]any{failure("ready", err)}
	}
	s.file(workload, results[0])
	return err == nil
}

// measure files what a command of the load generator measures under the workload's name and a
// suffix: one result, or several under their own names. It reports whether nothing failed.
func (s *session) measure(suffix, command string, flags ...string) bool {
	if s.stillCompiling {
		return false
	}
	from := s.cluster.logEnds()
	defer s.hold()()
	addWrites := s.countWrites()
	results, err := s.results(command, flags...)
	for _, values := range results {
		err = errors.Join(err, addWrites(values), s.addMachineCores(values))
		if cpu, ok := values["broker_cpu_s"].(float64); ok && cpu > 0 && len(s.cluster) > 0 && s.cluster[0].tracesGC {
			gc, gcErr := s.cluster.gcSeconds(from)
			err = errors.Join(err, gcErr)
			values["gc_cpu_s"], values["gc_share"] = gc, gc/cpu
		}
		which, _ := values["cmd"].(string)
		s.add(suffix+strings.TrimPrefix(which, command), values)
	}
	if err != nil {
		s.fail(suffix, command, err)
	}
	return err == nil
}

// quiet runs a command of the load generator and files nothing, unless it fails. It returns the
// numbers of the result.
func (s *session) quiet(command string, flags ...string) map[string]float64 {
	results, err := s.results(command, flags...)
	if err != nil {
		s.fail("", command, err)
		return nil
	}
	numbers := map[string]float64{}
	for k, v := range results[0] {
		if x, ok := v.(float64); ok {
			numbers[k] = x
		}
	}
	return numbers
}

// results runs a command of the load generator, against the broker if there is one, and returns
// what it prints: without an error at least one result, else perhaps some.
func (s *session) results(command string, flags ...string) (results []map[string]any, err error) {
	ctx, cancel := context.WithTimeout(s.ctx, 10*time.Minute)
	defer cancel()
	if len(s.cluster) > 0 {
		var pids []string
		for _, n := range s.cluster {
			pids = append(pids, strconv.Itoa(n.process.Process.Pid))
		}
		flags = append([]string{"-addr", strings.Join(s.cluster.addresses(), ","), "-pid", strings.Join(pids, ",")}, flags...)
		if s.w.tls {
			flags = append(flags, "-tls", s.authority())
		}
		var over context.CancelFunc
		ctx, over = s.cluster.while(ctx)
		defer over()
	}
	cmd := exec.CommandContext(ctx, s.load, append([]string{command}, flags...)...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	for line := range bytes.Lines(out) {
		var values map[string]any
		if err := json.Unmarshal(line, &values); err != nil {
			return results, fmt.Errorf("load %s printed %q: %w", command, line, err)
		}
		results = append(results, values)
	}
	gone := s.cluster.gone()
	switch {
	case err != nil && gone != nil && s.ctx.Err() == nil:
		return nil, fmt.Errorf("the broker exited during load %s: %s", command, gone.lastWords())
	case err != nil:
		return results, fmt.Errorf("load %s %s: %w: %s", command, strings.Join(flags, " "), err, strings.TrimSpace(stderr.String()))
	case len(results) == 0:
		return nil, fmt.Errorf("load %s printed no result", command)
	}
	return results, nil
}

func failure(command string, err error) map[string]any {
	return map[string]any{"cmd": command, "error": err.Error()}
}

// fail files that a measurement gave nothing.
func (s *session) fail(suffix, command string, err error) { s.add(suffix, failure(command, err)) }

// add files values under the workload's name and a suffix.
func (s *session) add(suffix string, values map[string]any) { s.file(s.w.name+s.step+suffix, values) }

func (s *session) file(workload string, values map[string]any) {
	if s.ctx.Err() != nil {
		return // what is broken off has failed through no fault of its own
	}
	if s.unmeasured && values["error"] == nil {
		return
	}
	maps.Copy(values, map[string]any{"broker": s.name, "workload": workload, "of": s.w.name, "round": strconv.Itoa(s.round), "run": s.id})
	if text, ok := values["error"].(string); ok {
		text = paths.ReplaceAllString(strings.ReplaceAll(text, s.dir, "…"), " …/")
		values["error"] = text
		s.log.Error("not measured", "workload", workload, "broker", s.name, "why", text)
	}
	for k, v := range values { // to five digits, as the load generator prints its own
		if x, ok := v.(float64); ok {
			values[k], _ = strconv.ParseFloat(strconv.FormatFloat(x, 'g', 5, 64), 64)
		}
	}
	s.lines = append(s.lines, s.line(values))
}

// line makes a line of the results and keeps it.
func (r *runner) line(values map[string]any) report.Line {
	raw, err := json.Marshal(values)
	if err != nil {
		panic(err) // they are numbers and strings
	}
	l, err := report.ParseLine(raw)
	if err != nil {
		panic(fmt.Sprintf("%s: %v", raw, err))
	}
	if _, err := r.raw.Write(append(raw, '\n')); err != nil {
		r.log.Error("not kept in the scratch folder", "line", string(raw), "why", err)
	}
	return l
}

// share is that much of an amount of bytes, as the scale wants it.
func (s *session) share(bytes float64) string { return strconv.FormatInt(int64(bytes*s.fraction), 10) }

// hold is [hold], which a quick run and a warm-up do not need. A network volume needs the memory
// itself.
func (s *session) hold() (release func()) {
	if s.quick || s.unmeasured || s.w.disk != (diskKind{}) {
		return func() {}
	}
	release, err := hold()
	if err != nil {
		s.log.Warn("memory", "why", err)
	}
	return release
}

// sync has the disk finish what it was given, for a minute at most; a quick run is not worth the
// wait.
func (s *session) sync() {
	if s.quick {
		return
	}
	ctx, cancel := context.WithTimeout(s.ctx, time.Minute)
	defer cancel()
	args := []string{"-f", s.work}
	if s.disk != nil {
		for _, v := range s.disk.volumes {
			args = append(args, v.mountPoint)
		}
	}
	if out, err := exec.CommandContext(ctx, "sync", args...).CombinedOutput(); err != nil && s.ctx.Err() == nil {
		s.log.Warn("sync", "why", err, "output", string(out))
	}
}

// createTopic creates a topic that the load generator could not: with settings, or with more
// partitions than Kafka creates at a time (10,000 records an operation), and waits until all its
// partitions are led.
func (s *session) createTopic(name string, partitions int, settings map[string]string) {
	if s.client() {
		return
	}
	err := s.admin(func(ctx context.Context, admin *kadm.Client) error {
		return createTopic(ctx, admin, name, partitions, settings)
	})
	if err != nil {
		s.fail("", "create", fmt.Errorf("create topic %s with %d partitions: %w", name, partitions, err))
	}
}

func createTopic(ctx context.Context, admin *kadm.Client, name string, partitions int, settings map[string]string) error {
	const most = 5000
	configs := map[string]*string{}
	for k, v := range settings {
		configs[k] = &v
	}
	if _, err := admin.CreateTopic(ctx, int32(min(partitions, most)), 1, configs, name); err != nil {
		return err
	}
	for n := most; n < partitions; n += most {
		resp, err := admin.UpdatePartitions(ctx, min(n+most, partitions), name)
		if err := errors.Join(err, resp.Error()); err != nil {
			return err
		}
	}
	for {
		ends, err := admin.ListEndOffsets(ctx, name)
		led := 0
		ends.Each(func(o kadm.ListedOffset) {
			if o.Err == nil {
				led++
			}
		})
		if err == nil && led == partitions {
			return nil
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("%d of %d partitions are led: %w", led, partitions, errors.Join(ctx.Err(), err))
		}
	}
}

// innerParts are the packages whose benchmarks are run, and which of them.
var innerParts = []struct{ pkg, benchmarks string }{
	{"record", "Validate"}, {"storage", "AppendAsLeader|Read|Find"}, {"replica", "Append|Read"}, {"protocol", "FetchFrame"},
	{"transport", "Request|LargeProduce"}, {"broker", "Produce|Fetch"}, {"metadata", "PartitionChange"}, {"base/vfs", "SendTo"},
}

// paths are the folders of absolute paths, which have no place in a committed file.
var paths = regexp.MustCompile(`(?:^|[ "=(])(?:/[^/ ":)]+)+/`)

var processors = regexp.MustCompile(`-\d+$`)

// inner runs Go benchmarks of ottla's own packages.
func (s *session) inner() {
	for _, p := range innerParts {
		args := []string{"test", "-run=^$", "-bench=" + p.benchmarks, "-benchmem"}
		if s.quick {
			args = append(args, "-benchtime=1ms")
		}
		out, err := exec.CommandContext(s.ctx, "go", append(args, "./internal/"+p.pkg)...).CombinedOutput()
		if err != nil {
			s.fail("/"+p.pkg, "go test", fmt.Errorf("%w: %s", err, out))
			continue
		}
		set, err := parse.ParseSet(bytes.NewReader(out))
		if err != nil || len(set) == 0 {
			s.fail("/"+p.pkg, "go test", errors.Join(fmt.Errorf("no benchmark matches %s", p.benchmarks), err))
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(set)) {
			for _, b := range set[name] {
				values := map[string]any{"cmd": "go test", "ns_op": b.NsPerOp, "bytes_op": float64(b.AllocedBytesPerOp), "allocs_op": float64(b.AllocsPerOp)}
				if b.Measured&parse.MBPerS != 0 {
					values["part_mb_s"] = b.MBPerS
				}
				s.add("/"+path.Base(p.pkg)+"."+processors.ReplaceAllString(strings.TrimPrefix(name, "Benchmark"), ""), values)
			}
		}
	}
}

// about is the line that tells of the run and the machine.
func (r *runner) about(ctx context.Context) report.Line {
	said := func(name string, args ...string) string {
		out, err := exec.CommandContext(ctx, name, args...).Output()
		if err != nil {
			return unknown
		}
		return strings.TrimSpace(string(out))
	}
	field := func(path, name string) string {
		b, err := os.ReadFile(path)
		if err != nil {
			return unknown
		}
		for line := range strings.Lines(string(b)) {
			if k, v, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(k) == name {
				return strings.TrimSpace(v)
			}
		}
		return unknown
	}
	kernel, _, _ := strings.Cut(said("uname", "-r"), "-")
	memory := unknown
	if kb, err := strconv.ParseFloat(strings.TrimSuffix(field("/proc/meminfo", "MemTotal"), " kB"), 64); err == nil {
		memory = strconv.FormatFloat(kb*1024/1e9, 'f', 0, 64)
	}
	filesystem := said("findmnt", "-n", "-o", "FSTYPE", "-T", r.work)
	device := filepath.Base(said("findmnt", "-n", "-v", "-o", "SOURCE", "-T", r.work))
	if task, err := os.ReadFile(filepath.Join("/sys/fs/ext4", device, "journal_task")); err == nil && bytes.HasPrefix(task, []byte("<none>")) {
		filesystem += " without a journal"
	}
	baseline := ""
	if r.baseline != "" {
		baseline, _, _ = strings.Cut(said("sha256sum", r.baseline), " ")
	}
	return r.line(map[string]any{"cmd": "run", "run": r.id, "commit": commit(ctx, "."), "go": runtime.Version(),
		"cores": strconv.Itoa(runtime.NumCPU()), "cpu": field("/proc/cpuinfo", "model name"), "memory_gb": memory, "kernel": kernel,
		"filesystem": filesystem, "rounds": strconv.Itoa(r.rounds), "bytes": r.bytes, "warm": r.options.warm, "baseline": baseline})
}
