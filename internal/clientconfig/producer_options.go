package clientconfig

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Acks returns the options of a producer that Java's property acks stands for. As there, a producer
// is idempotent only with all.
func Acks(value string) ([]kgo.Opt, error) {
	switch value {
	case "all", "-1":
		return []kgo.Opt{kgo.RequiredAcks(kgo.AllISRAcks())}, nil
	case "1":
		return []kgo.Opt{kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite()}, nil
	case "0":
		return []kgo.Opt{kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite()}, nil
	}
	return nil, errors.New("choose all, 1 or 0")
}

// Compression returns the option of a producer that Java's property compression.type stands for.
func Compression(value string) (kgo.Opt, error) {
	codecs := map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
		"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}
	codec, ok := codecs[value]
	if !ok {
		return nil, errors.New("choose none, gzip, snappy, lz4 or zstd")
	}
	return kgo.ProducerBatchCompression(codec), nil
}
