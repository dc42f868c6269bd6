// Package view has what all parts of a node know: the node's identity, and the configuration and
// the metadata that are in force.
package view

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/uuid"
	"ottla/internal/capacity"
	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

// A View is a node's identity, configuration and metadata. Many goroutines read it, and take no
// lock for that. Only the node's metadata applier calls SetConfig and Publish.
type View struct {
	NodeID      int32
	Incarnation uuid.UUID      // of this process
	Release     string         // ottla's version
	Began       time.Time      // when the node began to start
	Static      *config.Config // of file, environment and command line
	// ClusterID is set once, by package bootstrap, before the metadata log is opened.
	ClusterID string
	// Trackers count the memory of the state that clients have created, by [capacity.Kind].
	Trackers capacity.Trackers
	// StaticLimits are those of the trackers that the controller enforces, without dynamic
	// settings.
	StaticLimits protocol.MemoryLimits

	config atomic.Pointer[config.Config]
	image  atomic.Pointer[metadata.Image]
	mu     struct {
		sync.Mutex
		changed chan struct{} // closed by the next Publish
	}
}

// New returns the view of a node that begins to start, and has no metadata yet.
func New(static *config.Config, release string) *View {
	v := &View{NodeID: static.NodeID(), Incarnation: uuid.Random(), Release: release, Began: time.Now(), Static: static}
	v.Trackers = capacity.NewTrackers(static, v.trackerMemory())
	v.StaticLimits = staticLimits(v.Trackers)
	v.config.Store(static)
	v.image.Store(metadata.Empty)
	v.mu.changed = make(chan struct{})
	return v
}

// Config returns the configuration in force, dynamic settings included.
func (v *View) Config() *config.Config { return v.config.Load() }

// SetConfig puts a configuration in force.
func (v *View) SetConfig(c *config.Config) {
	v.Trackers.Configure(c, v.trackerMemory())
	v.config.Store(c)
}

// Image returns the newest metadata that the node has applied.
func (v *View) Image() *metadata.Image { return v.image.Load() }

// Watch returns the newest image, and a channel that is closed when there is a newer one.
func (v *View) Watch() (*metadata.Image, <-chan struct{}) {
	v.mu.Lock()
	changed := v.mu.changed
	v.mu.Unlock()
	// The image is loaded after changed, so that no Publish is missed.
	return v.image.Load(), changed
}

// Await returns when wanted reports true for the newest image, or with the error of ctx.
func (v *View) Await(ctx context.Context, wanted func(*metadata.Image) bool) error {
	for img, changed := v.Watch(); !wanted(img); img, changed = v.Watch() {
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// Publish makes img the newest image, and wakes those who watch.
func (v *View) Publish(img *metadata.Image) {
	v.image.Store(img)
	v.mu.Lock()
	defer v.mu.Unlock()
	close(v.mu.changed)
	v.mu.changed = make(chan struct{})
}
