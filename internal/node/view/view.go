package broker

import (
	"sync"
	"sync/atomic"

	"ottla/internal/metadata"
)

// images has the metadata image from which requests are answered. The applier is its only writer.
// Readers take no lock.
type images struct {
	newest atomic.Pointer[metadata.Image]
	early  earlyUsers // stand in for the users of an image that is not there yet
	mu     struct {
		sync.Mutex
		changed chan struct{} // closed by the next publish
	}
}

func newImages() *images {
	i := &images{}
	i.newest.Store(metadata.Empty)
	i.mu.changed = make(chan struct{})
	return i
}

// current returns the newest image, and a channel that is closed when there is a newer one.
func (i *images) current() (*metadata.Image, <-chan struct{}) {
	i.mu.Lock()
	changed := i.mu.changed
	i.mu.Unlock()
	// The image is loaded after changed, so that no publish is missed.
	return i.newest.Load(), changed
}

func (i *images) publish(image *metadata.Image) {
	i.newest.Store(image)
	i.mu.Lock()
	defer i.mu.Unlock()
	close(i.mu.changed)
	i.mu.changed = make(chan struct{})
}
