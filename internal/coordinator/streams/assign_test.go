package streams

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"testing"

	"pgregory.net/rapid"

	_ "ottla/test/rapidseed"
)

// TestAssign checks the promises of Assign while members come and go.
func TestAssign(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g := group{parts: map[string]Subtopology{}}
		g.Standbys, g.Warmups = rapid.IntRange(0, 2).Draw(t, "standbys"), rapid.IntRange(0, 2).Draw(t, "warm-ups")
		for i := range rapid.IntRange(1, 3).Draw(t, "subtopologies") {
			g.parts[fmt.Sprint(i)] = Subtopology{rapid.Int32Range(1, 12).Draw(t, "tasks"), rapid.Bool().Draw(t, "stateful")}
		}
		for range 5 {
			g.members = slices.DeleteFunc(g.members, func(Member) bool { return rapid.IntRange(0, 3).Draw(t, "leaves") == 3 })
			for _, p := range rapid.SliceOfN(rapid.IntRange(0, 5), 1, 3).Draw(t, "processes") {
				g.members = append(g.members, Member{Process: fmt.Sprint(p), Tags: []string{fmt.Sprint("zone", p%3)}})
			}
			for round := 0; g.step(t) > 0; round++ {
				if round > 36 {
					t.Fatal("there are more rounds of warm-ups than tasks")
				}
			}
			g.checkSettled(t)
			before := g.owners()
			if g.step(t) > 0 || !maps.Equal(g.owners(), before) {
				t.Fatalf("tasks move without a cause: %v, then %v", before, g.owners())
			}
		}
	})
}

type group struct {
	Options
	parts   map[string]Subtopology
	members []Member
}

func (g *group) owners() map[Task]int {
	owners := map[Task]int{}
	for i, m := range g.members {
		for task, role := range m.Previous {
			if role == Active {
				owners[task] = i
			}
		}
	}
	return owners
}

// holders returns the process of each member that has a task.
func (g *group) holders() map[Task][]string {
	holders := map[Task][]string{}
	for _, m := range g.members {
		for task := range m.Previous {
			holders[task] = append(holders[task], m.Process)
		}
	}
	return holders
}

// assign assigns once, and lets all members catch up. It counts the tasks by role.
func (g *group) assign() map[Role]int {
	count := map[Role]int{}
	for i, tasks := range Assign(g.parts, g.members, g.Options) {
		offsets := map[Task]int64{}
		for task, role := range tasks {
			offsets[task] = 100
			count[role]++
		}
		g.members[i].Previous, g.members[i].Progress = tasks, Progress{Offsets: offsets, EndOffsets: offsets}
	}
	return count
}

// step assigns once, checks what always holds, and returns the number of warm-up tasks.
func (g *group) step(t *rapid.T) int {
	had, tasks := g.holders(), 0
	count := g.assign()
	for _, s := range g.parts {
		tasks += int(s.Tasks)
	}
	if count[Active] != tasks || len(g.owners()) != tasks || count[Warmup] > g.Warmups {
		t.Fatalf("%d tasks, and by role %v", tasks, count)
	}
	has := g.holders()
	for task, i := range g.owners() {
		if distinct(has[task]) < len(has[task]) {
			t.Fatalf("%v is in processes %v", task, has[task])
		}
		if g.Warmups > 0 && g.parts[task.Subtopology].Stateful && had[task] != nil && !slices.Contains(had[task], g.members[i].Process) {
			t.Fatalf("%v runs in process %s, and its state is in %v", task, g.members[i].Process, had[task])
		}
	}
	return count[Warmup]
}

func distinct(values []string) int { return len(slices.Compact(slices.Sorted(slices.Values(values)))) }

func (g *group) checkSettled(t *rapid.T) {
	zoneOf := map[string]string{}
	for _, m := range g.members {
		zoneOf[m.Process] = m.Tags[0]
	}
	all, stateful, holders := make([]int, len(g.members)), make([]int, len(g.members)), g.holders()
	for task, i := range g.owners() {
		all[i]++
		copies := 1
		if g.parts[task.Subtopology].Stateful {
			stateful[i]++
			copies = min(1+g.Standbys, len(zoneOf))
		}
		var zones []string
		for _, p := range holders[task] {
			zones = append(zones, zoneOf[p])
		}
		if len(zones) != copies || distinct(zones) != min(copies, distinct(slices.Collect(maps.Values(zoneOf)))) {
			t.Fatalf("%v is in %v, and should be in %d of %v", task, zones, copies, zoneOf)
		}
	}
	if slices.Max(all)-slices.Min(all) > 1 || slices.Max(stateful)-slices.Min(stateful) > 1 {
		t.Fatalf("active tasks %v, stateful ones %v", all, stateful)
	}
}

// TestNewMember: a new member takes its share, which are the tasks on its disk. Nothing else moves.
func TestNewMember(t *testing.T) {
	g := group{parts: map[string]Subtopology{"0": {6, true}}, members: []Member{{Process: "a"}, {Process: "b"}}}
	g.assign()
	want := g.owners()
	want[Task{"0", 0}], want[Task{"0", 3}] = 2, 2
	g.members = append(g.members, Member{Process: "c", Progress: Progress{Offsets: map[Task]int64{{"0", 0}: 5, {"0", 3}: 5}}})
	if g.assign(); !maps.Equal(g.owners(), want) {
		t.Errorf("%v, want %v", g.owners(), want)
	}
}

// TestNewProcess: a new process gets work although no thread had more than one task.
func TestNewProcess(t *testing.T) {
	g := group{parts: map[string]Subtopology{"0": {2, true}}, members: []Member{{Process: "a"}, {Process: "a"}}}
	g.assign()
	g.members = append(g.members, Member{Process: "b"}, Member{Process: "b"})
	if g.assign(); slices.Equal(g.holders()[Task{"0", 0}], g.holders()[Task{"0", 1}]) {
		t.Errorf("one process has both tasks: %v", g.holders())
	}
}

func TestCaughtUp(t *testing.T) {
	for offsets, want := range map[[2]int64]bool{{90, 100}: true, {89, 100}: false, {0, 0}: true, {-1, 0}: false, {math.MaxInt64, math.MaxInt64}: false} {
		p := Progress{Offsets: map[Task]int64{{}: offsets[0]}, EndOffsets: map[Task]int64{{}: offsets[1]}}
		if p.CaughtUp(Task{}, 10) != want || p.CaughtUp(Task{Partition: 1}, 10) {
			t.Errorf("at and end %v: want %t", offsets, want)
		}
	}
}

// BenchmarkAssign assigns 5,000 tasks and a standby of each to 500 new members in three zones.
func BenchmarkAssign(b *testing.B) {
	members := make([]Member, 500)
	for i := range members {
		members[i] = Member{Process: fmt.Sprint(i / 4), Tags: []string{fmt.Sprint(i / 4 % 3)}}
	}
	for b.Loop() {
		Assign(map[string]Subtopology{"0": {5000, true}}, members, Options{Standbys: 1, Warmups: 2})
	}
}
