package planner

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
)

var usual = Options{Begin: 0.1, Band: 0.05, FullDisk: 0.85, Moves: 100}

// A model is a cluster whose load does not change, and that carries out each plan.
type model struct {
	brokers    []Broker
	partitions []Partition
	fine       bool            // no partition is more than a small part of any share, and the racks are alike
	foreign    map[int32]int64 // bytes that other programs have on a broker's disk
	at         map[name]int    // indexes in partitions
}

type name struct {
	topic string
	id    int32
}

const mega = 1 << 20

// measure has the brokers report.
func (m *model) measure() {
	for i := range m.brokers {
		b := &m.brokers[i]
		b.CPU, b.DiskUsed = 0.1, m.foreign[b.ID]
	}
	for i := range m.partitions {
		p := &m.partitions[i]
		for _, id := range p.Replicas {
			b, bytes := m.broker(id), p.In
			if p.Leader == id {
				bytes += p.Out + p.In*float64(len(p.Replicas)-1)
			}
			b.CPU += bytes / 1e9
			b.DiskUsed += p.Size
		}
	}
}

// step makes a plan, checks it, and carries it out.
func (m *model) step(t *testing.T, o Options) []Move {
	t.Helper()
	moves := Plan(m.brokers, m.partitions, o)
	for i := range moves {
		m.carryOut(t, &moves[i])
	}
	m.measure()
	return moves
}

// broker returns a broker by its id. The ids have no gaps.
func (m *model) broker(id int32) *Broker { return &m.brokers[id-m.brokers[0].ID] }

// racks returns in how many racks a partition is, besides on brokers that are gone.
func (m *model) racks(replicas []int32) int {
	racks := make([]string, 0, 4)
	for _, id := range replicas {
		if b := m.broker(id); !b.Gone && !slices.Contains(racks, b.Rack) {
			racks = append(racks, b.Rack)
		}
	}
	return len(racks)
}

func (m *model) partition(move *Move) *Partition {
	if m.at == nil {
		m.at = map[name]int{}
		for i, p := range m.partitions {
			m.at[name{p.Topic, p.ID}] = i
		}
	}
	return &m.partitions[m.at[name{move.Topic, move.Partition}]]
}

// elect has the first replica lead whose broker runs.
func (m *model) elect(p *Partition) {
	p.Leader = -1
	if i := slices.IndexFunc(p.Replicas, func(id int32) bool { return !m.broker(id).Gone }); i >= 0 {
		p.Leader = p.Replicas[i]
	}
}

func (m *model) carryOut(t *testing.T, move *Move) {
	p := m.partition(move)
	to, before := m.broker(move.To), m.racks(p.Replicas)
	added := !slices.Contains(p.Replicas, move.To)
	if p.Leader < 0 {
		t.Errorf("%v: there is no leader to copy from", move)
	}
	if from := m.broker(move.From); p.Rests && !from.Gone && !from.Leaves {
		t.Errorf("%v: it rests", move)
	}
	if added && (to.Gone || to.Leaves || to.Closed) || len(move.Replicas) != len(p.Replicas) || len(slices.Compact(slices.Sorted(slices.Values(move.Replicas)))) != len(p.Replicas) {
		t.Errorf("%v: from %v to %v, on %+v", move, p.Replicas, move.Replicas, to)
	}
	if added && to.DiskUsed+p.Size > int64(usual.FullDisk*float64(to.DiskSize)) {
		t.Errorf("%v: the disk of broker %d gets full", move, to.ID)
	}
	if to.DiskUsed += move.Bytes; added != (move.Bytes > 0) && p.Size > 0 {
		t.Errorf("%v: %d bytes are copied", move, move.Bytes)
	}
	if p.Replicas, p.Leader, p.Rests = move.Replicas, move.Replicas[0], true; m.racks(p.Replicas) < before {
		t.Errorf("%v: it had %d racks, and has %d", move, before, m.racks(p.Replicas))
	}
}

// spread returns how far the brokers are off their share at most, as a part of it.
func (m *model) spread(r Resource) float64 {
	c := newCluster(m.brokers, m.partitions, usual)
	most := 0.0
	for i := range c.brokers {
		if b := &c.brokers[i]; b.stays() && c.unit[r] > 0 {
			most = max(most, math.Abs(b.load[r]/b.share[r]-1))
		}
	}
	return most
}

// TestRacks: partitions are in as many racks as can be, but rather have two replicas in one than
// one replica less.
func TestRacks(t *testing.T) {
	for _, c := range []struct {
		racks    string // one letter for each broker
		gone     []int32
		replicas []int32
		want     int
	}{
		{"aabbc", []int32{4}, []int32{0, 2, 4}, 2},
		{"aabbc", []int32{1}, []int32{1, 2, 4}, 3},
		{"aaabbb", nil, []int32{0, 1, 2}, 2},
		{"aabbcc", nil, []int32{0, 1, 2}, 3},
		{"aaabbb", []int32{1, 3}, []int32{0, 1, 3}, 2},
	} {
		m := &model{partitions: []Partition{{Topic: "t", Replicas: c.replicas, Leader: c.replicas[0], Size: 1}}}
		for i, rack := range c.racks {
			m.brokers = append(m.brokers, Broker{ID: int32(i), Rack: string(rack), Cores: 4, DiskSize: 100, Gone: slices.Contains(c.gone, int32(i))})
		}
		for range max(1, len(c.gone)) {
			m.step(t, usual)
		}
		if p := &m.partitions[0]; m.racks(p.Replicas) != c.want || slices.ContainsFunc(p.Replicas, func(id int32) bool { return slices.Contains(c.gone, id) }) {
			t.Errorf("racks %s without the brokers %d: from %v it moves to %v", c.racks, c.gone, c.replicas, p.Replicas)
		}
	}
}

// TestSmallDisk: a disk that gets full is relieved, though the disks of the others are next to
// empty. One that others fill keeps its replicas.
func TestSmallDisk(t *testing.T) {
	m := even(4, 4)
	for i := range m.partitions {
		m.partitions[i].Size = int64(i%5+1) << 30
	}
	m.measure()
	b := &m.brokers[3]
	b.DiskSize = b.DiskUsed * 10 / 9
	moves := m.step(t, usual)
	if used := float64(b.DiskUsed) / float64(b.DiskSize); used > usual.FullDisk || used < 0.8 || len(moves) > 5 {
		t.Errorf("after %d moves, %.0f %% of the disk are used; the first is %v: %v", len(moves), 100*used, &moves[0], moves[0].Why)
	}
	b.DiskSize *= 100
	b.DiskUsed = b.DiskSize / 100 * 95
	if moves := Plan(m.brokers, m.partitions, usual); len(moves) > 0 {
		t.Errorf("%d moves, such as %v: %v", len(moves), &moves[0], moves[0].Why)
	}
}

// TestFullLeader: a broker whose disk refuses records leads nothing that another could, also where
// no replica can move. Evenness brings it no leadership back.
func TestFullLeader(t *testing.T) {
	m := &model{}
	for id := range int32(3) {
		b := Broker{ID: id, Rack: fmt.Sprint(id), Cores: 4, DiskSize: 1000, DiskUsed: 995}
		m.brokers = append(m.brokers, b)
	}
	for id := range int32(30) {
		m.partitions = append(m.partitions, Partition{Topic: "t", ID: id, In: mega, Out: mega,
			Size: 33, Leader: id % 3, Replicas: []int32{id % 3, (id + 1) % 3, (id + 2) % 3}})
	}
	if moves := Plan(m.brokers, m.partitions, usual); len(moves) > 0 {
		t.Errorf("all disks are full, and the %v", &moves[0])
	}
	m.brokers[1].DiskSize, m.brokers[2].DiskSize = 10_000, 10_000
	for range 2 {
		for _, move := range m.step(t, usual) {
			m.partition(&move).Rests = false
			if why := move.Why.String(); move.From == 0 && why != "the disk of broker 0 is full; the next leader has free space" {
				t.Errorf("the %v, because %s", &move, why)
			}
		}
		led := map[int32]int{}
		for _, p := range m.partitions {
			led[p.Leader]++
		}
		if led[0] != 0 || led[1] != 15 {
			t.Errorf("the brokers lead %v", led)
		}
	}
}

// TestBusyWithOtherThings: a broker that is busy with something else keeps what it can bear.
func TestBusyWithOtherThings(t *testing.T) {
	m := even(6, 6)
	for range 10 {
		m.brokers[0].CPU += 3 // of 4
		m.step(t, usual)
		for i := range m.partitions {
			m.partitions[i].Rests = false
		}
	}
	led := 0
	for i := range m.partitions {
		if m.partitions[i].Leader == 1 {
			led++
		}
	}
	if led < 5 {
		t.Errorf("a broker with one free core of four leads %d of %d partitions", led, len(m.partitions))
	}
}

// BenchmarkPlan plans 100,000 partitions on 20 brokers, one of which is new.
func BenchmarkPlan(b *testing.B) {
	rng := rand.New(rand.NewPCG(1, 1))
	m := &model{}
	for i := range 20 {
		m.brokers = append(m.brokers, Broker{ID: int32(i), Rack: fmt.Sprint(i % 4), Cores: 8, CPU: 3, DiskSize: 1 << 44, DiskUsed: 1 << 42})
	}
	for i := range 100_000 {
		p := Partition{Topic: "t", ID: int32(i), In: 2e4 * rng.ExpFloat64(), Out: 5e4 * rng.ExpFloat64(), Size: int64(1e8 * rng.ExpFloat64())}
		first := rng.IntN(18)
		for j := range 3 {
			p.Replicas = append(p.Replicas, int32((first+j)%19))
		}
		p.Leader = p.Replicas[0]
		m.partitions = append(m.partitions, p)
	}
	for b.Loop() {
		if moves := Plan(m.brokers, m.partitions, usual); len(moves) != usual.Moves {
			b.Fatalf("%d moves", len(moves))
		}
	}
}

var update = flag.Bool("update", false, "write testdata/scenes.txt anew")

// even makes a cluster of like brokers, with 40 partitions for each that are alike but for their
// loads.
func even(brokers, racks int) *model {
	rng := rand.New(rand.NewPCG(uint64(brokers), 0))
	m := &model{}
	for i := range brokers {
		m.brokers = append(m.brokers, Broker{ID: int32(i + 1), Rack: fmt.Sprint("rack-", i%racks), Cores: 4, DiskSize: 1 << 40})
	}
	for i := range 40 * brokers {
		p := Partition{Topic: "orders", ID: int32(i), In: (0.5 + rng.Float64()) * mega, Size: 1 << 32}
		p.Replicas = []int32{int32(i%brokers + 1)}
		for j := range 2 {
			p.Replicas = append(p.Replicas, int32((i+1+(i/brokers+j)%(brokers-1))%brokers+1))
		}
		p.Leader, p.Out = p.Replicas[0], 2*p.In
		m.partitions = append(m.partitions, p)
	}
	m.measure()
	return m
}

// TestScenes shows what becomes of some clusters: each line is a plan, and how far brokers are off
// their share after it. The partitions that have moved rest for six plans.
func TestScenes(t *testing.T) {
	scenes := []struct {
		what   string
		model  *model
		change func(m *model)
	}{
		{"three brokers get a fourth", even(3, 3), func(m *model) {
			m.brokers = append(m.brokers, Broker{ID: 4, Rack: "rack-3", Cores: 4, DiskSize: 1 << 40})
		}},
		{"one of six brokers is gone", even(6, 6), func(m *model) { m.brokers[2].Gone = true }},
		{"a rack of two brokers is gone", even(8, 4), func(m *model) { m.brokers[0].Gone, m.brokers[4].Gone = true, true }},
		{"one of four brokers is emptied", even(4, 4), func(m *model) { m.brokers[3].Leaves = true }},
		{"one broker leads everything it has", even(6, 6), func(m *model) {
			for i := range m.partitions {
				if p := &m.partitions[i]; slices.Contains(p.Replicas, 1) {
					p.Replicas = append([]int32{1}, slices.DeleteFunc(p.Replicas, func(id int32) bool { return id == 1 })...)
					p.Leader = 1
				}
			}
		}},
		{"one topic gets ten times the load on some partitions", even(6, 6), func(m *model) {
			for i := range m.partitions {
				if i%12 == 0 {
					m.partitions[i].In *= 10
				}
			}
		}},
		{"one broker has half the cores", even(6, 6), func(m *model) { m.brokers[0].Cores /= 2 }},
	}
	var b strings.Builder
	for _, s := range scenes {
		fmt.Fprintf(&b, "%s\n  plan  moves  leaders  copied   in  out  cpu disk\n", s.what)
		s.change(s.model)
		s.model.measure()
		var rest [][]Move
		for plan := 0; plan < 40; plan++ {
			fmt.Fprintf(&b, "%6d", plan)
			var moves []Move
			if plan > 0 {
				moves = s.model.step(t, Options{Begin: 0.1, Band: 0.05, FullDisk: 0.85, Moves: 20})
			}
			leaders, copied := 0, int64(0)
			for i := range moves {
				if copied += moves[i].Bytes; moves[i].OnlyLeads() {
					leaders++
				}
			}
			fmt.Fprintf(&b, "%7d%9d%4d GiB", len(moves), leaders, copied>>30)
			for r := range Resource(resources) {
				fmt.Fprintf(&b, "%4.0f%%", 100*s.model.spread(r))
			}
			b.WriteByte('\n')
			if rest = append(rest, moves); len(rest) > 6 {
				for _, m := range rest[len(rest)-7] {
					s.model.partition(&m).Rests = false
				}
			}
			if plan > 0 && len(moves) == 0 {
				break
			}
		}
		b.WriteByte('\n')
	}
	const file = "testdata/scenes.txt"
	if *update {
		if err := os.WriteFile(file, []byte(b.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(file); err != nil || string(want) != b.String() {
		t.Errorf("%s is not what comes out now (go test -update writes it; %v):\n%s", file, err, b.String())
	}
}

// TestQuietCluster: where no load says which broker is best, all get about as many of the replicas
// that must move.
func TestQuietCluster(t *testing.T) {
	m := even(6, 6)
	for i := range m.partitions {
		p := &m.partitions[i]
		p.In, p.Out, p.Size = 1000, 1000, mega
	}
	m.measure()
	m.brokers[5].Gone = true
	got := map[int32]int{}
	for _, move := range slices.Concat(m.step(t, usual), m.step(t, usual)) {
		got[move.To]++
	}
	for id := int32(1); id <= 5; id++ {
		if got[id] < 20 || got[id] > 28 {
			t.Errorf("broker %d got %d of 120 replicas", id, got[id])
		}
	}
}

// TestLostReplicasFirst: a rack is back, and many partitions are to move there. One that lacks a
// replica does not wait for them.
func TestLostReplicasFirst(t *testing.T) {
	m := &model{}
	for i, rack := range "aabb" {
		m.brokers = append(m.brokers, Broker{ID: int32(i), Rack: string(rack), Cores: 4, DiskSize: 100, Gone: i == 3})
	}
	for id := range int32(2 * usual.Moves) {
		m.partitions = append(m.partitions, Partition{Topic: "a", ID: id, Replicas: []int32{0, 1}})
	}
	m.partitions = append(m.partitions, Partition{Topic: "z", Replicas: []int32{0, 3}})
	if first := m.step(t, usual)[0]; first.Topic != "z" {
		t.Errorf("first moves the %v: %v", &first, first.Why)
	}
}

// TestNoise: one rack has two brokers and the others one, so the cluster cannot be even. Once it is
// as even as can be, loads that waver by a few per cent move next to nothing.
func TestNoise(t *testing.T) {
	m, rng := even(3, 3), rand.New(rand.NewPCG(1, 1))
	m.brokers = append(m.brokers, Broker{ID: 4, Rack: "rack-0", Cores: 4, DiskSize: 1 << 40})
	m.settle(t)
	usually, moves := slices.Clone(m.partitions), 0
	for range 24 {
		for i := range m.partitions {
			p, by := &m.partitions[i], 0.95+0.1*rng.Float64()
			p.In, p.Out, p.Rests = by*usually[i].In, by*usually[i].Out, false
		}
		m.measure()
		moves += len(m.step(t, usual))
	}
	if moves > 5 {
		t.Errorf("%d moves in 24 plans", moves)
	}
}

// TestForcedMoves: a move that must be says what it costs and what it brings, too.
func TestForcedMoves(t *testing.T) {
	for want, change := range map[string]func(b []Broker){
		"broker 1 is gone; the partition has 1 of its replicas, and then 2":                                  func(b []Broker) { b[1].Gone = true },
		"broker 1 is being emptied; it has 2 replicas, and then 1":                                           func(b []Broker) { b[1].Leaves = true },
		"the disk of broker 1 is too full; 90.0 % are used, and then 80.0 %":                                 func(b []Broker) { b[1].DiskUsed = 100 },
		"broker 1 is in the same rack as another replica; the partition is in 1 of the racks, and then in 2": func(b []Broker) { b[1].Rack = "0" },
	} {
		m := &model{}
		for id := range int32(3) {
			m.brokers = append(m.brokers, Broker{ID: id, Rack: fmt.Sprint(id), Cores: 4, DiskSize: 100})
			m.partitions = append(m.partitions, Partition{Topic: "t", ID: id, Replicas: []int32{0, 1}, Size: 10})
		}
		change(m.brokers)
		if second := Plan(m.brokers, m.partitions, usual)[1]; second.Why.String() != want || second.Bytes != 10 {
			t.Errorf("%v copies %d bytes: %v; want %s", &second, second.Bytes, second.Why, want)
		}
	}
}
