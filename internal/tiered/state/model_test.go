package state

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// The model runs one tiered partition: remote metadata, a store, and replicas that each have their
// own segments, their own replay of the remote metadata and their own late cluster metadata. The
// decisions are those of this package. All else is as simple as possible, and nothing happens
// except by a step.
//
//	model_steps_test.go    the steps
//	model_oracle_test.go   what is checked after each
//	model_driver_test.go   package tiered, split wherever it can pause or die
//	model_cluster_test.go  controller, remote metadata, store and replication
//	model_log_test.go      a replica's disk
//	model_script_test.go   the scripts in testdata
//
// A seed determines a run. A run that fails is shrunk, and printed as a script. Commit that to
// testdata with the fix.
//
// The model has no transactions, no restore, no damage to a disk, the store or the remote metadata,
// and one clock.

var (
	seedFlag  = flag.Uint64("seed", 1, "the model's first seed")
	seedsFlag = flag.Uint64("seeds", 2000, "how many seeds, from the first on")
)

const (
	modelPhases = 5  // of a run, each with its own weights of the verbs
	phaseSteps  = 25 // of a phase
)

// options say how a model begins. By default the topic is tiered, has the policy delete and no
// retention, and keeps no copied segment on the disks. Broker 1 leads.
type options struct {
	replicas int
	compact  bool // the policy is compact
	untiered bool // tiered storage is not enabled yet
	legacy   bool // broker 1 acts as Apache Kafka does, until the step upgrade
}

func TestModel(t *testing.T) {
	for i := range *seedsFlag {
		seed := *seedFlag + i
		if o, steps := drawRun(seed); play(o, steps).problem != "" {
			t.Fatalf("seed %d:\n\n%s\nAgain: go test ./internal/tiered/state -run TestModel -seed %d -seeds 1", seed, script(o, shrink(o, steps)), seed)
		}
	}
}

// TestPrintedScriptReplays: the script of a seed ends in the same state as the seed.
func TestPrintedScriptReplays(t *testing.T) {
	for seed := range uint64(20) {
		o, steps := drawRun(seed)
		input, _, _ := strings.Cut(script(o, steps), "\n----")
		var parsed []step
		for _, line := range strings.Split(input, "\n")[1:] {
			parsed = append(parsed, parseStep(line))
		}
		if got, want := play(o, parsed).String(), play(o, steps).String(); got != want {
			t.Errorf("the script of seed %d ends with\n%swant\n%s", seed, got, want)
		}
	}
}

// A theme narrows a run, so that it reaches the rare states of one subject.
type theme struct {
	options
	// These are lists to draw from, or empty for all. A verb's weight counts for each mention.
	verbs, settings, keys, pauses string
}

var themes = []theme{
	{}, {options: options{untiered: true}}, {options: options{legacy: true}},
	{options: options{compact: true}}, {options: options{compact: true, untiered: true}},
	{ // disks that were compacted before the topic was tiered
		options: options{compact: true, untiered: true}, keys: "ab cd ef Ag Ch Ei B D", settings: "local=0 local=2 local=4 local=8",
		verbs: "produce segment roll roll fetch elect replace compact-disk compact-disk offload offload compact set",
	},
	{ // copies that are completed late
		verbs: "segment pass timeout timeout land wait wait set", settings: "copy=true copy=false", pauses: "copied",
	},
	{ // rounds of compaction that are interrupted
		options: options{compact: true}, verbs: "produce roll pass offload compact timeout land repeat wait elect",
	},
	{ // moves that compete
		verbs:    "segment pass offload trim undelete resume timeout land repeat wait elect configure",
		settings: "retention=30m retention=-1 tiered=false tiered=true",
	},
}

// narrow draws the parts of a step again that the theme has its own lists for.
func (th theme) narrow(rng *rand.Rand, s step) step {
	redraw := func(from, was string) string { return cmp.Or(pick(rng, strings.Fields(from)), was) }
	switch s.verb.name {
	case "set", "configure":
		s.arg = redraw(th.settings, s.arg)
	case "produce", "segment":
		s.arg = redraw(th.keys, s.arg)
	}
	if s.until != "" {
		s.until = redraw(th.pauses, s.until)
	}
	return s
}

// drawMenu returns the theme's verbs, each as often as it is to be drawn.
func (th theme) drawMenu(rng *rand.Rand) []*verb {
	menu := append(make([]*verb, 0, 256), verbNamed("pass"))
	add := func(v *verb) {
		for range v.weight * rng.IntN(3) {
			menu = append(menu, v)
		}
	}
	for name := range strings.FieldsSeq(th.verbs) {
		add(verbNamed(name))
	}
	for i := 0; th.verbs == "" && i < len(verbs); i++ {
		add(&verbs[i])
	}
	return menu
}

func drawRun(seed uint64) (options, []step) {
	rng := rand.New(rand.NewPCG(seed, 0))
	th := pick(rng, themes)
	o, cleanElections := th.options, rng.IntN(2) == 0
	o.replicas = 2 + rng.IntN(3)
	steps := make([]step, 0, (modelPhases+1)*phaseSteps)
	for phase := range modelPhases {
		menu := th.drawMenu(rng)
		for range phaseSteps {
			s := th.narrow(rng, drawStep(rng, o, pick(rng, menu)))
			if s.verb.name == "elect" && cleanElections {
				steps = append(steps, step{verb: verbNamed("fetch"), broker: s.broker})
			}
			steps = append(steps, s)
		}
		if phase == 0 && o.untiered {
			steps = append(steps, th.narrow(rng, parseStep("set local=0")), parseStep("configure tiered=true"))
		}
	}
	if rng.IntN(6) == 0 {
		steps = append(steps, parseStep("drop"))
		names := strings.Fields("sweep sweep sweep pass compact resume timeout land repeat wait")
		for range phaseSteps / 2 {
			steps = append(steps, drawStep(rng, o, verbNamed(pick(rng, names))))
		}
	}
	return o, append(steps, parseStep("settle"))
}

func drawStep(rng *rand.Rand, o options, v *verb) step {
	s := step{verb: v, arg: pick(rng, v.args)}
	if v.subject == anyBroker || v.subject == mostlyLeader && rng.IntN(3) == 0 {
		s.broker = 1 + rng.IntN(o.replicas)
	}
	if rng.IntN(2) == 0 {
		s.until = pick(rng, v.pauses)
	}
	return s
}

func pick[T any](rng *rand.Rand, from []T) (picked T) {
	if len(from) == 0 {
		return picked
	}
	return from[rng.IntN(len(from))]
}

// play takes a new model through steps, up to the first violation.
func play(o options, steps []step) *model {
	m := newModel(o)
	for i := 0; i < len(steps) && m.problem == ""; i++ {
		m.take(steps[i])
	}
	return m
}

// shrink leaves out steps and pauses for as long as the rest fails.
func shrink(o options, steps []step) []step {
	try := func(at, n int, instead ...step) {
		if rest := slices.Concat(steps[:at], instead, steps[min(at+n, len(steps)):]); play(o, rest).problem != "" {
			steps = rest
		}
	}
	for was := 0; was != len(steps); {
		was = len(steps)
		for _, n := range []int{16, 4, 2, 1} {
			for at := len(steps) - 1; at >= 0; at-- {
				try(at, n)
			}
		}
		for at, s := range steps {
			s.until = ""
			try(at, 1, s)
		}
	}
	return steps
}

// script returns a run as TestScripts reads it, with its last state and its violation.
func script(o options, steps []step) string {
	m, lines := newModel(o), []string{o.String()}
	for _, s := range steps {
		s.broker = cmp.Or(s.broker, m.leader.id)
		m.take(s)
		lines = append(lines, s.String())
	}
	return fmt.Sprintf("%s\n----\n%s\n# %s\n", strings.Join(lines, "\n"), m, m.problem)
}
