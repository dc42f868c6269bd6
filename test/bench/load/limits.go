//go:build linux

package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"hash/crc32"
	"io"
	"net"
	"os"
	"syscall"
	"time"
)

// limits measures what the machine does at best, for the broker's figures to be read as a distance
// from that. Everything moves in blocks of 64 KiB.
//
// tcp is one connection over loopback, and with _drop the receiver drops in the kernel.
// tcp_crc_append is what a broker cannot avoid with produced records: one thread receives, checks
// and writes them. append writes to the page cache, and with _fsync each write is synced.
func limits(_ context.Context, args []string, out io.Writer) error {
	f := flag.NewFlagSet("load limits", flag.ContinueOnError)
	dir := f.String("dir", os.TempDir(), "`folder` on the disk to measure")
	total := f.Int("bytes", 1<<30, "bytes to move for each figure")
	if err := f.Parse(args); err != nil {
		return err
	}
	l := lab{dir: *dir, total: *total, block: make([]byte, 64<<10)}
	for i := range l.block {
		l.block[i] = byte(i * 7)
	}
	const cached, memory = 64 << 10, 256 << 20 // bytes that are gone through: within the processor's caches, and beyond
	r := result{"cmd": "limits"}
	for _, m := range []struct {
		figure string
		work   func() (time.Duration, error)
	}{
		{"memcpy_cached_gb_s", func() (time.Duration, error) { return l.copy(cached) }},
		{"memcpy_dram_gb_s", func() (time.Duration, error) { return l.copy(memory) }},
		{"crc32c_cached_gb_s", func() (time.Duration, error) { return l.checksum(cached) }},
		{"crc32c_dram_gb_s", func() (time.Duration, error) { return l.checksum(memory) }},
		{"tcp_gb_s", func() (time.Duration, error) { return l.tcp(func(c net.Conn) error { return readCopied(c, l.total) }) }},
		{"tcp_drop_gb_s", func() (time.Duration, error) { return l.tcp(func(c net.Conn) error { return readDropped(c, l.total) }) }},
		{"tcp_crc_append_gb_s", func() (time.Duration, error) { return l.tcp(l.store) }},
		{"append_gb_s", func() (time.Duration, error) { return l.append(l.write) }},
	} {
		took, err := m.work()
		if err != nil {
			return err
		}
		r[m.figure] = float64(l.total) / 1e9 / took.Seconds()
	}
	for figure, size := range map[string]int{"append_64k_fsync_mb_s": 64 << 10, "append_1m_fsync_mb_s": 1 << 20} {
		written := 0
		took, err := l.append(func(w io.Writer) (err error) {
			written, err = l.sync(w.(*os.File), size)
			return err
		})
		if err != nil {
			return err
		}
		r[figure] = float64(written) / 1e6 / took.Seconds()
	}
	trip, err := l.roundTrip()
	if err != nil {
		return err
	}
	r["tcp_rtt_us"] = trip
	return r.print(out, "", "")
}

// A lab is what the measurements have in common.
type lab struct {
	dir   string
	total int
	block []byte
}

// filled returns memory that is really there: pages that nobody has touched are all one.
func (l *lab) filled(size int) []byte { return bytes.Repeat(l.block, size/len(l.block)) }

func (l *lab) copy(size int) (time.Duration, error) {
	from, to, began := l.filled(size), l.filled(size), time.Now()
	for n := 0; n < l.total; n += size {
		copy(to, from)
	}
	return time.Since(began), nil
}

func (l *lab) checksum(size int) (time.Duration, error) {
	b, began := l.filled(size), time.Now()
	for n := 0; n < l.total; n += size {
		crc32.Checksum(b, castagnoli)
	}
	return time.Since(began), nil
}

// pair returns both ends of a connection.
func pair() (a, b net.Conn, err error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, nil, err
	}
	defer l.Close()
	if a, err = net.Dial("tcp", l.Addr().String()); err != nil {
		return nil, nil, err
	}
	b, err = l.Accept()
	return a, b, err
}

// tcp times how long a receiver takes for what is written to it.
func (l *lab) tcp(receive func(net.Conn) error) (time.Duration, error) {
	a, b, err := pair()
	if err != nil {
		return 0, err
	}
	defer a.Close()
	defer b.Close()
	began, sent := time.Now(), make(chan error, 1)
	go func() { sent <- l.write(a) }()
	if err := receive(b); err != nil {
		return 0, err
	}
	return time.Since(began), <-sent
}

func (l *lab) write(w io.Writer) error {
	for n := 0; n < l.total; n += len(l.block) {
		if _, err := w.Write(l.block); err != nil {
			return err
		}
	}
	return nil
}

// store does what any broker has to do with produced records.
func (l *lab) store(c net.Conn) error {
	_, err := l.append(func(w io.Writer) error {
		b := make([]byte, len(l.block))
		for n := 0; n < l.total; n += len(b) {
			if _, err := io.ReadFull(c, b); err != nil {
				return err
			}
			crc32.Checksum(b, castagnoli)
			if _, err := w.Write(b); err != nil {
				return err
			}
		}
		return nil
	})
	return err
}

// append times what is done with a file that is removed afterwards.
func (l *lab) append(work func(io.Writer) error) (took time.Duration, err error) {
	file, err := os.CreateTemp(l.dir, "limits-*")
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, file.Close(), os.Remove(file.Name())) }()
	began := time.Now()
	err = work(file)
	return time.Since(began), err
}

// sync writes blocks of a size and syncs each, for two seconds at most. It returns the bytes.
func (l *lab) sync(file *os.File, size int) (n int, err error) {
	b := l.filled(size)
	for began := time.Now(); n < l.total/4 && time.Since(began) < 2*time.Second; n += size {
		if _, err := file.Write(b); err != nil {
			return n, err
		}
		if err := syscall.Fdatasync(int(file.Fd())); err != nil {
			return n, err
		}
	}
	return n, nil
}

// roundTrip returns the median time, in µs, that 128 bytes take over loopback and back.
func (l *lab) roundTrip() (float64, error) {
	a, b, err := pair()
	if err != nil {
		return 0, err
	}
	defer a.Close()
	defer b.Close()
	go func() { _, _ = io.Copy(struct{ io.Writer }{b}, struct{ io.Reader }{b}) }() // ends with the connection
	times, message := newHistogram(), l.block[:128]
	for range 20_000 {
		began := time.Now()
		if _, err := a.Write(message); err != nil {
			return 0, err
		}
		if _, err := io.ReadFull(a, message); err != nil {
			return 0, err
		}
		observe(times, time.Since(began))
	}
	return float64(times.ValueAtQuantile(50)), nil
}

// readCopied reads n bytes through a buffer, as consumers do.
func readCopied(c net.Conn, n int) error {
	b := make([]byte, 256<<10)
	for n > 0 {
		got, err := c.Read(b)
		if err != nil {
			return err
		}
		n -= got
	}
	return nil
}

// readDropped has the kernel drop n bytes.
func readDropped(c net.Conn, n int) error { return drop(c, make([]byte, 1<<20), n) }
