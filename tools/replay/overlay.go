package main

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

//go:embed runtime.go.txt
var runtimeAddition string

// An edit replaces a text that occurs exactly count times in a file. No edit moves a line, so
// stack traces match the files on disk.
type edit struct {
	file     string
	count    int
	from, to string
}

func replace(file, from, to string) edit { return edit{file, 1, from, to} }

func insertAfter(file, anchor, text string) edit { return edit{file, 1, anchor, anchor + text} }

func replaceHasher(file string, count int) edit {
	return edit{"internal/runtime/maps/" + file, count, "typ.Hasher(", "replayHash(typ, "}
}

// replaceInlinedHash is for the lookups of one-word keys, which do not call the type's Hasher.
func replaceInlinedHash(file string) edit {
	const inlined = "if memHashAESImplemented && UseAeshash {"
	return edit{"internal/runtime/maps/" + file, 3, inlined,
		"if k := key; true { hash = replayHash(typ, abi.NoEscape(unsafe.Pointer(&k)), m.seed) } else " + inlined}
}

// libraryEdits apply to GOROOT/src of Go 1.27.
var libraryEdits = []edit{
	// One seeded generator serves math/rand, crypto/rand and maps. The keys of the hash functions
	// are constant. Threads start at any time, so they must not draw from the generator.
	insertAfter("runtime/synctest.go", "func synctestRun(f func()) {", " replaySeed()"),
	insertAfter("runtime/rand.go", "func rand() uint64 {", " if true { return replayRand() }"),
	replace("runtime/rand.go", "globalRand.state.Init(*seed)", "globalRand.state.Init([32]byte{})"),
	replace("runtime/rand.go", "mp.cheaprand = uint32(rand())", "mp.cheaprand = uint32(bootstrapRand())"),
	replace("runtime/rand.go", "mp.cheaprand64 = rand()", "mp.cheaprand64 = bootstrapRand()"),
	insertAfter("crypto/internal/sysrand/rand.go", "\npackage sysrand", `; import "math/rand/v2"`),
	insertAfter("crypto/internal/sysrand/rand.go", "func Read(b []byte) {",
		" if true { for i := range b { b[i] = byte(rand.Uint64()) }; return }"),

	// It also orders the cases of a select, timers that are due together, and the run queue.
	replace("runtime/select.go", "cheaprandn(", "randn("),
	replace("runtime/time.go", "t.rand = cheaprand()", "t.rand = rand32()"),
	replace("runtime/proc.go", "const randomizeScheduler = raceenabled", "const randomizeScheduler = true"),
	{"runtime/proc.go", 2, "cheaprandn(i + 1)", "randn(i + 1)"},

	// Real time decides nothing. There are no time slices, a goroutine keeps its processor during
	// a system call, and no mutex enters starvation mode.
	insertAfter("runtime/proc.go", "func retake(now int64) uint32 {", " if true { return 0 }"),
	replace("internal/sync/mutex.go", "starvationThresholdNs = 1e6", "starvationThresholdNs = 1e18"),

	// A select sorts its channels by address, and starts their timers in that order.
	replace("runtime/chan.go", "\tlock mutex\n", "\tlock mutex; serial uintptr\n"),
	insertAfter("runtime/chan.go", "c.dataqsiz = uint(size)", "; replayChannels++; c.serial = replayChannels"),
	replace("runtime/select.go", "return uintptr(unsafe.Pointer(c))", "return c.serial"),

	// The order of a map depends on the addresses in its keys. So does that of sync.Map.Range,
	// which these edits do not cover.
	replace("internal/runtime/maps/runtime.go", "\n\n//go:linkname rand\nfunc rand() uint64",
		"\n//go:linkname replayHash\n//go:linkname rand\nfunc rand() uint64; "+
			"func replayHash(*abi.MapType, unsafe.Pointer, uintptr) uintptr"),
	replaceHasher("map.go", 5),
	replaceHasher("runtime.go", 2),
	replaceInlinedHash("runtime_fast32.go"),
	replaceInlinedHash("runtime_fast64.go"),
	replaceHasher("table.go", 4),

	// maphash.Comparable hashes addresses too.
	insertAfter("internal/runtime/maps/runtime.go", "func replayHash(*abi.MapType, unsafe.Pointer, uintptr) uintptr",
		"; func ReplayHash(t *abi.MapType, p unsafe.Pointer, seed uintptr) uintptr { return replayHash(t, p, seed) }"),
	replace("hash/maphash/maphash.go", "return uint64(hasher(", "_ = hasher; return uint64(maps.ReplayHash(mTyp.MapType(), "),
}

// moduleEdits apply to this repository. They hide the real machine from the nodes: brokers report
// their CPU time to the balancer, and derive limits from the size of memory.
var moduleEdits = []edit{
	replace("internal/base/sysinfo/sysinfo.go", "processTime(), here.cores(runtime.NumCPU())", "0, float64(runtime.GOMAXPROCS(0))"),
	replace("internal/base/sysinfo/files.go", `newFiles("/")`, "newFiles(os.DevNull)"),
}

// An overlay has the texts that the compiler reads in place of files, by absolute path.
type overlay map[string]string

func newOverlay(goroot, module string) (overlay, error) {
	library := filepath.Join(goroot, "src")
	o := overlay{filepath.Join(library, "runtime", "replay.go"): runtimeAddition}
	if err := o.apply(library, libraryEdits); err != nil {
		return nil, fmt.Errorf("the overlay is written for Go 1.27, and does not fit this toolchain: %w", err)
	}
	return o, o.apply(module, moduleEdits)
}

// apply adds the edited texts of files under root.
func (o overlay) apply(root string, edits []edit) error {
	for _, e := range edits {
		path := filepath.Join(root, e.file)
		if _, loaded := o[path]; !loaded {
			text, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			o[path] = string(text)
		}
		if n := strings.Count(o[path], e.from); n != e.count {
			return fmt.Errorf("%s has %q %d times, want %d; update tools/replay/overlay.go", path, e.from, n, e.count)
		}
		o[path] = strings.ReplaceAll(o[path], e.from, e.to)
	}
	return nil
}

// write saves the overlay in dir, and returns the file for the go command's flag -overlay.
func (o overlay) write(dir string) (string, error) {
	copies := map[string]string{}
	for path, text := range o {
		name := filepath.Join(dir, strconv.Itoa(len(copies))+"_"+filepath.Base(path))
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			return "", err
		}
		copies[path] = name
	}
	index, err := json.Marshal(map[string]any{"Replace": copies})
	if err != nil {
		return "", err
	}
	file := filepath.Join(dir, "overlay.json")
	return file, os.WriteFile(file, index, 0o600)
}
