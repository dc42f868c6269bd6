package controller

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"ottla/internal/base/uuid"
	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
)

// TestScripts runs testdata/scripts/*.txt against the pure part: each command is one request, its
// records are committed at once, and what is printed are those records and the answer. The clock
// stands still unless a script moves it.
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata/scripts", func(t *testing.T, path string) {
		s := newScript(t)
		datadriven.RunTest(t, path, s.run)
	})
}

type script struct {
	t     *testing.T
	world world
	img   *metadata.Image
	now   time.Time
	ids   byte
	// disconnected are the brokers whose connection broke after their last heartbeat.
	disconnected map[int32]bool
	// vouched are the members of the ISR that a leader asked for last.
	vouched []int32
	voters  []int32
}

const testCluster = "test-cluster"

func testConfig(t testing.TB, settings ...string) *config.Config {
	t.Helper()
	c, err := config.Parse(config.Sources{Set: settings})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func newScript(t *testing.T) *script {
	s := &script{t: t, img: metadata.Empty, now: time.UnixMilli(1700000000000), disconnected: map[int32]bool{}}
	s.world = world{
		nodeID: 3000, clusterID: testCluster, config: testConfig(t, "offsets.topic.replication.factor=1"), sessions: newSessions(9 * time.Second),
		connected: func(broker int32) bool { return !s.disconnected[broker] }, newID: s.newID,
		recoveries: recoveries{}, voters: func() []int32 { return s.voters },
	}
	return s
}

// newID counts: script topics have the ids 200, 201…
func (s *script) newID() uuid.UUID {
	s.ids++
	return uuid.UUID{15: 199 + s.ids}
}

func (s *script) run(t *testing.T, d *datadriven.TestData) string {
	s.t = t
	turn := newTurn(&s.world, s.img, s.now)
	var out strings.Builder
	switch d.Cmd {
	case "bootstrap":
		if err := turn.bootstrap(nil); err != nil {
			return err.Error()
		}
	case "config":
		s.world.config = testConfig(t, strings.Fields(d.Input)...)
		return ""
	case "advance":
		step, err := time.ParseDuration(d.CmdArgs[0].Key)
		if err != nil {
			t.Fatal(err)
		}
		s.now = s.now.Add(step)
		turn.now = s.now
		for {
			id, ok := s.world.sessions.expired(turn.image(), s.now)
			if !ok {
				break
			}
			turn.fence(id)
		}
	case "old-cluster": // as one that comes from Apache Kafka
		turn.emit(metadata.OttlaVersionRecord(0))
	case "ottla-version":
		return fmt.Sprintf("finalized %d, all ottla: %t, latest: %t", s.img.OttlaVersion(), s.img.AllOttla(), s.img.AtLatestLevel())
	case "voters":
		s.voters = nil
		for _, arg := range d.CmdArgs {
			s.voters = append(s.voters, int32(number(t, arg.Key)))
		}
		return ""
	case "balance":
		turn.balance()
	case "new-controller":
		s.world.sessions.reset(s.img, s.now)
		return ""
	case "disconnected":
		s.disconnected[int32(number(t, d.CmdArgs[0].Key))] = true
		return ""
	case "ended":
		a := parseArgs(t, d)
		id := int32(a.int("id", 1))
		turn.fenceEnded(incarnation{id, a.int("epoch", s.epochOf(id))})
	case "partitions":
		return s.partitions()
	default:
		req := s.request(d)
		resp := turn.handle(req)(s.img.Offset + 1)
		if resp.GetVersion() != req.GetVersion() {
			t.Fatalf("request of version %d, answer of version %d", req.GetVersion(), resp.GetVersion())
		}
		s.commit(turn, &out)
		fmt.Fprintf(&out, "%s\n", show(resp))
		return out.String()
	}
	s.commit(turn, &out)
	return out.String()
}

// commit applies the records of a turn the way the log does, and prints them to out, which may be
// nil.
func (s *script) commit(turn *turn, out *strings.Builder) {
	if len(turn.emitted) == 0 {
		return
	}
	d := metadata.NewDelta(s.img)
	offset := s.img.Offset
	for _, m := range turn.emitted {
		offset++
		if out != nil {
			fmt.Fprintf(out, "%s\n", show(m))
		}
		if r, ok := m.(*records.RegisterBrokerRecord); ok && r.BrokerEpoch == stampedEpoch {
			stamped := *r
			stamped.BrokerEpoch = offset
			m = &stamped
		}
		if bracket(m) {
			continue
		}
		if err := d.Replay(m); err != nil {
			s.t.Fatal(err)
		}
	}
	s.img = d.Apply(offset, 1)
	s.img.KRaftVersion = 1
}

func (s *script) partitions() string {
	var out strings.Builder
	for topic := range s.img.Topics() {
		for id, p := range topic.Partitions() {
			fmt.Fprintf(&out, "%s-%d replicas=%v isr=%v leader=%d epoch=%d/%d", topic.Name, id, p.Replicas, p.ISR, p.Leader, p.LeaderEpoch, p.PartitionEpoch)
			for name, ids := range map[string][]int32{" elr": p.ELR} {
				if len(ids) > 0 {
					fmt.Fprintf(&out, "%s=%v", name, ids)
				}
			}
			if len(p.LastKnownELR) > 0 {
				fmt.Fprintf(&out, " lastKnown=%v", p.LastKnownELR)
			}
			if p.Reassigning() {
				fmt.Fprintf(&out, " adding=%v removing=%v", p.Adding, p.Removing)
			}
			if p.LeaderRecoveryState != metadata.Recovered {
				out.WriteString(" recovering")
			}
			out.WriteString("\n")
		}
	}
	return out.String()
}

// args are the arguments of a command: key=value, and words.
type args struct {
	t     *testing.T
	words []string
	named map[string]string
}

func parseArgs(t *testing.T, d *datadriven.TestData) args {
	a := args{t: t, named: map[string]string{}}
	for _, c := range d.CmdArgs {
		if len(c.Vals) == 0 {
			a.words = append(a.words, c.Key)
			continue
		}
		a.named[c.Key] = strings.Join(c.Vals, ",")
	}
	return a
}

func number(t *testing.T, s string) int64 {
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil {
		t.Fatalf("%q is no number", s)
	}
	return n
}

func (a args) int(name string, otherwise int64) int64 {
	if v, ok := a.named[name]; ok {
		return number(a.t, v)
	}
	return otherwise
}

func (a args) has(word string) bool { return slices.Contains(a.words, word) }

func (a args) ids(name string) []int32 {
	v, ok := a.named[name]
	if !ok {
		return nil
	}
	out := []int32{}
	for _, s := range strings.FieldsFunc(v, func(r rune) bool { return r == ',' }) {
		out = append(out, int32(number(a.t, s)))
	}
	return out
}

// topicPartition splits topic:partition.
func (a args) topicPartition(i int) (string, int32) {
	topic, p, _ := strings.Cut(a.words[i], ":")
	return topic, int32(number(a.t, p))
}

func (s *script) topicID(name string) uuid.UUID {
	if topic := s.img.TopicByName(name); topic != nil {
		return topic.ID
	}
	return uuid.UUID{0: 9, 15: 9}
}

func (s *script) epochOf(broker int32) int64 {
	if b := s.img.Broker(broker); b != nil {
		return b.Epoch
	}
	return -1
}

// dir is the id of a broker's n-th log directory.
func dir(broker int32, n byte) uuid.UUID { return uuid.UUID{0: 1, 14: byte(broker), 15: n} }
