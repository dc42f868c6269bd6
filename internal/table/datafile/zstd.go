package datafile

import (
	"github.com/klauspost/compress/zstd"
	"github.com/parquet-go/parquet-go/format"
)

// maxPageBytes bounds what a corrupt page can make a reader allocate.
const maxPageBytes = 256 << 20

// codecBytes is about the memory of a zstdCodec that compresses.
const codecBytes = 1 << 20

// A zstdCodec compresses the pages of one Writer, or decompresses those of one Reader.
//
// parquet-go's codec has global pools. Their encoders have windows of megabytes that no budget
// counts, and channels that must not pass from one synctest bubble to another.
type zstdCodec struct {
	encoder *zstd.Encoder
	decoder *zstd.Decoder
	yield   func() // see [Options.Yield]
}

func (*zstdCodec) String() string { return "ZSTD" }

func (*zstdCodec) CompressionCodec() format.CompressionCodec { return format.Zstd }

func (c *zstdCodec) Encode(dst, src []byte) (_ []byte, err error) {
	if c.yield != nil {
		c.yield()
	}
	if c.encoder == nil {
		c.encoder, err = zstd.NewWriter(nil,
			zstd.WithEncoderConcurrency(1),
			zstd.WithEncoderLevel(zstd.SpeedFastest),
			zstd.WithWindowSize(largePageBytes),
			zstd.WithLowerEncoderMem(true),
			zstd.WithAllLitEntropyCompression(true), // Random identifiers have no matches.
			zstd.WithZeroFrames(true),
			zstd.WithEncoderCRC(false)) // The page has a checksum.
		if err != nil {
			return nil, err
		}
	}
	return c.encoder.EncodeAll(src, dst[:0]), nil
}

func (c *zstdCodec) Decode(dst, src []byte) (_ []byte, err error) {
	if c.decoder == nil {
		c.decoder, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxPageBytes))
		if err != nil {
			return nil, err
		}
	}
	return c.decoder.DecodeAll(src, dst[:0])
}
