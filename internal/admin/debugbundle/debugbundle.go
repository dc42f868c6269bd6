// Package debugbundle collects what a maintainer needs to help with a cluster, for `ottla debug
// bundle`: what the cluster says to a client, what the console of each node says, and what the
// files of a node are called. It works with whatever answers, and says what did not.
//
// No records are read, and nothing secret leaves a node; see scrub.go. Read [Collect].
package debugbundle

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"ottla/internal/base/humanize"
	"ottla/internal/base/targz"
)

const (
	// patience is for how long parts are collected.
	patience = time.Minute
	// partPatience is how long one part may take. A profile of the CPU alone takes 5 s.
	partPatience = 20 * time.Second
	// atOnce is how many parts are collected at a time.
	atOnce = 8
	// maxPartBytes is how much a part may have. It is cut behind that.
	maxPartBytes = 8 << 20
	// maxBytes is how much there may be before it is compressed. Parts that are already under way
	// are still taken.
	maxBytes = 128 << 20
)

// Options say where to look. Each may be empty.
type Options struct {
	Version  string      // what `ottla --version` prints
	Client   *kgo.Client // knows the cluster; it stays the caller's
	NoClient error       // why there is none
	Consoles []string    // host:port of nodes that the cluster does not name, such as controllers
	Paths    []string    // files server.properties and log directories on this machine
	// Door asks consoles, and logs in if need be; nil for those that want no login.
	Door http.RoundTripper
}

// A Bundle is what was collected.
type Bundle struct {
	Parts   []Part
	LeftOut []Absent

	web http.Client // asks consoles

	mu    sync.Mutex // guards all other fields while parts are collected
	bytes int
	files []targz.File
}

// A Part is a file of the bundle.
type Part struct {
	Name  string `json:"name"`
	Bytes int    `json:"bytes" doc:"before it is compressed"`
}

// An Absent is something that the bundle lacks.
type Absent struct {
	Name string `json:"name"`
	Why  string `json:"why"`
}

// A source is a part that is yet to be read. If read returns an error as well as text, the text is
// kept and lacks something.
type source struct {
	name string
	read func(context.Context) ([]byte, error)
}

// Collect collects a bundle. It takes a minute at most, or until ctx ends.
func Collect(ctx context.Context, o Options) *Bundle {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	b := &Bundle{Parts: []Part{}, LeftOut: []Absent{}, web: http.Client{Transport: cmp.Or[http.RoundTripper](o.Door, new(http.Transport))}}
	defer b.web.CloseIdleConnections()
	b.leaveOut("the nodes' logs", errors.New("nodes write them to stderr; /debug/log has the last warnings. Under systemd, add the output of journalctl -u ottla"))
	b.leaveOut("records", errors.New("user data is never collected"))
	sources := []source{{"version.txt", func(context.Context) ([]byte, error) { return []byte(o.Version + "\n"), nil }}}
	if o.Client != nil {
		sources = append(sources, clusterSources(o.Client)...)
	} else if o.NoClient != nil {
		b.leaveOut("the cluster", o.NoClient)
	}
	sources = append(sources, b.nodeSources(ctx, o)...)
	for i, path := range o.Paths {
		sources = append(sources, fileSources(fmt.Sprintf("files-%d", i+1), path)...)
	}
	var reading errgroup.Group
	reading.SetLimit(atOnce)
	for _, s := range sources {
		reading.Go(func() error {
			b.read(ctx, s)
			return nil
		})
	}
	_ = reading.Wait() // each part has its own error
	slices.SortFunc(b.Parts, func(x, y Part) int { return strings.Compare(x.Name, y.Name) })
	return b
}

// read adds a source to the bundle, or says why it is not there.
func (b *Bundle) read(ctx context.Context, s source) {
	b.mu.Lock()
	full := b.bytes >= maxBytes
	b.mu.Unlock()
	if full {
		b.leaveOut(s.name, fmt.Errorf("the bundle has reached its limit of %s", humanize.ExactBytes(maxBytes)))
		return
	}
	ctx, cancel := context.WithTimeout(ctx, partPatience)
	defer cancel()
	type answer struct {
		text []byte
		err  error
	}
	answered := make(chan answer, 1)
	// Nothing ends the wait for a disk or a name server that hangs. Such a goroutine is left
	// behind, and the process ends soon.
	go func() {
		text, err := s.read(ctx)
		answered <- answer{text, err}
	}()
	select {
	case a := <-answered:
		if a.err != nil {
			b.leaveOut(s.name, a.err)
		}
		if a.text != nil {
			b.add(s.name, a.text)
		}
	case <-ctx.Done():
		b.leaveOut(s.name, fmt.Errorf("timed out: %w", ctx.Err()))
	}
}

func (b *Bundle) add(name string, data []byte) {
	if !isProfile(name) {
		if len(data) > maxPartBytes {
			b.leaveOut(name, fmt.Errorf("truncated to its first %s", humanize.ExactBytes(maxPartBytes)))
			data = data[:bytes.LastIndexByte(data[:maxPartBytes], '\n')+1]
		}
		data = scrub(data)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.bytes += len(data)
	b.Parts = append(b.Parts, Part{name, len(data)})
	b.files = append(b.files, targz.File{Name: name, Data: data})
}

func (b *Bundle) leaveOut(name string, why error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.LeftOut = append(b.LeftOut, Absent{name, string(scrub([]byte(why.Error())))})
}

// Write writes the bundle as a .tar.gz, whose files are in a folder of that name.
func (b *Bundle) Write(w io.Writer, folder string) error {
	files := []targz.File{{Name: folder + "/README.txt", Data: b.readme()}}
	for _, f := range b.files {
		f.Name = folder + "/" + f.Name
		files = append(files, f)
	}
	return targz.Write(w, files)
}

func (b *Bundle) readme() []byte {
	var text bytes.Buffer
	text.WriteString("Support bundle, created by `ottla debug bundle`. It contains no records and no passwords, but it does\n" +
		"contain the names of topics, groups, clients and hosts. Review it before you share it.\n\nIncluded:\n\n")
	for _, p := range b.Parts {
		fmt.Fprintf(&text, "  %s (%d bytes)\n", p.Name, p.Bytes)
	}
	text.WriteString("\nNot included:\n\n")
	for _, a := range b.LeftOut {
		fmt.Fprintf(&text, "  %s: %s\n", a.Name, a.Why)
	}
	return text.Bytes()
}
