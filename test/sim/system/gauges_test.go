//go:build slow

package system

import (
	"cmp"
	"maps"
	"math"
	"path"
	"runtime"
	"slices"
	"strings"
	"testing"

	"ottla/internal/quorum"
	"ottla/internal/storage"
)

// A cluster with a steady load has to level off: whatever clients leave behind must expire.

// A gauge is an amount of something that the nodes hold together.
type gauge struct {
	name string
	unit unit
}

// A unit has the growth that counts as noise, whatever the level.
type unit struct {
	name  string
	noise float64
}

var (
	items     = unit{"", 8}
	diskBytes = unit{"B", 32 << 10}
	heapBytes = unit{"B", 64 << 10}
)

const (
	// tolerance is by how much a gauge's mean in the last quarter of a run may exceed that in the
	// second quarter. A gauge that grows steadily from 0 has the factor 2.3.
	tolerance = 1.25
	// heapSampleBytes is the runtime.MemProfileRate of a run that measures.
	heapSampleBytes = 1 << 10
	// tinyBlockBytes is the size of the blocks in which Go combines small objects. A profile counts
	// a block for its first object, although the test's history may be what keeps it. If a node
	// kept ever more of them, the larger object that refers to them would grow too.
	tinyBlockBytes = 16
	// metricsOwner owns the series of metrics. Those of an API begin with its first request.
	metricsOwner = "metrics"
	// gaugePrefix begins the lines of the trace that have the result.
	gaugePrefix = "GAUGE "
)

// A sample has the values of all gauges at one time. One that is missing is 0.
type sample map[gauge]float64

// measure takes a sample. The plan must have its process to itself.
func measure(r *run, _ step) {
	s := sample{{"goroutines", items}: float64(runtime.NumGoroutine())}
	for _, m := range r.machines {
		s.addMachine(m)
	}
	r.store.mu.Lock()
	objects := filesBelow(r.store.disk, "/")
	r.store.mu.Unlock()
	for _, f := range objects {
		s[gauge{"object store", diskBytes}] += float64(f.size)
		s[gauge{"objects", items}]++
	}
	s.addHeap()
	r.samples = append(r.samples, s)
}

func (s sample) addMachine(m *machine) {
	for _, f := range filesBelow(m.snapshot(), "/") {
		s[gauge{"disk: " + kindOfFile(f.path), diskBytes}] += float64(f.size)
		s[gauge{"files", items}]++
	}
	m.update(func() { s[gauge{"open files", items}] += float64(len(m.disk.OpenFiles())) })
	for _, n := range m.cluster.net.OpenConns(m.host) {
		s[gauge{"connections", items}] += float64(n)
	}
	if p := m.currentProcess(); p != nil {
		families, err := p.metrics.Gather()
		must(err)
		for _, family := range families {
			s[gauge{"series of metrics", items}] += float64(len(family.GetMetric()))
		}
	}
}

// kindOfFile returns what a file in a log directory belongs to.
func kindOfFile(name string) string {
	top := strings.Split(name, "/")[2] // below the log directory
	topic, _, _ := strings.Cut(top, "-")
	switch {
	case storage.IsQuarantined(path.Base(name)):
		return "quarantine"
	case strings.Contains(top, "journal"):
		return "journal"
	case strings.Contains(name, "/ottla-raft/"):
		return "raft's log"
	case topic == quorum.Topic:
		return "metadata log"
	case top == storage.RemoteCacheDir:
		return "cache of remote indexes"
	case top == path.Base(name):
		return "checkpoints"
	}
	return topic
}

func TestKindOfFile(t *testing.T) {
	for name, want := range map[string]string{
		"/a/plain-0/00000000000000000100.log":                                        "plain",
		"/a/plain-0/00000000000000000100.log.0.946684800650.quarantine":              "quarantine",
		"/a/__cluster_metadata-0/00000000000000000100.log.0.946684800650.quarantine": "quarantine",
		"/a/__cluster_metadata-0/00000000000000000100.log":                           "metadata log",
		"/a/__cluster_metadata-0/ottla-raft/00000000000000000100.log":                "raft's log",
		"/a/ottla-journal":                    "journal",
		"/a/recovery-point-offset-checkpoint": "checkpoints",
	} {
		if got := kindOfFile(name); got != want {
			t.Errorf("%s counts as %q, want %q", name, got, want)
		}
	}
}

// addHeap adds the live heap of the nodes, by the package that allocated it.
func (s sample) addHeap() {
	for range 2 { // a profile is one collection behind, and a sync.Pool takes two to empty
		runtime.GC()
	}
	n, _ := runtime.MemProfile(nil, false)
	profile := make([]runtime.MemProfileRecord, 2*n)
	n, _ = runtime.MemProfile(profile, false)
	for _, site := range profile[:n] {
		size := float64(site.InUseBytes()) / float64(site.InUseObjects())
		if owner := ownerOf(site.Stack()); owner != "" && size > tinyBlockBytes {
			// An object is sampled with a probability that depends on its size.
			bytes := float64(site.InUseBytes()) / -math.Expm1(-size/heapSampleBytes)
			if s[gauge{"heap", heapBytes}] += bytes; owner != metricsOwner {
				s[gauge{"heap without metrics", heapBytes}] += bytes
			}
			s[gauge{"heap: " + owner, heapBytes}] += bytes
		}
	}
}

// ownerOf returns the innermost of ottla's packages in a stack, or metricsOwner. It returns "" for
// the memory of the test, and of its disks and network.
func ownerOf(stack []uintptr) string {
	for frames, more := runtime.CallersFrames(stack), true; more; {
		var frame runtime.Frame
		frame, more = frames.Next()
		pkg, _, _ := strings.Cut(frame.Function, ".")
		if pkg == "ottla/test/sim/system" || pkg == "ottla/internal/base/vfs" || pkg == "ottla/internal/transport/memnet" {
			return ""
		}
		if strings.HasPrefix(frame.Function, "github.com/prometheus/") {
			return metricsOwner
		}
		if owner, ok := strings.CutPrefix(pkg, "ottla/internal/"); ok {
			return owner
		}
	}
	return ""
}

// expectLevel prints the mean of each gauge in each quarter of the samples, and fails the run if a
// gauge still grows. The first quarter is for retentions to fill.
func expectLevel(r *run, _ step) {
	var growing []string
	for _, t := range trends(r.samples) {
		if t.grows() {
			growing = append(growing, t.name)
		}
		if slices.Max(t.means[:]) > t.unit.noise {
			r.logf("%s%-34s %10.0f %-1s%s", gaugePrefix, t.name, t.means, t.unit.name, when(t.grows(), " grows"))
		}
	}
	if len(growing) > 0 {
		r.fail("growth", "these do not level off: %s", strings.Join(growing, "; "))
	}
}

// A trend has the means of a gauge in the quarters of a run.
type trend struct {
	gauge
	means [4]float64
}

func (t trend) grows() bool { return t.means[3] > tolerance*t.means[1]+t.unit.noise }

// trends returns those of all gauges in at least four samples, sorted by name.
func trends(samples []sample) []trend {
	byGauge := map[gauge]trend{}
	for quarter := range 4 {
		part := samples[len(samples)*quarter/4 : len(samples)*(quarter+1)/4]
		for _, s := range part {
			for g, value := range s {
				t := trend{g, byGauge[g].means}
				t.means[quarter] += value / float64(len(part))
				byGauge[g] = t
			}
		}
	}
	return slices.SortedFunc(maps.Values(byGauge), func(a, b trend) int { return cmp.Compare(a.name, b.name) })
}

// TestTrends: steady growth is found, also above a level; a sawtooth and a late plateau are not.
func TestTrends(t *testing.T) {
	shapes := map[string]func(i int) int{
		"grows from 0":        func(i int) int { return i },
		"grows above a level": func(i int) int { return 1000 + 10*i },
		"grows late":          func(i int) int { return max(0, i-60) * 10 },
		"sawtooth":            func(i int) int { return i % 7 * 100 },
		"fills":               func(i int) int { return min(i, 25) * 100 },
		"noise":               func(i int) int { return i / 20 },
	}
	samples := make([]sample, 100)
	for i := range samples {
		samples[i] = sample{}
		for name, shape := range shapes {
			samples[i][gauge{name, items}] = float64(shape(i))
		}
	}
	all := trends(samples)
	if len(all) != len(shapes) {
		t.Fatalf("got %d trends of %d gauges", len(all), len(shapes))
	}
	for _, trend := range all {
		if want := strings.HasPrefix(trend.name, "grows"); trend.grows() != want {
			t.Errorf("%s: grows is %v for the means %v", trend.name, !want, trend.means)
		}
	}
}
