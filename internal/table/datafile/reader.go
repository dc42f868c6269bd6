package datafile

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/bits"

	"github.com/parquet-go/parquet-go"

	"ottla/internal/objstore"
	"ottla/internal/schema/typed"
)

// ErrUnreadable is wrapped by the error for a file that is corrupt, or does not match the schema or
// its manifest entry. Unlike an error of the store, it does not pass with time.
var ErrUnreadable = errors.New("unreadable data file")

const (
	readAheadBytes = 4 << 20 // for all columns together
	smallFileBytes = 1 << 20 // Up to this size, one request reads the whole file.
)

// A Reader reads the rows of a data file in order, without those that [File.Deletes] name. It holds
// about 4 MiB, one page and one dictionary for each column that it reads, and for deletes a bit for
// each row. It is for one goroutine.
type Reader struct {
	location string
	object   *object
	root     *assembler
	groups   []parquet.RowGroup // those not yet begun
	left     int64              // rows of the current group
	position int64              // of the next row in the file
	deleted  positions
	arena    typed.Arena
}

// Open returns a Reader of a file's rows as values of schema. It matches fields by id, and reads
// only their columns. Fields that the file lacks are null, and narrower types are widened. ctx
// applies until the Reader is closed.
func Open(ctx context.Context, dir Dir, f File, schema typed.Type) (*Reader, error) {
	if f.Unreadable != "" {
		return nil, fmt.Errorf("%w %s: %s", ErrUnreadable, f.Location, f.Unreadable)
	}
	r, err := open(ctx, dir, f, schema) // It verifies f.Rows.
	if err == nil {
		r.deleted, err = deletedRows(ctx, dir, f)
	}
	if err != nil {
		return nil, err
	}
	return r, nil
}

func open(ctx context.Context, dir Dir, f File, schema typed.Type) (_ *Reader, err error) {
	name, err := dir.Name(f.Location)
	if err != nil {
		return nil, err
	}
	r := &Reader{location: f.Location, object: &object{ctx: ctx, store: dir.Store, name: name}}
	defer r.classify(&err)
	var source io.ReaderAt = r.object
	if f.Bytes <= smallFileBytes {
		whole := make([]byte, max(f.Bytes, 0))
		if _, err := source.ReadAt(whole, 0); err != nil {
			return nil, err
		}
		source = bytes.NewReader(whole)
	}
	footer, err := readFooter(source, f.Bytes)
	if err == nil {
		err = Verify(f.Location, footer.data)
	}
	if err != nil {
		return nil, fmt.Errorf("footer: %w", err)
	}
	// parquet-go keeps a pool for each size of buffer, so use only powers of two.
	bufferBytes := max(readAheadBytes>>bits.Len(uint(countColumns(schema))), smallPageBytes)
	file, err := parquet.OpenFile(footer, f.Bytes, parquet.SkipMagicBytes(true), parquet.SkipPageIndex(true),
		parquet.SkipBloomFilters(true), parquet.ReadBufferSize(bufferBytes), parquet.FileCompressionCodecs(&zstdCodec{}))
	if err != nil {
		return nil, fmt.Errorf("footer: %w", err)
	}
	r.groups = file.RowGroups()
	var rows int64
	for _, g := range r.groups {
		rows += g.NumRows()
	}
	if rows != f.Rows {
		return nil, fmt.Errorf("it has %d rows, but the manifest says %d", rows, f.Rows)
	}
	if r.root, err = newAssembler(schema, file.Root()); err != nil {
		return nil, err
	}
	return r, nil
}

func countColumns(t typed.Type) (n int) {
	for _, f := range t.Fields {
		n += countColumns(f.Type)
	}
	return max(n, 1)
}

// Next returns the next row, which is valid until the next call. After the last row it returns
// io.EOF; no other error wraps that. After any error, only Close may be called.
func (r *Reader) Next() (typed.Value, error) {
	row, err := r.next()
	if err == nil && !row.Valid {
		err = io.EOF
	}
	return row, err
}

// next returns null at the end.
func (r *Reader) next() (typed.Value, error) {
	for {
		row, err := r.nextStored()
		if r.position++; err != nil || !row.Valid || !r.deleted.has(r.position-1) {
			return row, err
		}
	}
}

func (r *Reader) nextStored() (row typed.Value, err error) {
	defer r.classify(&err)
	for r.left == 0 {
		for _, c := range r.root.cursors {
			if c.more() {
				return row, fmt.Errorf("column %q has more values than the file has rows", c.column.Name())
			}
		}
		if len(r.groups) == 0 {
			return row, nil
		}
		for _, c := range r.root.cursors {
			c.close()
			c.pages = r.groups[0].ColumnChunks()[c.column.Index()].Pages()
		}
		r.left, r.groups = r.groups[0].NumRows(), r.groups[1:]
	}
	r.left--
	r.arena.Reset()
	return r.root.readStruct(&r.arena), nil
}

// classify tells an error of the store from one of the file. It also recovers from panics, by
// which cursors report errors, as parquet-go does for some corrupt files.
func (r *Reader) classify(err *error) {
	cause := recover()
	if cause == nil && *err != nil {
		cause = *err
	}
	switch {
	case r.object.err != nil:
		*err = fmt.Errorf("read %s: %w", r.location, r.object.err)
	case cause != nil:
		*err = fmt.Errorf("%w %s: %v", ErrUnreadable, r.location, cause)
	}
}

// Close releases the Reader's buffers.
func (r *Reader) Close() {
	for _, c := range r.root.cursors {
		c.close()
	}
}

// Scan calls visit with each row of a file, as a [Reader] returns it, until visit returns an error.
func Scan(ctx context.Context, dir Dir, f File, schema typed.Type, visit func(row typed.Value) error) error {
	r, err := Open(ctx, dir, f, schema)
	if err != nil {
		return err
	}
	defer r.Close()
	for {
		row, err := r.next()
		if err != nil || !row.Valid {
			return err
		}
		if err := visit(row); err != nil {
			return err
		}
	}
}

// An object reads ranges from the store, and remembers the first error.
type object struct {
	ctx   context.Context
	store objstore.Store
	name  string
	err   error
}

func (o *object) ReadAt(p []byte, pos int64) (n int, err error) {
	if len(p) == 0 || o.err != nil {
		return 0, o.err
	}
	body, err := o.store.Get(o.ctx, o.name, pos, int64(len(p)))
	if err == nil {
		n, err = io.ReadFull(body, p)
		_ = body.Close()
	}
	if errors.Is(err, io.EOF) { // A closed connection must not look like the end of the rows.
		err = fmt.Errorf("%w: %s", io.ErrUnexpectedEOF, err.Error())
	}
	o.err = err
	return n, err
}
