package status

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/observe/checklist"
	"ottla/internal/observe/health"
	"ottla/internal/policy"
	"ottla/internal/storage"
)

const (
	// probeWait is how long the checklist waits for the probe of a disk.
	probeWait = 2 * time.Second
	// probeValidity is how long a probe's result is reused, so that no client keeps a disk busy.
	probeValidity = time.Minute
)

// Logins returns how this node authenticates to the others.
func (r *Reporter) Logins() []health.Login { return r.o.Authenticator.OwnLogins(r.o.Certificates) }

// Checklist returns the findings of this node's broker. It waits for the disks for two seconds at
// most.
func (r *Reporter) Checklist(ctx context.Context) []checklist.Finding {
	img := r.view.Image()
	b := checklist.Broker{Config: r.view.Config(), Health: r.facts(), Disks: r.probeDisks(ctx)}
	b.Health.Uncovered = r.uncovered.get(img, b.Config, findUncoveredTopics)
	b.Replicas = b.Config.IntOr(config.DefaultFactorKey, img.DefaultReplicas())
	b.MinISR = b.Config.IntOr(config.MinISRKey, img.DefaultMinISR(metadata.SafeReplicas))
	b.MaxFiles, b.MaxMaps = vfs.Limits()
	b.Legacy = r.Usage.Snapshot().Legacy
	b.Policies, b.DefaultQuotas = policy.FromSettings(img.Config(metadata.ClusterDefaults)), defaultQuotas(img)
	for topic := range b.Policies.Violations(img, b.Config.Topic(nil), func(string) bool { return true }) {
		b.Violators = append(b.Violators, topic)
	}
	b.Violators = slices.Compact(b.Violators)
	for _, d := range r.dirs.Data() {
		for _, l := range d.Logs() {
			b.Segments += l.SegmentCount()
		}
	}
	return b.Check()
}

// defaultQuotas returns [checklist.Broker].DefaultQuotas.
func defaultQuotas(img *metadata.Image) (keys []string) {
	for q := range img.ClientQuotas() {
		if !slices.ContainsFunc(q.Entity, func(c metadata.QuotaComponent) bool { return c.Name != nil }) {
			keys = slices.AppendSeq(keys, maps.Keys(q.Limits))
		}
	}
	return keys
}

func (r *Reporter) probeDisks(ctx context.Context) []checklist.Disk {
	ctx, cancel := context.WithTimeout(ctx, probeWait)
	defer cancel()
	dirs := r.dirs.All()
	disks := make([]checklist.Disk, len(dirs))
	var probing sync.WaitGroup
	for i, d := range dirs {
		disks[i] = checklist.Disk{Path: d.Path(), Failure: errors.New("the measurement has timed out")}
		probing.Go(func() {
			result := make(chan checklist.Disk, 1)
			select {
			case r.disks[d].probes <- result:
			case <-ctx.Done():
			}
			select {
			case disks[i] = <-result:
			case <-ctx.Done():
			}
		})
	}
	probing.Wait()
	return disks
}

// serveProbes measures a disk on request until ctx ends. A disk that hangs thus holds one
// goroutine, and no request.
func (r *Reporter) serveProbes(ctx context.Context, d *storage.Dir) {
	var last checklist.Disk
	var expires time.Time
	for {
		select {
		case result := <-r.disks[d].probes:
			if time.Now().After(expires) {
				last = r.probe(d)
				expires = time.Now().Add(probeValidity)
			}
			result <- last
		case <-ctx.Done():
			return
		}
	}
}

func (r *Reporter) probe(d *storage.Dir) checklist.Disk {
	if err := d.Err(); err != nil {
		return checklist.Disk{Path: d.Path(), Failure: err}
	}
	took, err := storage.SyncTime(r.dirs.FS, d.Path())
	return checklist.Disk{Path: d.Path(), FileSystem: fileSystem(d.Path()), Sync: took, Slow: took >= storage.SlowSync, Failure: err}
}
