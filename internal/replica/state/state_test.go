package state

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

// TestScripts runs testdata/scripts: each event prints the partition as it is afterwards. The local
// replica is broker 1.
//
//	new hw= leo=
//	become leader= epoch= pepoch= replicas=(…) isr=(…) [synced=]
//	append leo=
//	synced offset= | want offset=
//	fetch id= offset= [synced=] [start=] [epoch=] [leo=]
//	shrink | recheck
//	commit pepoch= isr=(…) | refuse
//	followed leo= hw= | truncated leo=
//	closest offset= near=(…)
//	env [now=] [minisr=] [fenced=(…)] [disks=]: 1 if acks=all waits for them, 2 if everyone does
//
// A follower that was fenced when it caught up joins once it is not.
func TestExpand(t *testing.T) {
	fenced := true
	env := Env{Now: 1000, LagMax: 100, MinISR: 1, Eligible: func(int32, int64) bool { return !fenced }}
	p := New(1, 0, 5)
	p.Become(Registration{Replicas: []int32{1, 2, 3}, ISR: []int32{1}, Leader: 1}, 5, 5, &env)
	if _, join, err := p.Fetched(Fetch{Replica: 2, Offset: 5}, 5, &env); join != nil || err != nil {
		t.Fatalf("a fenced follower joins by %v (%v)", join, err)
	}
	if join := p.Expand(&env); join != nil {
		t.Errorf("a fenced follower joins by %v", join)
	}
	fenced = false
	if join := p.Expand(&env); join == nil || len(join.ISR) != 2 || join.ISR[1] != 2 {
		t.Errorf("a follower that caught up joins by %v", join)
	}
	if join := p.Expand(&env); join != nil {
		t.Errorf("beside a proposal under way there is %v", join)
	}
}

func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata/scripts", func(t *testing.T, path string) {
		s := script{env: Env{LagMax: 30000, MinISR: 1}}
		s.env.Eligible = func(id int32, epoch int64) bool { return !slices.Contains(s.fenced, id) }
		datadriven.RunTest(t, path, s.run)
	})
}

type script struct {
	p      *Partition
	env    Env
	fenced []int32
	last   *Proposal
}

func (s *script) run(t *testing.T, d *datadriven.TestData) string {
	integer := func(key string, or int64) int64 {
		d.MaybeScanArgs(t, key, &or)
		return or
	}
	ids := func(key string) []int32 {
		var out []int32
		for _, arg := range d.CmdArgs {
			if arg.Key != key {
				continue
			}
			for _, v := range arg.Vals {
				var id int32
				fmt.Sscan(v, &id)
				out = append(out, id)
			}
		}
		return out
	}
	registration := func(or Registration) Registration {
		r := Registration{Leader: int32(integer("leader", int64(or.Leader))), LeaderEpoch: int32(integer("epoch", int64(or.LeaderEpoch))),
			PartitionEpoch: int32(integer("pepoch", int64(or.PartitionEpoch))), Replicas: ids("replicas"), ISR: ids("isr")}
		if r.Replicas == nil {
			r.Replicas = or.Replicas
		}
		return r
	}
	var out strings.Builder
	switch d.Cmd {
	case "new":
		s.p = New(1, integer("hw", 0), integer("leo", 0))
	case "become":
		if !s.p.Become(registration(s.p.reg), s.p.leo, integer("synced", s.p.leo), &s.env) {
			out.WriteString("stale\n")
		}
	case "append":
		s.p.Appended(integer("leo", 0), &s.env)
	case "synced":
		if s.p.Synced(integer("offset", 0), &s.env) {
			out.WriteString("news\n")
		}
	case "want":
		s.p.Want(integer("offset", 0))
	case "fetch":
		f := Fetch{Replica: int32(integer("id", 0)), Offset: integer("offset", 0), SyncedOffset: integer("synced", integer("offset", 0)), LogStartOffset: integer("start", 0), BrokerEpoch: integer("epoch", -1)}
		_, join, err := s.p.Fetched(f, integer("leo", s.p.leo), &s.env)
		if err != nil {
			fmt.Fprintln(&out, err)
		}
		s.propose(&out, join)
	case "shrink":
		s.propose(&out, s.p.Shrink(&s.env))
	case "recheck":
		s.p.Recheck(&s.env)
	case "commit":
		s.p.Committed(registration(s.p.reg), &s.env)
	case "refuse":
		s.p.Refused(s.last)
	case "followed":
		s.p.Followed(integer("leo", 0), integer("hw", 0))
	case "truncated":
		s.p.Truncated(integer("leo", 0))
	case "closest":
		near := func(id int32) bool { return slices.Contains(ids("near"), id) }
		return fmt.Sprintln(s.p.PreferredReadReplica(integer("offset", 0), near))
	case "env":
		s.env.Now, s.env.MinISR, s.fenced = integer("now", s.env.Now), int(integer("minisr", int64(s.env.MinISR))), ids("fenced")
		s.env.Disks = DiskWait(integer("disks", int64(s.env.Disks)))
		return "ok"
	default:
		t.Fatalf("unknown step %s", d.Cmd)
	}
	s.print(&out)
	return out.String()
}

func (s *script) propose(out *strings.Builder, p *Proposal) {
	if p != nil {
		s.last = p
		fmt.Fprintf(out, "propose %v at epochs %d/%d\n", p.ISR, p.LeaderEpoch, p.PartitionEpoch)
	}
}

func (s *script) print(out *strings.Builder) {
	p := s.p
	fmt.Fprintf(out, "%s epochs %d/%d isr %v hw %d leo %d", p.role, p.reg.LeaderEpoch, p.reg.PartitionEpoch, p.reg.ISR, p.hw, p.leo)
	disks := s.env.Disks != NobodyWaits
	if disks {
		fmt.Fprintf(out, " durable %d synced %d", p.durable, p.synced)
	}
	if p.proposed != nil {
		fmt.Fprintf(out, " proposed %v", p.proposed.ISR)
	}
	for _, f := range p.followers {
		fmt.Fprintf(out, " | %d: leo %d caught up %d", f.ID, f.LogEndOffset, f.LastCaughtUp)
		if disks {
			fmt.Fprintf(out, " synced %d", f.SyncedOffset)
		}
		if to := p.SyncTo(f.ID, &s.env); disks && to > 0 {
			fmt.Fprintf(out, ", to sync up to %d", to)
		}
	}
	out.WriteString("\n")
}

func TestDiverge(t *testing.T) {
	for _, c := range []struct {
		name          string
		last          int32
		offset, start int64
		leader        EpochEnd
		want          Divergence
	}{
		{"prefix", 3, 100, 0, EpochEnd{3, 150}, Same},
		{"same end", 3, 100, 0, EpochEnd{3, 100}, Same},
		{"longer in the same epoch", 3, 1000, 0, EpochEnd{3, 500}, Diverged},
		{"epoch the leader does not have", 2, 50, 0, EpochEnd{1, 50}, Diverged},
		{"epoch newer than the leader's", 9, 50, 0, EpochEnd{-1, -1}, EpochNewer},
		{"deleted at the leader", 1, 10, 20, EpochEnd{1, 50}, BeforeStart},
		// An Apache broker that led before, with checkpoint "1 0" and no record, loops if it
		// is told to truncate.
		{"epoch without a record", 1, 0, 0, EpochEnd{1, 0}, Same},
	} {
		if got := Diverge(c.last, c.offset, c.start, c.leader); got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
	}
}

func TestTruncateTo(t *testing.T) {
	for _, c := range []struct {
		name        string
		leader, own EpochEnd
		leo, want   int64
	}{
		{"leader's epoch ended before", EpochEnd{1, 20}, EpochEnd{1, 25}, 30, 20},
		{"own epoch ended before", EpochEnd{1, 20}, EpochEnd{1, 10}, 30, 10},
		{"an older epoch of our own (KIP-279)", EpochEnd{2, 20}, EpochEnd{1, 12}, 30, 12},
		{"epoch not known here", EpochEnd{5, 40}, EpochEnd{-1, -1}, 30, 30},
		{"everything", EpochEnd{0, 0}, EpochEnd{-1, -1}, 30, 0},
	} {
		if got := TruncateTo(c.leader, c.own, c.leo); got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
	}
}

// A follower that the controller keeps refusing does not keep another out.
func TestExpandGoesRound(t *testing.T) {
	fenced := true
	env := Env{Now: 1000, LagMax: 100, MinISR: 1, Eligible: func(int32, int64) bool { return !fenced }}
	p := New(1, 0, 5)
	p.Become(Registration{Replicas: []int32{1, 2, 3}, ISR: []int32{1}, Leader: 1}, 5, 5, &env)
	for _, id := range []int32{2, 3} {
		if _, _, err := p.Fetched(Fetch{Replica: id, Offset: 5}, 5, &env); err != nil {
			t.Fatal(err)
		}
	}
	fenced = false
	for range 10 {
		join := p.Expand(&env)
		if join == nil {
			t.Fatal("nobody joins")
		}
		if join.ISR[1] == 3 {
			return
		}
		p.Refused(join) // broker 2 has lost the partition's log directory: INELIGIBLE_REPLICA
	}
	t.Fatal("broker 3 was never proposed")
}

// A replica that was taken away and given back while the leader was busy has an empty log now.
func TestExpandAfterReassignment(t *testing.T) {
	env := Env{Now: 1000, LagMax: 100, MinISR: 1, Eligible: func(int32, int64) bool { return true }}
	p := New(1, 0, 5)
	p.Become(Registration{Replicas: []int32{1, 2}, ISR: []int32{1, 2}, Leader: 1}, 5, 5, &env)
	if _, _, err := p.Fetched(Fetch{Replica: 2, Offset: 5}, 5, &env); err != nil {
		t.Fatal(err)
	}
	// Partition epoch 1 had replicas [1] in leader epoch 1. The leader's worker was late and went
	// straight to 2.
	p.Become(Registration{Replicas: []int32{1, 2}, ISR: []int32{1}, Leader: 1, LeaderEpoch: 1, PartitionEpoch: 2}, 5, 5, &env)
	if join := p.Expand(&env); join != nil {
		t.Errorf("%v is proposed before broker 2 has fetched", join.ISR)
	}
}

// TestFollowerTellsOfASyncAfterAnISRChange: the metadata may change between a sync and the event
// that reports it. The leader waits to hear of the sync all the same.
func TestFollowerTellsOfASyncAfterAnISRChange(t *testing.T) {
	env := &Env{Disks: AcksAllWaits}
	r := Registration{Replicas: []int32{1, 2}, ISR: []int32{2}, Leader: 2}
	p := New(1, 0, 0)
	p.Become(r, 0, 0, env)
	p.Followed(5, 0)
	p.Want(5)
	r.ISR, r.PartitionEpoch = []int32{2, 1}, 1
	p.Become(r, 5, 5, env)
	if !p.Synced(5, env) {
		t.Error("the leader does not hear that the follower's disk has all")
	}
}

// A follower whose log ends at the leader's log start joins only when it has taken that start over.
func TestJoinAtLogStart(t *testing.T) {
	env := Env{Now: 1000, LagMax: 100, MinISR: 1, Eligible: func(int32, int64) bool { return true }}
	p := New(1, 0, 5)
	p.Become(Registration{Replicas: []int32{1, 2}, ISR: []int32{1}, Leader: 1}, 5, 5, &env)
	if _, join, err := p.Fetched(Fetch{Replica: 2, Offset: 5, LeaderStart: 5}, 5, &env); join != nil || err != nil || p.Expand(&env) != nil {
		t.Fatalf("a follower with records that the leader cannot compare joins (%v, %v)", join, err)
	}
	if _, join, err := p.Fetched(Fetch{Replica: 2, Offset: 5, LogStartOffset: 5, LeaderStart: 5}, 5, &env); join == nil || err != nil {
		t.Errorf("the follower does not join without these records (%v)", err)
	}
}

// A follower was in sync until it stopped, and returns with a backlog within
// replica.lag.time.max.ms. Nobody waits for it until it keeps up again.
func TestRestartedFollowerHoldsNothingUp(t *testing.T) {
	for _, returnsAt := range []int64{0, 5} { // with an emptied log, and with the same
		env := Env{Now: 100_000, LagMax: 30_000, MinISR: 2, Eligible: func(int32, int64) bool { return true }}
		p := New(1, 5, 5)
		reg := Registration{Replicas: []int32{1, 2, 3}, ISR: []int32{1, 2, 3}, Leader: 1}
		fetch := func(id int32, epoch, offset int64) {
			env.Now += 100
			if _, _, err := p.Fetched(Fetch{Replica: id, BrokerEpoch: epoch, Offset: offset}, p.leo, &env); err != nil {
				t.Fatal(err)
			}
		}
		write := func(leo int64) {
			p.Appended(leo, &env)
			fetch(2, 1, leo)
		}
		p.Become(reg, 5, 5, &env)
		fetch(3, 1, 5)
		reg.ISR, reg.PartitionEpoch = []int32{1, 2}, 1
		env.Eligible = func(id int32, epoch int64) bool { return id != 3 || epoch == 2 }
		p.Become(reg, 5, 5, &env)
		write(50)

		fetch(3, 2, returnsAt)
		if write(60); p.hw != 60 || p.isTimed(p.follower(3), &env) {
			t.Errorf("after a return at offset %d, the high watermark is %d of 60; timed: %t", returnsAt, p.hw, p.isTimed(p.follower(3), &env))
		}
		fetch(3, 2, 50)
		if write(70); p.hw != 60 {
			t.Errorf("the high watermark has gone to %d, away from a follower that is about to join", p.hw)
		}
	}
}
