package datafile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"ottla/internal/schema/typed"
)

// ErrInvalidRow is wrapped by the error for a row that does not conform to the schema. A later
// call than the row's own may return it.
var ErrInvalidRow = errors.New("invalid row")

// Options configure a [Writer].
type Options struct {
	// FileBytes is the size at which a file is finished. The default is 16 MiB.
	FileBytes int64
	// MemoryBytes bounds [Writer.Memory]: above it, the file that was used least recently is
	// finished early. The default is FileBytes plus 16 MiB. A single open file may always reach
	// half of this size, so that a very wide schema does not give a file for each row.
	MemoryBytes int64
	// Key has the field ids of the table's key, if any. These columns get longer bounds.
	Key []int
	// Yield, if set, is called before a page is compressed, and may rest. One row can complete a
	// page of each column, which takes milliseconds.
	Yield func()
}

// A Writer writes rows of one schema to new data files. It has one open file for each day, in
// memory. It is for one goroutine. After an error, only Abort is of use.
type Writer struct {
	dir    Dir
	schema typed.Type
	opts   Options
	codec  zstdCodec
	open   map[Day]*openFile
	last   *openFile // the one in open that took the last row, or nil
	clock  int64     // counts the changes of last
	memory int64
	files  []File
	err    error
}

// An openFile has an encoder, or else a backlog. An encoder takes a megabyte or more, so with one
// for each day, rows that alternate between many days would get a file each.
type openFile struct {
	day     Day
	encoder *encoder
	backlog []byte // packed rows
	used    int64  // Writer.clock
	memory  int64  // its part of Writer.memory
}

// openFileBytes is charged for each open file. It bounds their number.
const openFileBytes = 4 << 10

// NewWriter returns a Writer for a Struct type with field ids. It allocates its buffers with the
// first row.
func NewWriter(dir Dir, schema typed.Type, opts Options) *Writer {
	opts.FileBytes = cmp.Or(opts.FileBytes, 16<<20)
	opts.MemoryBytes = cmp.Or(opts.MemoryBytes, opts.FileBytes+16<<20)
	return &Writer{dir: dir, schema: schema, opts: opts, codec: zstdCodec{yield: opts.Yield}, open: map[Day]*openFile{}}
}

// Write adds a row to the file of a day, and stores the files that are then due. It keeps no
// reference to the row. Fields that a struct lacks at its end are null, so a row stays valid when
// columns are appended to its schema. A struct without any columns is not stored.
func (w *Writer) Write(ctx context.Context, day Day, row typed.Value) error {
	if w.err == nil {
		w.err = w.write(ctx, day, row)
	}
	return w.err
}

func (w *Writer) write(ctx context.Context, day Day, row typed.Value) error {
	if w.last == nil || w.last.day != day {
		if w.open[day] == nil {
			if !storable(w.schema) {
				return fmt.Errorf("%w: the schema has no columns", ErrInvalidRow)
			}
			w.open[day] = &openFile{day: day}
		}
		w.clock++
		w.last = w.open[day]
		w.last.used = w.clock
	}
	f := w.last
	if err := w.add(f, row); err != nil {
		return err
	}
	size, memory := int64(0), int64(openFileBytes+cap(f.backlog))
	if f.encoder != nil {
		size, memory = f.encoder.size, f.encoder.memory()
	}
	w.memory, f.memory = w.memory+memory-f.memory, memory
	if size >= w.opts.FileBytes {
		return w.store(ctx, f)
	}
	for w.Memory() > w.opts.MemoryBytes && (len(w.open) > 1 || size >= w.opts.MemoryBytes/2) {
		if err := w.store(ctx, w.leastRecent()); err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (w *Writer) add(f *openFile, row typed.Value) error {
	if f.encoder != nil {
		return f.encoder.add(row)
	}
	if f.backlog = Pack(f.backlog, row); len(w.open) > 1 && int64(len(f.backlog)) < w.opts.MemoryBytes/8 {
		return nil
	}
	return w.encodeBacklog(f)
}

func (w *Writer) encodeBacklog(f *openFile) error {
	f.encoder = newEncoder(w.schema, w.opts, &w.codec)
	var arena typed.Arena
	for len(f.backlog) > 0 {
		var row typed.Value
		arena.Reset()
		f.backlog = unpackTo(&row, f.backlog, &arena)
		if err := f.encoder.add(row); err != nil {
			return err
		}
	}
	f.backlog = nil
	return nil
}

func (w *Writer) leastRecent() *openFile {
	return slices.MinFunc(slices.Collect(maps.Values(w.open)), func(a, b *openFile) int { return cmp.Compare(a.used, b.used) })
}

func (w *Writer) store(ctx context.Context, f *openFile) error {
	delete(w.open, f.day)
	w.last, w.memory = nil, w.memory-f.memory
	if f.encoder == nil {
		if err := w.encodeBacklog(f); err != nil {
			return err
		}
	}
	file, err := f.encoder.finish()
	if err != nil {
		return fmt.Errorf("encode a data file: %w", err)
	}
	footer, err := readFooter(&f.encoder.out, file.Bytes)
	if err != nil {
		return fmt.Errorf("encode a data file's footer: %w", err)
	}
	file.Location, file.Day = w.dir.NewCheckedLocation("data/", ".parquet", footer.data), f.day
	name, err := w.dir.Name(file.Location)
	if err != nil {
		return err
	}
	w.files = append(w.files, file) // Abort must know it: a Put that fails may yet have stored it.
	if err := w.dir.Store.Put(ctx, name, &f.encoder.out, file.Bytes); err != nil {
		return fmt.Errorf("write %s: %w", file.Location, err)
	}
	return nil
}

// Memory estimates the bytes that the open files hold.
func (w *Writer) Memory() int64 {
	if len(w.open) == 0 {
		return 0
	}
	return codecBytes + w.memory
}

// Count returns the number of files that Close would return now. Records with scattered timestamps
// give many, so a caller should commit when there are enough.
func (w *Writer) Count() int { return len(w.files) + len(w.open) }

// Flush stores all open files. Later rows go to new ones.
func (w *Writer) Flush(ctx context.Context) error {
	for w.err == nil && len(w.open) > 0 {
		w.err = w.store(ctx, w.leastRecent())
	}
	return w.err
}

// SetSchema stores all open files, and sets the schema of later rows.
func (w *Writer) SetSchema(ctx context.Context, schema typed.Type) error {
	w.schema = schema
	return w.Flush(ctx)
}

// Close stores all open files, and hands all of the Writer's files over to the caller.
func (w *Writer) Close(ctx context.Context) ([]File, error) {
	if err := w.Flush(ctx); err != nil {
		return nil, err
	}
	files := w.files
	w.files = nil
	return files, nil
}

// Abort deletes the files that Close has not returned, so it is safe to defer. It stops at the
// store's first error, and leaves the rest to the removal of orphans.
func (w *Writer) Abort(ctx context.Context) {
	for _, f := range w.files {
		if w.dir.Delete(ctx, f.Location) != nil {
			break
		}
	}
	*w = Writer{err: errors.New("the writer of data files was aborted")}
}
