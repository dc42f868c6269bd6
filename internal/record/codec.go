package record

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"runtime"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// A Codec is a compression codec, by its number in a batch's attributes.
type Codec int8

const (
	None   Codec = 0
	Gzip   Codec = 1
	Snappy Codec = 2
	LZ4    Codec = 3
	Zstd   Codec = 4
	// Producer is a value of compression.type and not of a batch: it keeps the codec that
	// the producer chose.
	Producer Codec = -1
)

var codecNames = map[Codec]string{None: "none", Gzip: "gzip", Snappy: "snappy", LZ4: "lz4", Zstd: "zstd", Producer: "producer"}

// String returns the codec's name in Kafka's configuration.
func (c Codec) String() string {
	if name, ok := codecNames[c]; ok {
		return name
	}
	return fmt.Sprintf("Codec(%d)", int8(c))
}

func (c Codec) known() bool { return c >= None && c <= Zstd }

// Compression is a codec and its level.
type Compression struct {
	Codec Codec
	// Level is in the codec's own range (compression.gzip.level 1–9, compression.lz4.level 1–17,
	// compression.zstd.level -131072–22). 0, and -1 for gzip, mean the codec's default. Where our
	// library has fewer levels, the nearest one is used.
	Level int
}

// The largest zstd windows in bytes. The format asks every decoder to accept smallZstdWindow, and
// levels up to 19 stay within it. Larger windows, of levels 20 to 22, are decoded one at a time
// in the whole process.
const (
	smallZstdWindow = 8 << 20
	largeZstdWindow = 128 << 20
)

// errLargeWindow reports a zstd frame with a window above smallZstdWindow.
var errLargeWindow = errors.New("zstd window above 8 MiB")

// A decompressor reads one compressed block of records. Its implementations are pooled: reset
// starts it at the beginning of src, and release drops the reference to src.
type decompressor interface {
	io.Reader
	reset(src []byte) error
	release()
}

var decompressors = [...]sync.Pool{
	Gzip:   {New: func() any { return new(gzipReader) }},
	Snappy: {New: func() any { return new(snappyReader) }},
	LZ4:    {New: func() any { return newLZ4Reader() }},
	Zstd:   {New: func() any { return newZstdReader(smallZstdWindow) }},
}

// decompressing has a token for each compressed batch that is being checked. A decoder takes up to
// 8 MiB, and more of them than the processors keep busy would not be faster.
var decompressing = make(chan struct{}, 4*runtime.GOMAXPROCS(0))

// decompressingLarge has a token for each of these batches that has decompressed to more than
// smallBatch, or needs a large window. If there is none left for a batch, it gives its decoder back
// until there is, so that small batches need not wait for large ones.
var decompressingLarge = make(chan struct{}, runtime.GOMAXPROCS(0))

// A permit stands for the tokens with which a producer's records are decompressed.
type permit struct{ large bool } // it includes one of decompressingLarge

func (*permit) acquire() { decompressing <- struct{}{} }

// awaitLarge is called after errLargeBatch. The records are then read again from their start.
func (p *permit) awaitLarge() {
	<-decompressing
	decompressingLarge <- struct{}{}
	decompressing <- struct{}{}
	p.large = true
}

// close closes a reader, and takes over the token that it may have taken.
func (p *permit) close(r *reader) {
	p.large = r.large
	r.close()
}

func (p *permit) release() {
	<-decompressing
	if p.large {
		<-decompressingLarge
	}
}

// smallBatch is how many bytes a batch may decompress to without a token of decompressingLarge.
const smallBatch = 1 << 20

// errLargeBatch reports a batch that needs a token of decompressingLarge, when there is none left.
var errLargeBatch = errors.New("many large batches are being checked")

// largeZstd is held while a decoder with a large window is in use.
var largeZstd = make(chan struct{}, 1)

// openDecompressor returns a decompressor at the start of src. The caller ends it
// with closeDecompressor.
func openDecompressor(c Codec, src []byte) (decompressor, error) {
	d := decompressors[c].Get().(decompressor)
	err := d.reset(src)
	if err == nil {
		return d, nil
	}
	closeDecompressor(c, d)
	if err != errLargeWindow {
		return nil, corrupt("%s: %v", c, err)
	}
	largeZstd <- struct{}{}
	d = newZstdReader(largeZstdWindow)
	if err := d.reset(src); err != nil {
		closeDecompressor(c, d)
		return nil, corrupt("%s: %v", c, err)
	}
	return d, nil
}

// Decompress returns what a compressed block of records holds. It is an error if that is more than
// limit bytes, and then the first limit+1 come with the error.
func Decompress(c Codec, src []byte, limit int) ([]byte, error) {
	if c == None {
		return src, nil
	}
	if !c.known() {
		return nil, &UnsupportedCodecError{Codec: c}
	}
	d, err := openDecompressor(c, src)
	if err != nil {
		return nil, err
	}
	defer closeDecompressor(c, d)
	out, err := io.ReadAll(io.LimitReader(d, int64(limit)+1))
	if err == nil && len(out) > limit {
		err = fmt.Errorf("a batch has more than %d bytes when it is decompressed", limit)
	}
	return out, err
}

func closeDecompressor(c Codec, d decompressor) {
	d.release()
	if z, ok := d.(*zstdReader); ok && z.window > smallZstdWindow {
		z.d.Close()
		<-largeZstd
		return
	}
	decompressors[c].Put(d)
}

type gzipReader struct {
	src bytes.Reader
	z   gzip.Reader
}

func (r *gzipReader) Read(p []byte) (int, error) { return r.z.Read(p) }
func (r *gzipReader) release()                   { r.src.Reset(nil) }
func (r *gzipReader) reset(src []byte) error {
	r.src.Reset(src)
	return r.z.Reset(&r.src)
}

// How an LZ4 frame begins, and the flag behind that which says that no block refers to another.
var lz4Magic = []byte{0x04, 0x22, 0x4d, 0x18}

const lz4Independent = 1 << 5

type lz4Reader struct {
	src bytes.Reader
	z   *lz4.Reader
}

func newLZ4Reader() *lz4Reader {
	r := new(lz4Reader)
	r.z = lz4.NewReader(&r.src)
	return r
}

func (r *lz4Reader) Read(p []byte) (int, error) { return r.z.Read(p) }
func (r *lz4Reader) release()                   { r.src.Reset(nil); r.z.Reset(&r.src) }
func (r *lz4Reader) reset(src []byte) error {
	// Apache Kafka reads only part of the format (Lz4BlockInputStream).
	if !bytes.HasPrefix(src, lz4Magic) {
		return errors.New("it does not begin with an LZ4 frame")
	}
	if len(src) > len(lz4Magic) && src[len(lz4Magic)]&lz4Independent == 0 {
		return errors.New("its blocks depend on each other, which clients cannot read")
	}
	r.src.Reset(src)
	r.z.Reset(&r.src)
	return nil
}

type zstdReader struct {
	src    bytes.Reader
	d      *zstd.Decoder
	window uint64 // the largest that d accepts, in bytes
}

// newZstdReader returns a decoder that starts no goroutine.
func newZstdReader(window uint64) *zstdReader {
	d, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true),
		zstd.WithDecoderMaxWindow(window), zstd.WithDecoderMaxMemory(window))
	if err != nil {
		panic(fmt.Sprintf("record: zstd decoder options for window %d: %v", window, err)) // our constants
	}
	return &zstdReader{d: d, window: window}
}

func (r *zstdReader) Read(p []byte) (int, error) { return r.d.Read(p) }

func (r *zstdReader) release() {
	r.src.Reset(nil)
	// The error only says that there is nothing to read.
	_ = r.d.Reset(nil)
}

func (r *zstdReader) reset(src []byte) error {
	window, err := zstdWindow(src)
	if err != nil {
		return err
	}
	if window > largeZstdWindow {
		return fmt.Errorf("window of %d bytes is above %d", window, largeZstdWindow)
	}
	if window > r.window {
		return errLargeWindow
	}
	r.src.Reset(src)
	return r.d.Reset(&r.src)
}

// zstdWindow returns the window, in bytes, that the first frame of src needs.
func zstdWindow(src []byte) (uint64, error) {
	var h zstd.Header
	if err := h.Decode(src); err != nil {
		return 0, err
	}
	if h.SingleSegment {
		return h.FrameContentSize, nil
	}
	return h.WindowSize, nil
}

// A compressor writes one compressed block of records.
type compressor interface {
	io.WriteCloser
	Reset(io.Writer)
}

// compressors holds a *sync.Pool of idle compressors for each effective Compression, of which
// there are fewer than 30.
var compressors sync.Map

// compress calls write with a writer and appends the compressed output to dst.
func compress(dst []byte, c Compression, write func(io.Writer) error) ([]byte, error) {
	c.Level = effectiveLevel(c)
	v, ok := compressors.Load(c)
	if !ok {
		v, _ = compressors.LoadOrStore(c, new(sync.Pool))
	}
	pool := v.(*sync.Pool)
	w, ok := pool.Get().(compressor)
	if !ok {
		w = newCompressor(c)
	}
	buf := bytes.NewBuffer(dst)
	w.Reset(buf)
	err := write(w)
	if closeErr := w.Close(); err == nil {
		err = closeErr
	}
	w.Reset(io.Discard) // drops the reference to buf
	pool.Put(w)
	return buf.Bytes(), err
}

// effectiveLevel maps a level of Kafka's to the nearest one of our library.
func effectiveLevel(c Compression) int {
	switch c.Codec {
	case Gzip:
		if c.Level < gzip.BestSpeed || c.Level > gzip.BestCompression {
			return gzip.DefaultCompression
		}
		return c.Level
	case LZ4:
		// Kafka's default of 9 is the fast compressor of lz4-java. So are our levels up to 9.
		return max(0, min(c.Level-9, 8))
	case Zstd:
		if c.Level == 0 {
			return int(zstd.SpeedDefault)
		}
		return int(zstd.EncoderLevelFromZstd(c.Level))
	}
	return 0
}

func newCompressor(c Compression) compressor {
	switch c.Codec {
	case Gzip:
		w, err := gzip.NewWriterLevel(nil, c.Level)
		if err != nil {
			panic(fmt.Sprintf("record: gzip level %d: %v", c.Level, err)) // a bug of effectiveLevel
		}
		return w
	case Snappy:
		return new(snappyWriter)
	case LZ4:
		w := lz4.NewWriter(nil)
		level := lz4.Fast
		if c.Level > 0 {
			level = lz4.CompressionLevel(1 << (8 + c.Level))
		}
		if err := w.Apply(lz4.BlockSizeOption(lz4.Block64Kb), lz4.CompressionLevelOption(level)); err != nil {
			panic(fmt.Sprintf("record: lz4 level %d: %v", c.Level, err))
		}
		return w
	case Zstd:
		w, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.EncoderLevel(c.Level)), zstd.WithEncoderConcurrency(1),
			zstd.WithLowerEncoderMem(true), zstd.WithWindowSize(1<<20))
		if err != nil {
			panic(fmt.Sprintf("record: zstd level %d: %v", c.Level, err))
		}
		return w
	}
	panic(fmt.Sprintf("record: no compressor for %s", c.Codec)) // callers check Codec.known
}
