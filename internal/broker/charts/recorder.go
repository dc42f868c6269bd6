// Package charts records a broker's history: it samples the counters that the broker has anyway,
// saves them, and learns from other brokers when topics were last used. Package history has the
// figures and their files.
//
// Sampling, saving and asking peers each have a goroutine, so a stalled disk or peer stops only its
// own. No request waits for either.
package charts

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/base/vfs"
	"ottla/internal/host/network"
	"ottla/internal/host/view"
	"ottla/internal/observe/history"
	"ottla/internal/observe/latency"
	"ottla/internal/observe/usage"
	"ottla/internal/replica"
)

const (
	// interval is the time between two samples. It divides the step of an hour.
	interval = 10 * time.Second
	// lossShownFor is how long after the start health reports a corrupt file. The first save
	// replaces the file, so there is nothing to repair.
	lossShownFor = 10 * time.Minute
)

// Options say which broker is recorded.
type Options struct {
	View     *view.View
	Replicas *replica.Set
	Usage    *usage.Recorder
	Peers    *network.Peers
	// ProduceLatency returns that of all Produce requests so far.
	ProduceLatency func() latency.Histogram
	// Levels returns the state of the partitions and the disks. It does not wait.
	Levels func() Levels
	// FS and Dir are where the files are.
	FS     vfs.FS
	Dir    string
	Logger *slog.Logger
}

// Levels are what the node's health knows.
type Levels struct {
	Offline, UnderReplicated int // partitions of the cluster; -1 if the metadata may be out of date
	Disks                    []history.Sample
}

// A Recorder keeps the history of a broker. Many goroutines use it.
type Recorder struct {
	Store history.Store
	Uses  history.TopicUses

	o        Options
	counters counters
	started  time.Time
	loadErr  error
	saveErr  atomic.Pointer[error]
	fileTurn chan struct{} // of one slot, held while files is used
	files    history.Files
	sampled  atomic.Bool // until then there is nothing new to save
}

// Open returns a recorder with what its files have. Corrupt parts are left out, and reported.
func Open(o Options) *Recorder {
	r := &Recorder{o: o, started: time.Now(), fileTurn: make(chan struct{}, 1)}
	r.files = history.Files{FS: o.FS, Dir: o.Dir, Store: &r.Store, Uses: &r.Uses}
	if r.loadErr = r.files.Load(); r.loadErr != nil {
		o.Logger.Warn("a part of the charts is lost", "error", r.loadErr)
	}
	return r
}

// Run records until ctx ends. The broker must be in service, so that it has the current metadata.
func (r *Recorder) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	sampled := make(chan struct{}, 1)
	running.Go(func() { r.followPeers(ctx) })
	running.Go(func() {
		for {
			select {
			case <-sampled:
				r.save(false)
			case <-ctx.Done():
				return
			}
		}
	})
	r.Sample()
	for latencies := r.o.ProduceLatency(); sleep.For(ctx, interval-time.Since(time.Now().Truncate(interval))) == nil; {
		before := latencies
		latencies = r.o.ProduceLatency()
		r.sampleLevels(r.Sample(), latencies.Since(before))
		sleep.Wake(sampled)
	}
	return ctx.Err()
}

// sampleLevels records the figures that are not counters. latencies are those since the last call.
func (r *Recorder) sampleLevels(at time.Time, latencies latency.Histogram) {
	levels := r.o.Levels()
	var own history.Sample
	own.Values[history.ProduceP99] = history.Unknown
	if latencies.Count() > 0 {
		own.Values[history.ProduceP99] = float32(1000 * latencies.Quantile(0.99))
	}
	own.Values[history.Offline], own.Values[history.UnderReplicated] = float32(levels.Offline), float32(levels.UnderReplicated)
	r.Store.Add(at, history.Broker, own)
	r.Store.Add(at, history.Disk, levels.Disks...)
}

// Close saves the last figures. It waits for the disk, and logs a failure.
func (r *Recorder) Close() {
	if r.sampled.Load() {
		r.Sample()
		r.save(true)
	}
}

func (r *Recorder) save(stopping bool) {
	r.fileTurn <- struct{}{}
	defer func() { <-r.fileTurn }()
	err := r.files.Save(time.Now(), stopping)
	if before := r.saveErr.Swap(&err); err != nil && (before == nil || *before == nil) {
		r.o.Logger.Warn("the charts cannot be saved", "error", err)
	}
}

// Err returns why a part of the files was lost at a recent start, and why the last save has failed.
// Each is nil if there was no such failure.
func (r *Recorder) Err() (loading, saving error) {
	if time.Since(r.started) < lossShownFor {
		loading = r.loadErr
	}
	if err := r.saveErr.Load(); err != nil {
		saving = *err
	}
	return loading, saving
}
