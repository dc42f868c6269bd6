package tablehost

import (
	"context"
	"errors"
	"io/fs"
	"net/url"
	"path/filepath"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/objstore"
	"ottla/internal/storage"
	"ottla/internal/table"
)

// By default tables leave 1/reserveDivisor of a disk free, up to maxReserveBytes.
const (
	reserveDivisor  = 20
	maxReserveBytes = 20 << 30
)

// Space does not ask whether the logs are on the same disk. File systems with other devices can
// share a pool, and a disk of the tables alone should not fill up either.
func (s *stores) Space(t *table.Definition) (table.Space, bool) {
	u, err := url.Parse(t.Placement.Store)
	if err != nil || u.Scheme != "file" || s.o.Store != nil && t.Placement.Node < 0 {
		return table.Space{}, false
	}
	dir := vfs.PathOfURL(u)
	total, free, err := s.o.FS.Space(dir)
	if errors.Is(err, fs.ErrNotExist) { // It is made with the first file.
		total, free, err = s.o.FS.Space(filepath.Dir(dir))
	}
	c := s.o.View.Config()
	reserve := c.Long("ottla.table.disk.reserve.bytes")
	if reserve < 0 {
		reserve = int64(min(total/reserveDivisor, maxReserveBytes))
	}
	logs := storage.SpaceConfig{Reserve: c.Long("ottla.disk.reserve.bytes")}
	spare := max(int64(free)-logs.ReserveOn(total), 0) - reserve
	return table.Space{Free: int64(free), Spare: spare, Short: spare < reserve}, err == nil && total > 0
}

// RemoveUnfinished implements [objstore.Cleaner].
func (s mountedStore) RemoveUnfinished(ctx context.Context, prefix string, before time.Time) error {
	if c, ok := s.Store.(objstore.Cleaner); ok {
		return c.RemoveUnfinished(ctx, prefix, before)
	}
	return nil
}
