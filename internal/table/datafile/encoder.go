package datafile

import (
	"io"
	"slices"

	"github.com/parquet-go/parquet-go"

	"ottla/internal/schema/typed"
)

const (
	// The open pages of all columns share a part of the file's size, within these limits.
	smallPageBytes = 4 << 10
	largePageBytes = 128 << 10
	// A row group is in memory twice while it is appended to its file.
	rowGroupBytes = 4 << 20
	// Values go to parquet-go in batches that fit the processor's cache.
	batchValues = 2048
	batchBytes  = 64 << 10
)

// An encoder builds one Parquet file in memory.
type encoder struct {
	root      *shredder
	batch     batch
	parquet   *parquet.GenericWriter[any]
	out       chunks
	pageBytes int
	rows      int64
	size      int64 // an estimate of the file's bytes, as of the last batch
}

func newEncoder(schema typed.Type, opts Options, codec *zstdCodec) *encoder {
	e := &encoder{root: newShredder(typed.Field{Name: "row", Required: true, Type: schema}, 0, 0)}
	for _, c := range e.root.columns {
		c.stats.limit = boundBytes
		if slices.Contains(opts.Key, c.field.ID) {
			c.stats.limit = keyBoundBytes
		}
	}
	e.pageBytes = int(min(max(min(opts.FileBytes/8, opts.MemoryBytes/32)/int64(len(e.root.columns)), smallPageBytes), largePageBytes))
	layout := parquet.NewSchema("table", typeNode(schema))
	options := []parquet.WriterOption{
		layout,
		parquet.Compression(codec),
		parquet.DataPageVersion(1),
		parquet.DataPageStatistics(false), // The page index has them.
		parquet.PageBufferSize(e.pageBytes),
		parquet.DictionaryMaxBytes(int64(e.pageBytes / 2)),
		parquet.ColumnPageBuffers(parquet.NewChunkBufferPool(smallPageBytes)),
		parquet.WriteBufferSize(0),
	}
	for i, path := range layout.Columns() {
		// parquet-go would keep two whole values of each page in memory, however large they are.
		// The manifest has the file's bounds.
		if kind := e.root.columns[i].field.Type.Kind; kind == typed.String || kind == typed.Binary {
			options = append(options, parquet.SkipPageBounds(path...))
		}
	}
	e.parquet = parquet.NewGenericWriter[any](&e.out, options...)
	return e
}

func (e *encoder) add(row typed.Value) error {
	if err := e.root.shredFields(row.Items, 0, &e.batch); err != nil {
		return err
	}
	e.rows++
	if e.batch.values < batchValues && e.batch.arena.Size() < batchBytes {
		return nil
	}
	return e.flushBatch()
}

func (e *encoder) flushBatch() error {
	for i, w := range e.parquet.ColumnWriters() {
		c := e.root.columns[i]
		if _, err := w.WriteRowValues(c.pending); err != nil {
			return err
		}
		c.pending = c.pending[:0]
		// parquet-go gives up a dictionary only between pages, and measures such a page by its
		// indexes. Without this, long strings would grow the dictionary to thousands of values.
		if c.field.Type.Kind == typed.String && c.pageBytes >= e.pageBytes/2 {
			c.pageBytes = 0
			if err := w.Flush(); err != nil {
				return err
			}
		}
	}
	e.batch.arena.Reset()
	e.batch.values = 0
	if e.size = e.parquet.Size(); e.size-e.out.size >= rowGroupBytes {
		return e.parquet.Flush()
	}
	return nil
}

// finish completes e.out, and describes it.
func (e *encoder) finish() (File, error) {
	if err := e.flushBatch(); err != nil {
		return File{}, err
	}
	if err := e.parquet.Close(); err != nil {
		return File{}, err
	}
	f := File{Rows: e.rows, Bytes: e.out.size, Columns: map[int]Stats{}}
	for _, c := range e.root.columns {
		if !c.repeated { // No engine filters by the statistics of elements.
			f.Columns[c.field.ID] = c.stats.finish(c.field.Type.Kind, e.rows)
		}
	}
	return f, nil
}

// memory estimates the bytes that the encoder holds. TestWriterMemory compares it with the heap.
func (e *encoder) memory() int64 {
	const fixed, perColumn, perValue = 256 << 10, 24 << 10, 128
	openPage := min(4*int64(e.pageBytes), e.rows*perValue)
	return fixed + e.size + min(e.size, rowGroupBytes) + int64(len(e.root.columns))*(perColumn+openPage)
}

const chunkBytes = 64 << 10

// chunks is a buffer that grows without copying, and so without twice the memory.
type chunks struct {
	list []*[chunkBytes]byte
	size int64
}

func (c *chunks) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		if c.size%chunkBytes == 0 {
			c.list = append(c.list, new([chunkBytes]byte))
		}
		n := copy(c.list[len(c.list)-1][c.size%chunkBytes:], rest)
		rest, c.size = rest[n:], c.size+int64(n)
	}
	return len(p), nil
}

func (c *chunks) ReadAt(p []byte, pos int64) (n int, err error) {
	if left := max(c.size-pos, 0); int64(len(p)) > left {
		p, err = p[:left], io.EOF
	}
	for n < len(p) {
		at := pos + int64(n)
		n += copy(p[n:], c.list[at/chunkBytes][at%chunkBytes:])
	}
	return n, err
}
