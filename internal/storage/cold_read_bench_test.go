package storage

import (
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"

	"ottla/internal/base/vfs"
	"ottla/internal/storage/iosched"
)

// BenchmarkColdRead reads a log that is not in the page cache, as a consumer of old records does:
// fetches of 1 MiB, which go to a socket in the steps of package transport. The temporary directory
// must be on the disk to measure. The file can be copied into an earlier release for a comparison.
func BenchmarkColdRead(b *testing.B) {
	const logBytes, fetchBytes, sendStep = 512 << 20, 1 << 20, 256 << 10
	for _, batchBytes := range []int{1 << 10, 16 << 10, 500 << 10} {
		b.Run(fmt.Sprintf("batch=%d", batchBytes), func(b *testing.B) {
			c := testConfig()
			c.SegmentBytes, c.IndexInterval = 128<<20, 4096
			l, err := OpenLog(LogOptions{FS: vfs.OS, Path: b.TempDir() + "/t-0", Topic: "t", Config: c, Disk: iosched.New()})
			noError(b, err)
			defer func() { noError(b, l.Close()) }()
			raw, h := batch(b, 1, batchBytes, 1)
			for range logBytes / len(raw) {
				_, err := l.AppendAsLeader(raw, h, LeaderAppend{LeaderEpoch: 1, Now: 1})
				noError(b, err)
			}
			noError(b, l.Flush(l.End().Offset))
			conn := discardingConn(b)
			b.SetBytes(l.Size())
			b.ReportAllocs()
			for b.Loop() {
				b.StopTimer()
				for _, s := range l.Segments() {
					f, err := vfs.OS.Open(s.Path)
					noError(b, err)
					f.Forget(0, 0)
					noError(b, f.Close())
				}
				b.StartTimer()
				for offset, end := int64(0), l.End(); offset < end.Offset; {
					s, err := l.Read(offset, fetchBytes, end, true)
					noError(b, err)
					for at := 0; at < s.Size(); at += sendStep {
						_, err := s.SendRange(conn, at, min(sendStep, s.Size()-at))
						noError(b, err)
					}
					offset += int64(s.Size() / len(raw))
					s.Release()
				}
			}
		})
	}
}

func noError(tb testing.TB, err error) {
	if err != nil {
		tb.Helper()
		tb.Fatal(err)
	}
}

// discardingConn returns a TCP connection on loopback, whose peer reads and drops all bytes.
func discardingConn(b *testing.B) net.Conn {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	noError(b, err)
	conn, err := net.Dial("tcp", listener.Addr().String())
	noError(b, err)
	peer, err := listener.Accept()
	noError(b, errors.Join(err, listener.Close()))
	var reading sync.WaitGroup
	reading.Go(func() {
		for buf := make([]byte, 1<<20); ; {
			if _, err := io.ReadFull(peer, buf); err != nil {
				return
			}
		}
	})
	b.Cleanup(func() {
		noError(b, conn.Close())
		reading.Wait()
		noError(b, peer.Close())
	})
	return conn
}
