package transport

import (
	"encoding/binary"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// A frame up to twice as large as the last one is read into one buffer. A larger one gets more
// memory only as its bytes arrive.
func TestFrameIsBelievedByTheLastOne(t *testing.T) {
	const last = 4 << 20
	for size, want := range map[int]int64{7 << 20: 7 << 20, 90 << 20: 2 * last} {
		synctest.Test(t, func(t *testing.T) {
			client, server := net.Pipe()
			fr, p, done := frameReader{conn: server}, &pool{capacity: 1 << 30}, make(chan struct{})
			go func() {
				defer close(done)
				for {
					n, err := fr.next(time.Minute, time.Minute, 100<<20)
					if err != nil {
						return
					}
					var f frame
					_ = fr.body(t.Context(), &f, p, n, time.Minute) // the second frame never ends
					f.release()
				}
			}()
			sent := append(binary.BigEndian.AppendUint32(nil, last), make([]byte, last)...)
			if _, err := client.Write(binary.BigEndian.AppendUint32(sent, uint32(size))); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			if used := p.used.Load(); used != want {
				t.Errorf("a frame that announces %d bytes has %d, want %d", size, used, want)
			}
			_ = client.Close()
			<-done
		})
	}
}
