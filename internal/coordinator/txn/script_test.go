package txn

import (
	"fmt"
	"strings"
	"testing"
	"time"
	"unsafe"

	"github.com/cockroachdb/datadriven"
	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/topicpartition"
	"ottla/internal/config"
	"ottla/internal/coordinator/runner"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// TestScripts runs the stories in testdata/scripts. After each command the log, replayed, must give
// the state of the machine.
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata/scripts", func(t *testing.T, path string) {
		w := newWorld(t, 2)
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			w.t = t
			out := w.command(d)
			w.checkReplay()
			return out
		})
	})
}

// A tester is a *testing.T or a *rapid.T.
type tester interface {
	Helper()
	Fatalf(format string, args ...any)
}

// A world is a machine in virtual time with the log of its records.
type world struct {
	t       tester
	machine *Machine
	image   *metadata.Image
	config  *config.Config
	now     time.Time
	log     []runner.Record // as decoded from their bytes
	tickets runner.Ticket
	started map[runner.Ticket]any
	lastID  int64 // the newest producer id
	tasks   []*WriteMarkers

	// appended and answered, unless nil, are told of each record and of each answer.
	appended func(v *records.TransactionLogValue)
	answered func(request, response any)
}

// newWorld returns a machine of a cluster at a level of transaction.version.
func newWorld(t tester, version int16) *world {
	c, err := config.Parse(config.Sources{Set: []string{"node.id=1", "process.roles=broker,controller", "controller.quorum.voters=1@localhost:9093",
		"listeners=PLAINTEXT://:9092,CONTROLLER://:9093", "controller.listener.names=CONTROLLER", "log.dirs=/d"}})
	if err != nil {
		t.Fatalf("%v", err)
	}
	d := metadata.NewDelta(metadata.Empty)
	if err := d.Replay(&records.FeatureLevelRecord{Name: protocol.FeatureTransaction, FeatureLevel: version}); err != nil {
		t.Fatalf("%v", err)
	}
	w := &world{t: t, now: time.UnixMilli(1_000_000), config: c, image: d.Apply(1, 1), lastID: 99, started: map[runner.Ticket]any{}}
	w.restart()
	return w
}

// restart moves the partition to another broker, which loads the log.
func (w *world) restart() string {
	w.machine = w.replayed()
	clear(w.started)
	return w.take(w.machine.Loaded(w.now))
}

// replayed returns a machine that has read the log.
func (w *world) replayed() *Machine {
	m := New(w.image, w.config, nil)
	for _, r := range w.log {
		m.Replay(r)
	}
	return m
}

// checkReplay fails the test if the log, replayed, does not give the state of the machine.
func (w *world) checkReplay() {
	w.t.Helper()
	if diff := cmp.Diff(durable(w.machine), durable(w.replayed())); diff != "" {
		w.t.Fatalf("the log replayed (+) is not what lives (-):\n%s", diff)
	}
}

// A durableState is what a transactional id keeps when its coordinator changes.
type durableState struct {
	Value     records.TransactionLogValue
	LastEpoch int16
}

func durable(m *Machine) map[string]durableState {
	out := map[string]durableState{}
	for t := range m.ids.all() {
		out[t.id] = durableState{*t.last, t.lastEpoch}
	}
	return out
}

// do performs a request.
func (w *world) do(request any) string {
	w.tickets++
	w.started[w.tickets] = request
	return w.take(w.machine.Step(w.now, w.tickets, Op{Request: request}))
}

// take keeps the records of an output in the log, encoded and decoded again, and prints all of it.
func (w *world) take(out runner.Output) string {
	var b strings.Builder
	for _, r := range out.Records {
		var value []byte
		if r.Value != nil {
			value = records.AppendValue(nil, r.Value, r.Version)
		}
		k, v, err := records.DecodeTransaction(records.AppendKey(nil, r.Key), value)
		if err != nil {
			w.t.Fatalf("%T: %v", r.Key, err)
		}
		w.log = append(w.log, runner.Record{Key: k, Value: v, Headers: r.Headers})
		fmt.Fprintf(&b, "record %s\n", showRecord(w.log[len(w.log)-1], r.Version))
		if v, ok := v.(*records.TransactionLogValue); ok && w.appended != nil {
			w.appended(v)
		}
	}
	for _, t := range out.Tasks {
		m := t.(*WriteMarkers)
		w.tasks = append(w.tasks, m)
		fmt.Fprintf(&b, "markers of %s: %s producer %d/%d commit %v protocol %d to %v\n", m.TransactionalID, m.Cause, m.ProducerID, m.ProducerEpoch, m.Commit, m.Version, m.Partitions)
	}
	for _, a := range out.Answers {
		request, ok := w.started[a.Ticket]
		if !ok {
			w.t.Fatalf("ticket %d is answered twice, or not known: %+v", a.Ticket, a.Response)
		}
		if a.Response == any(NeedProducerID{}) {
			w.lastID++
			b.WriteString(w.take(w.machine.Step(w.now, a.Ticket, Op{Request: request, NewProducerID: new(w.lastID)})))
			continue
		}
		delete(w.started, a.Ticket)
		if w.answered != nil {
			w.answered(request, a.Response)
		}
		if _, ok := request.(MarkersWritten); !ok {
			fmt.Fprintf(&b, "%d: %s\n", a.Ticket, showAnswer(a.Response))
		}
	}
	return b.String()
}

func showRecord(r runner.Record, version int16) string {
	id, v := r.Key.(*records.TransactionLogKey).TransactionalID, (*records.TransactionLogValue)(nil)
	if r.Value == nil {
		return "tombstone of " + id
	}
	v = r.Value.(*records.TransactionLogValue)
	s := fmt.Sprintf("v%d %s %s producer %d/%d", version, id, state(v.TransactionStatus), v.ProducerID, v.ProducerEpoch)
	if v.PreviousProducerID != v.ProducerID {
		s += fmt.Sprintf(" before %d", v.PreviousProducerID)
	}
	if v.NextProducerID >= 0 {
		s += fmt.Sprintf(" next %d", v.NextProducerID)
	}
	for _, p := range v.TransactionPartitions {
		s += fmt.Sprintf(" %s%v", p.Topic, p.PartitionIDs)
	}
	return s
}

func code(c int16) string {
	if c == 0 {
		return "ok"
	}
	return kerr.TypedErrorForCode(c).Message
}

func showAnswer(response any) string {
	switch r := response.(type) {
	case *kmsg.InitProducerIDResponse:
		return fmt.Sprintf("init %s %d/%d", code(r.ErrorCode), r.ProducerID, r.ProducerEpoch)
	case *kmsg.EndTxnResponse:
		return fmt.Sprintf("end %s %d/%d", code(r.ErrorCode), r.ProducerID, r.ProducerEpoch)
	case []int16:
		var out []string
		for _, c := range r {
			out = append(out, code(c))
		}
		return strings.Join(out, " ")
	case *kmsg.ListTransactionsResponse:
		var out []string
		for _, s := range r.TransactionStates {
			out = append(out, s.TransactionalID+" "+s.TransactionState)
		}
		return strings.Join(out, ", ")
	}
	return fmt.Sprintf("%+v", response)
}

// A producer of a script is given as id/epoch; the id is that of the transactional id "a" unless
// id=… is given.
func (w *world) command(d *datadriven.TestData) string {
	arg := func(key, otherwise string) string {
		for _, a := range d.CmdArgs {
			if a.Key == key && len(a.Vals) > 0 {
				return a.Vals[0]
			}
		}
		return otherwise
	}
	id, producer, epoch := arg("id", "a"), int64(-1), noEpoch
	fmt.Sscanf(arg("as", ""), "%d/%d", &producer, &epoch)
	switch d.Cmd {
	case "init":
		req := kmsg.NewPtrInitProducerIDRequest()
		req.Version, req.TransactionalID, req.TransactionTimeoutMillis, req.ProducerID, req.ProducerEpoch = 5, &id, 60_000, producer, epoch
		return w.do(req)
	case "add", "verify":
		req := &AddPartitions{TransactionalID: id, ProducerID: producer, ProducerEpoch: epoch, VerifyOnly: d.Cmd == "verify", Version: 2}
		if d.HasArg("old") {
			req.Version = 0
		}
		for _, a := range d.CmdArgs {
			if topic, n, ok := strings.Cut(a.Key, "-"); ok {
				tp := topicpartition.ByName{Topic: topic}
				fmt.Sscan(n, &tp.Partition)
				req.Partitions = append(req.Partitions, tp)
			}
		}
		return w.do(req)
	case "commit", "abort":
		req := kmsg.NewPtrEndTxnRequest()
		req.Version, req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = 5, id, producer, epoch, d.Cmd == "commit"
		if d.HasArg("old") {
			req.Version = 4
		}
		return w.do(req)
	case "written": // all markers so far
		var out string
		tasks := w.tasks
		w.tasks = nil
		for _, m := range tasks {
			out += w.do(MarkersWritten{m})
		}
		return out
	case "epoch": // as after many transactions
		fmt.Sscan(arg("to", ""), &epoch)
		return w.setEpoch(id, epoch)
	case "advance":
		by, err := time.ParseDuration(d.CmdArgs[0].Key)
		if err != nil {
			w.t.Fatalf("%s: %v", d.Pos, err)
		}
		return w.advance(by)
	case "restart":
		return w.restart()
	case "list":
		req := kmsg.NewPtrListTransactionsRequest()
		if s := arg("state", ""); s != "" {
			req.StateFilters = []string{s}
		}
		req.DurationFilterMillis = -1
		fmt.Sscan(arg("longer", "-1"), &req.DurationFilterMillis)
		return w.do(req)
	}
	w.t.Fatalf("%s: no command %q", d.Pos, d.Cmd)
	return ""
}

// setEpoch raises the epoch of an id, as many transactions would.
func (w *world) setEpoch(id string, epoch int16) string {
	v := *w.machine.ids.peek(id).last
	v.ProducerEpoch = epoch
	w.machine.now = w.now
	w.machine.write(id, &v, noEpoch)
	return w.take(w.machine.take())
}

// advance lets time pass, from timer to timer. The clock goes back if d is negative.
func (w *world) advance(d time.Duration) (out string) {
	end := w.now.Add(d)
	for {
		due, ok := w.machine.Due()
		if !ok || due.After(end) {
			w.now = end
			return out
		}
		w.now = due
		out += w.take(w.machine.Tick(due))
	}
}

// TestTimeoutWhenTheClockIsSet: an open transaction has the time that its client gave it, also if
// the system's clock is set ahead or back meanwhile.
func TestTimeoutWhenTheClockIsSet(t *testing.T) {
	w := newWorld(t, 2)
	w.now = time.Now()
	w.restart()
	id := "x"
	w.do(&kmsg.InitProducerIDRequest{Version: 5, TransactionalID: &id, TransactionTimeoutMillis: 60_000, ProducerID: -1, ProducerEpoch: -1})
	w.do(&AddPartitions{TransactionalID: id, ProducerID: w.lastID, Partitions: []topicpartition.ByName{{Topic: "t"}}, Version: 2})
	due, _ := w.machine.Due()
	for _, x := range []struct {
		after   time.Duration
		seconds int // by which the clock is set
		over    bool
	}{{59 * time.Second, 3600, false}, {time.Minute, -3600, true}} {
		now := w.now.Add(x.after)
		(*struct{ wall uint64 })(unsafe.Pointer(&now)).wall += uint64(x.seconds) << 30 // the seconds of the wall clock
		if over := !due.After(now); over != x.over {
			t.Errorf("after %v, with a clock that was set by %d s, the transaction has timed out: %v", x.after, x.seconds, over)
		}
	}
}

// TestSlowPattern: to match a short pattern against a thousand transactional ids takes seconds.
// No client of the coordinator waits for that.
func TestSlowPattern(t *testing.T) {
	w := newWorld(t, 2)
	for i := range 1000 {
		id := fmt.Sprintf("an-id-of-some-length-%04d", i)
		w.do(&kmsg.InitProducerIDRequest{Version: 5, TransactionalID: &id, TransactionTimeoutMillis: 60_000, ProducerID: -1, ProducerEpoch: -1})
	}
	pattern := "(.*a?){1000}z"
	began := time.Now()
	w.do(&kmsg.ListTransactionsRequest{Version: 2, DurationFilterMillis: -1, TransactionalIDPattern: &pattern})
	if took := time.Since(began); took > 2*time.Second {
		t.Errorf("a listing took %v", took)
	}
}
