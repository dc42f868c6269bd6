//go:build slow

package system

import (
	"errors"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// A plan is everything that a run does. Its text form is the script that -plan reads:
//
//	cluster brokers=3 controllers=1 min.insync.replicas=2
//	topic name=a replicas=1,2,3 retention.ms=8000
//	0s write topic=a for=20s every=100ms
//	4.5s pause node=leader:a for=12s
//	9s configure topic=a retention.ms=-1
//
// Each step starts at its time, whether or not earlier steps have ended, and undoes its own fault.
// A plan therefore stays valid when any step is removed.
//
// Further cluster lines, each with a name, are for mirrors. Any step may have two more arguments:
//
//	at      the cluster that it concerns, if not the first
//	since   a verb. The step keeps its distance from the end of the last earlier step with that
//	        verb, instead of from its start
type plan struct {
	cluster args
	others  []args // further clusters
	topics  []args // created in the first cluster, before the first step
	steps   []step // ordered by time
}

// A step is one operation of the menu.
type step struct {
	at   time.Duration // from the start of the first step
	verb string
	args
}

// args are the key=value words of a line. A key with a dot is a Kafka configuration key. A missing
// argument reads as the zero value.
type args []string

// The arguments of the lines that are not steps.
const (
	clusterUsage = "name brokers controllers combined disks rtt link fsync stray dns defaults unset forming logins members registry metrics sources"
	topicUsage   = "name replicas partitions keys segment padded shrinks epoch"
)

func (s step) String() string { return fmt.Sprintf("%v %s %v", s.at, s.verb, s.args) }
func (a args) String() string { return strings.Join(a, " ") }

func (p plan) String() string {
	var b strings.Builder
	fmt.Fprintln(&b, "cluster", p.cluster)
	for _, other := range p.others {
		fmt.Fprintln(&b, "cluster", other)
	}
	for _, topic := range p.topics {
		fmt.Fprintln(&b, "topic", topic)
	}
	for _, s := range p.steps {
		fmt.Fprintln(&b, s)
	}
	return b.String()
}

// parsePlan reads a script. A # starts a comment. An error names the line.
func parsePlan(script string) (p plan, err error) {
	for i, line := range strings.Split(script, "\n") {
		line, _, _ = strings.Cut(line, "#")
		if words := strings.Fields(line); len(words) > 0 {
			if err := p.add(words); err != nil {
				return plan{}, fmt.Errorf("line %d: %w", i+1, err)
			}
		}
	}
	if p.cluster.int("brokers") < 1 || p.cluster.int("controllers") < 1 {
		return plan{}, errors.New("the plan needs a line such as: cluster brokers=3 controllers=1")
	}
	p.sort()
	return p, nil
}

func (p *plan) add(words []string) error {
	switch words[0] {
	case "cluster":
		spec := args(words[1:])
		if spec.text("name") == "" {
			p.cluster = spec
		} else {
			p.others = append(p.others, spec)
		}
		return spec.check(clusterUsage)
	case "topic":
		p.topics = append(p.topics, words[1:])
		return args(words[1:]).check(topicUsage)
	}
	at, err := time.ParseDuration(words[0])
	if err != nil || len(words) < 2 {
		return errors.New(`want "cluster", "topic", or a time and an operation, as in: 1.5s kill node=2`)
	}
	op, ok := operationOf(words[1])
	if !ok {
		return fmt.Errorf("the menu has no operation %q", words[1])
	}
	p.steps = append(p.steps, step{at, words[1], words[2:]})
	return args(words[2:]).check(op.usage + " at since")
}

// hasAny reports whether a step has one of some verbs.
func (p plan) hasAny(verbs ...string) bool {
	return slices.ContainsFunc(p.steps, func(s step) bool { return slices.Contains(verbs, s.verb) })
}

func (p *plan) sort() {
	slices.SortStableFunc(p.steps, func(a, b step) int { return int(a.at - b.at) })
}

// check returns an error for an argument that is neither in usage nor a configuration key.
func (a args) check(usage string) error {
	for _, word := range a {
		key, _, ok := strings.Cut(word, "=")
		if !ok || !strings.Contains(key, ".") && !slices.Contains(strings.Fields(usage), key) {
			return fmt.Errorf("unknown argument %q; want key=value with one of: %s", word, usage)
		}
	}
	return nil
}

func (a args) text(key string) string {
	for _, word := range a {
		if value, ok := strings.CutPrefix(word, key+"="); ok {
			return value
		}
	}
	return ""
}

// names reports whether an argument names a topic or a cluster, alone or as in leader:a.
func (a args) names(name string) bool {
	return slices.ContainsFunc(a, func(word string) bool {
		return strings.HasSuffix(word, "="+name) || strings.HasSuffix(word, ":"+name)
	})
}

func (a args) bool(key string) bool              { return parsed(a, key, strconv.ParseBool) }
func (a args) int(key string) int                { return parsed(a, key, strconv.Atoi) }
func (a args) duration(key string) time.Duration { return parsed(a, key, time.ParseDuration) }

// ids returns a list of node ids, such as 1,2,3.
func (a args) ids(key string) []int32 {
	return parsed(a, key, func(text string) (ids []int32, err error) {
		for word := range strings.SplitSeq(text, ",") {
			id, err := strconv.Atoi(word)
			if err != nil {
				return nil, err
			}
			ids = append(ids, int32(id))
		}
		return ids, nil
	})
}

// parsed returns the value of an argument. It panics if a script has a malformed one.
func parsed[T any](a args, key string, parse func(string) (T, error)) (value T) {
	if a.text(key) == "" {
		return value
	}
	value, err := parse(a.text(key))
	if err != nil {
		panic(fmt.Sprintf("argument %s of %q: %v", key, a, err))
	}
	return value
}

// settings returns the arguments that are Kafka configuration keys.
func (a args) settings() map[string]string {
	settings := map[string]string{}
	for _, word := range a {
		if key, value, _ := strings.Cut(word, "="); strings.Contains(key, ".") {
			settings[key] = value
		}
	}
	return settings
}

// rand returns a source that depends on the arguments alone, so that a step makes the same choices
// when the shrinker removes other steps.
func (a args) rand() *rand.Rand {
	h := fnv.New64a()
	h.Write([]byte(a.String()))
	return rand.New(rand.NewPCG(h.Sum64(), 0))
}

// TestPlanText: a drawn plan reads back from its script unchanged, and some seed draws each
// operation of the menu that is not only for scripts.
func TestPlanText(t *testing.T) {
	drawn := map[string]bool{}
	for seed := range uint64(1500) {
		p := drawPlan(seed)
		again, err := parsePlan(p.String())
		if err != nil || again.String() != p.String() || drawPlan(seed).String() != p.String() {
			t.Fatalf("seed %d: %v\n%v\nreads back as\n%v", seed, err, p, again)
		}
		for _, s := range p.steps {
			drawn[s.verb] = true
		}
	}
	for _, op := range menu {
		if op.draw != nil && !drawn[op.verb] {
			t.Errorf("no seed draws %s", op.verb)
		}
	}
	for script, want := range map[string]string{
		"1s kill node=1":  "needs a line",
		"\n1s kil node=1": `line 2: the menu has no operation "kil"`,
		"1s kill nod=1":   `unknown argument "nod=1"`,
		"kill node=1":     "a time and an operation",
	} {
		if _, err := parsePlan(script); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want an error with %q", script, err, want)
		}
	}
}

// TestPlanShares: drawn plans have what users run, and the faults that users meet.
func TestPlanShares(t *testing.T) {
	const plans = 1000
	counts := map[string]int{}
	for seed := range uint64(plans) {
		p := drawPlan(seed)
		has := func(match func(step) bool) bool { return slices.ContainsFunc(p.steps, match) }
		usual := strings.HasPrefix(p.cluster.String(), "brokers=3 controllers=3 min.insync.replicas=2 combined=true") && p.cluster.bool("defaults")
		for name, holds := range map[string]bool{
			"the usual layout":       usual,
			"default replication":    p.cluster.bool("unset"),
			"a power failure in it":  usual && has(func(s step) bool { return s.verb == "power" && s.text("node") == "all" }),
			"a long absence":         has(func(s step) bool { return s.text("node") != "" && s.duration("for") > longAbsence }),
			"new addresses":          p.cluster.duration("dns") > 0 && p.hasAny(replacing...),
			"large records":          has(func(s step) bool { return s.int("bytes") > 0 }),
			"ACLs of groups":         p.hasAny("members"),
			"five batches in flight": has(func(s step) bool { return s.int("inflight") == 5 }),
		} {
			if holds {
				counts[name]++
			}
		}
	}
	t.Logf("of %d plans: %v", plans, counts)
	for name, percent := range map[string]int{"the usual layout": 47, "default replication": 55, "a power failure in it": 10, "a long absence": 4, "new addresses": 8, "large records": 5, "ACLs of groups": 5, "five batches in flight": 20} {
		if counts[name] < plans*percent/100 {
			t.Errorf("%d of %d plans have %s, want at least %d %%", counts[name], plans, name, percent)
		}
	}
}
