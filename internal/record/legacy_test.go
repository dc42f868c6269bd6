package record

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/test/messageset"
)

type message = messageset.Message

var samples = []message{
	{Timestamp: now, Key: []byte("k"), Value: []byte("v")},
	{Timestamp: now - 70_000, Value: []byte{}},
	{Timestamp: NoTimestamp, Key: []byte{}},
	{Timestamp: now + 1, Key: bytes.Repeat([]byte("k"), 64), Value: bytes.Repeat([]byte("v"), 200)},
}

// checkConverted fails unless a batch is valid, and has these messages as its records.
func checkConverted(t *testing.T, batch []byte, magic int8, messages []message) {
	t.Helper()
	v, err := produce().Validate(bytes.Clone(batch))
	if err != nil || !bytes.Equal(v.Batch, batch) {
		t.Fatalf("Validate refuses or corrects the batch: %v", err)
	}
	got := collect(t, batch)
	if len(got) != len(messages) {
		t.Fatalf("%d records of %d messages", len(got), len(messages))
	}
	same := func(a, b []byte) bool { return bytes.Equal(a, b) && (a == nil) == (b == nil) }
	for i, m := range messages {
		if magic == 0 {
			m.Timestamp = now
		}
		if r := got[i]; r.Offset != int64(i) || r.Timestamp != m.Timestamp || !same(r.Key, m.Key) || !same(r.Value, m.Value) || len(r.Headers) > 0 {
			t.Fatalf("record %d is %.20v, want %.20v", i, r, m)
		}
	}
}

func TestConvert(t *testing.T) {
	// These straddle the decompressor's window at every field, and exceed it.
	messages, rng := slices.Clone(samples), rand.New(rand.NewPCG(1, 2))
	for i := range 8000 {
		messages = append(messages, message{Timestamp: now + int64(i), Key: make([]byte, rng.IntN(4)), Value: fmt.Append(nil, rng.IntN(1000))})
	}
	messages = append(messages, message{Key: make([]byte, windowSize+1), Value: make([]byte, 2*windowSize)})
	for magic := range int8(2) {
		for codec := range Zstd {
			set := messageset.Encode(magic, int8(codec), messages...)
			for topic, want := range map[Codec]Codec{Producer: codec, None: None, Zstd: Zstd} {
				p := produce()
				p.Compression.Codec = topic
				batch, err := p.Convert([]byte("used"), set)
				if h, _ := ParseHeader(batch); err != nil || h.Attributes.Codec() != want || h.HasProducer() {
					t.Fatalf("magic %d with %s, in a topic with %s: %+v, %v", magic, codec, topic, h, err)
				}
				checkConverted(t, batch, magic, messages)
			}
		}
	}
}

func TestConvertRefuses(t *testing.T) {
	const corruptMessage, tooLarge, invalidRecord = 2, 10, 87
	plain, zipped := messageset.Encode(1, messageset.None, samples...), messageset.Encode(1, messageset.Gzip, samples...)
	flipped := func(b []byte, i int) []byte {
		b = bytes.Clone(b)
		b[i] ^= 1
		return b
	}
	wrapped := func(set []byte) []byte { return messageset.Wrap(1, messageset.Gzip, set) }
	noise := make([]byte, 2000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	for _, test := range []struct {
		name  string
		set   []byte
		topic Codec
		want  int
	}{
		{"a wrong CRC", flipped(plain, len(plain)-1), Producer, corruptMessage},
		{"a wrong CRC of the wrapper", flipped(zipped, posMessageTimestamp), Producer, corruptMessage},
		{"a wrong CRC in the wrapper", wrapped(flipped(plain, len(plain)-1)), Producer, corruptMessage},
		{"a wrong length", flipped(plain, posLength+3), Producer, corruptMessage},
		{"a truncated message", plain[:len(plain)-1], Producer, corruptMessage},
		{"a truncated wrapper", zipped[:len(zipped)-1], Producer, corruptMessage},
		{"a truncated message in the wrapper", wrapped(plain[:len(plain)-1]), Producer, corruptMessage},
		{"a value that is not gzip", samples[0].AppendTo(nil, 0, 1, messageset.Gzip), Producer, corruptMessage},
		{"two magics", samples[0].AppendTo(slices.Clip(plain), 4, 0, 0), Producer, invalidRecord},
		{"another magic in the wrapper", messageset.Wrap(0, messageset.Gzip, plain), Producer, invalidRecord},
		{"two wrappers", slices.Concat(zipped, zipped), Producer, invalidRecord},
		{"a wrapper after a message", slices.Concat(plain, zipped), Producer, invalidRecord},
		{"a wrapper in a wrapper", wrapped(zipped), Producer, invalidRecord},
		{"an empty wrapper", wrapped(nil), Producer, invalidRecord},
		{"a null wrapper", message{}.AppendTo(nil, 0, 1, messageset.Gzip), Producer, invalidRecord},
		{"zstd", samples[0].AppendTo(nil, 0, 1, int8(Zstd)), Producer, invalidRecord},
		{"a large batch", bytes.Repeat(plain, 5), Producer, tooLarge},
		{"a large set that makes a small batch", messageset.Encode(1, messageset.None, make([]message, 50)...), Producer, 0},
		{"a large message that the topic would compress", message{Value: make([]byte, 1000)}.AppendTo(nil, 0, 1, 0), Gzip, tooLarge},
		{"a large wrapper", messageset.Encode(1, messageset.Gzip, message{Value: noise}), Producer, tooLarge},
		{"a wrapper that the topic would decompress", wrapped(bytes.Repeat(plain, 5)), None, tooLarge},
		{"a wrapper that decompresses to much", wrapped(bytes.Repeat(plain, 50)), Producer, tooLarge},
	} {
		p := produce()
		p.MaxMessageBytes, p.MaxDecompressedBytes, p.Compression.Codec = 1000, 10_000, test.topic
		if _, err := p.Convert(nil, test.set); code(t, err) != test.want {
			t.Errorf("%s: %v, want the code %d", test.name, err, test.want)
		}
	}
}

// TestConvertMemory: a compressed message is not held in memory, however large it is.
func TestConvertMemory(t *testing.T) {
	const size = 16 << 20
	set := messageset.Encode(1, messageset.LZ4, message{Value: make([]byte, size)})
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := produce().Convert(nil, set)
	runtime.ReadMemStats(&after)
	if got := after.TotalAlloc - before.TotalAlloc; err != nil || got >= size { // LZ4 takes two blocks of 4 MiB, unless its pool has them
		t.Errorf("%d bytes allocated, %v", got, err)
	}
	if len(decompressing)+len(decompressingLarge) > 0 {
		t.Error("a token was not returned")
	}
}

// FuzzConvert compares Convert with kmsg's reading of an uncompressed set. The set is also sent in
// a wrapper, and as the value of one, so that the decompressors get bad input too.
func FuzzConvert(f *testing.F) {
	for magic := range int8(2) {
		for codec := range int8(Zstd) {
			f.Add(messageset.Encode(magic, messageset.None, samples...), uint8(codec))
			f.Add(messageset.Encode(magic, codec, samples...), uint8(codec))
		}
	}
	f.Fuzz(func(t *testing.T, set []byte, codec uint8) {
		if !IsMessageSet(set) {
			return
		}
		set = bytes.Clone(set)
		magic, want := int8(set[posMagic]), repairAndRead(set)
		p := produce()
		p.MaxDecompressedBytes = 1 << 20
		for _, in := range [][]byte{set, messageset.Wrap(magic, int8(codec%4), set)} {
			before := bytes.Clone(in)
			batch, err := p.Convert(nil, in)
			switch code(t, err); {
			case !bytes.Equal(in, before):
				t.Fatal("the set was changed")
			case want != nil && err != nil:
				t.Fatalf("a valid set is refused: %v", err)
			case want != nil:
				if diff := cmp.Diff(want, messagesOf(t, batch)); diff != "" {
					t.Fatal(diff)
				}
			case err == nil && set[posMessageCodec]&7 == 0:
				t.Fatal("an invalid set is accepted")
			case err == nil:
				messagesOf(t, batch)
			}
		}
	})
}

// messagesOf returns the records of a batch that is valid apart from its timestamps.
func messagesOf(t *testing.T, batch []byte) (all []message) {
	p := produce()
	p.TimestampType = LogAppendTime
	if _, err := p.Validate(bytes.Clone(batch)); err != nil {
		t.Fatal(err)
	}
	for _, r := range collect(t, batch) {
		all = append(all, message{Timestamp: r.Timestamp, Key: r.Key, Value: r.Value})
	}
	return all
}

// repairAndRead corrects the CRCs of a set, or most inputs would fail at those. It returns the
// messages, or nil unless all are valid, uncompressed and of one magic.
func repairAndRead(set []byte) (all []message) {
	for magic := int8(set[posMagic]); len(set) > 0; {
		if len(set) <= posMessageCodec {
			return nil
		}
		size := Overhead + int64(binary.BigEndian.Uint32(set[posLength:]))
		if size <= posMessageCodec || size > int64(len(set)) {
			return nil
		}
		raw := set[:size]
		binary.BigEndian.PutUint32(raw[posMessageCRC:], crc32.ChecksumIEEE(raw[posMagic:]))
		m := kmsg.MessageV1{Timestamp: now}
		if old := new(kmsg.MessageV0); magic == 0 && old.ReadFrom(raw) == nil {
			m.Offset, m.Attributes, m.Key, m.Value = old.Offset, old.Attributes, old.Key, old.Value
		} else if magic == 0 || m.ReadFrom(raw) != nil {
			return nil
		}
		read := message{Timestamp: m.Timestamp, Key: m.Key, Value: m.Value}
		if m.Attributes&7 != 0 || !bytes.Equal(read.AppendTo(nil, m.Offset, magic, m.Attributes), raw) {
			return nil
		}
		all, set = append(all, read), set[size:]
	}
	return all
}

func BenchmarkConvert(b *testing.B) {
	for _, size := range []int{100, 1000} {
		set := messageset.Encode(1, messageset.None, slices.Repeat([]message{{Timestamp: now, Value: make([]byte, size)}}, 64<<10/size)...)
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			b.SetBytes(int64(len(set)))
			b.ReportAllocs()
			p, buf := produce(), make([]byte, len(set))
			for b.Loop() {
				if _, err := p.Convert(buf, set); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
