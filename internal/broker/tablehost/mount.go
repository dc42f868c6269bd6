package tablehost

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"strings"

	"ottla/internal/objstore"
	"ottla/internal/protocol"
)

// An object in one of these folders, named by the cluster's id, tells a store from an empty mount
// point. The last two are those of tiered/claim.go.
const (
	markers = "ottla-table-clusters/"
	claims  = "ottla-clusters/"
	probes  = "ottla-probes/"
)

// mayBeUnmounted reports whether a store is a directory other than the default one.
func mayBeUnmounted(p *protocol.TablePlacement) bool {
	return p.Node < 0 && strings.HasPrefix(p.Location, "file:")
}

// mark writes the marker when a user creates the first table of a directory. Nothing else does, so
// no writer and no later table begins in an empty mount point. Tiered storage claims its own store.
func (s *stores) mark(ctx context.Context, p *protocol.TablePlacement) error {
	if !mayBeUnmounted(p) || s.isTiered(p.Store) {
		return nil
	}
	for t := range s.o.View.Image().Tables() {
		if t.Placement.Store == p.Store && mayBeUnmounted(&t.Placement) {
			return nil
		}
	}
	store, err := s.open(p)
	if err != nil {
		return err
	}
	return store.Put(ctx, markers+s.o.View.ClusterID, bytes.NewReader(nil), 0)
}

func (s *stores) isTiered(store string) bool {
	c := s.o.View.Static
	remote, err := c.RemoteURL()
	same := s.o.Store != nil || err == nil && strings.TrimRight(remote, "/") == strings.TrimRight(store, "/")
	return same && c.Bool("remote.log.storage.system.enable")
}

// A mountedStore is a directory that fails while it is not mounted, instead of looking empty.
type mountedStore struct {
	objstore.Store
	o *Options
}

func (s mountedStore) verify(ctx context.Context) error {
	folders, brokers := []string{markers, claims}, 0
	for range s.o.View.Image().Brokers() {
		brokers++
	}
	if brokers == 1 { // It claims the store only once a topic is tiered.
		folders = append(folders, probes)
	}
	for _, folder := range folders {
		for _, err := range s.Store.List(ctx, folder+s.o.View.ClusterID) {
			return err
		}
	}
	return fmt.Errorf("the table's directory is not mounted on broker %d: mount it; if it is, and has the table's files, create the empty file %s%s in it",
		s.o.View.NodeID, markers, s.o.View.ClusterID)
}

// Put also looks afterwards, since the store may have been unmounted, or mounted again, meanwhile.
func (s mountedStore) Put(ctx context.Context, name string, data io.ReaderAt, size int64) error {
	if err := s.verify(ctx); err != nil {
		return err
	}
	if err := s.Store.Put(ctx, name, data, size); err != nil {
		return err
	}
	if err := s.verify(ctx); err != nil {
		return err
	}
	body, err := s.Store.Get(ctx, name, 0, min(size, 1))
	if err != nil {
		return fmt.Errorf("find the file that was just written: %w", err)
	}
	return body.Close()
}

func (s mountedStore) Get(ctx context.Context, name string, off, n int64) (io.ReadCloser, error) {
	body, err := s.Store.Get(ctx, name, off, n)
	if errors.Is(err, fs.ErrNotExist) {
		err = cmp.Or(s.verify(ctx), err)
	}
	return body, err
}

func (s mountedStore) List(ctx context.Context, prefix string) iter.Seq2[objstore.Object, error] {
	if err := s.verify(ctx); err != nil {
		return func(yield func(objstore.Object, error) bool) { yield(objstore.Object{}, err) }
	}
	return s.Store.List(ctx, prefix)
}
