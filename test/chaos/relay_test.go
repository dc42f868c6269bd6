//go:build chaos

package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// relay has the hardware address to which the packets of impaired links go. It is a TAP device on
// the lab's bridge, and does the work of netem, which the kernels of small virtual machines lack.
const relay host = 254

// An impairment is what happens to the packets of a link, in each direction.
type impairment struct {
	loss  float64       // the share that is dropped
	delay time.Duration // of the others; all links share one queue, so they must have the same
}

// impair impairs all links between two sets of hosts until the fault is over.
func (c *cluster) impair(these, those []host, how impairment) func() {
	if err := startRelay(); err != nil {
		c.t.Fatal(err)
	}
	eachLink := func(update func(link any)) {
		for _, a := range these {
			for _, b := range those {
				if a == b {
					continue
				}
				update([2]host{a, b})
				update([2]host{b, a})
				if err := errors.Join(links.change(a, b, 0), links.change(b, a, 0)); err != nil {
					c.t.Fatal(err)
				}
			}
		}
	}
	eachLink(func(link any) { links.impaired.Store(link, how) })
	return func() { eachLink(links.impaired.Delete) }
}

// startRelay starts the relay, which runs until the lab ends.
var startRelay = sync.OnceValue(func() error {
	request, err := unix.NewIfreq("relay")
	if err != nil {
		return err
	}
	request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err == nil {
		err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
	}
	if err == nil {
		err = run("ip link set relay txqueuelen %d master br0 up", relayFrames)
	}
	if err != nil {
		return fmt.Errorf("make a TAP device: %w", err)
	}
	tap, queue := os.NewFile(uintptr(fd), "relay"), make(chan frame, relayFrames)
	go receiveFrames(tap, queue)
	go func() {
		for f := range queue {
			if wait := time.Until(f.due); wait > 0 {
				pause(context.Background(), wait)
			}
			_, _ = tap.Write(f.bytes) // a network may lose a frame
		}
	}()
	return nil
})

// relayFrames is the length of the relay's queues: 50 ms of 300 MB/s.
const relayFrames = 10_000

// A frame is an Ethernet frame in the relay's queue.
type frame struct {
	bytes []byte
	due   time.Time
}

// receiveFrames queues the frames that are not lost, addressed to their real receivers.
func receiveFrames(tap *os.File, queue chan<- frame) {
	// The positions of the last bytes of addresses, in an Ethernet frame with an IPv4 packet.
	const posToMAC, posFromMAC, posToIP = 5, 11, 33
	b := make([]byte, 1<<16)
	for {
		n, err := tap.Read(b)
		if err != nil {
			panic(fmt.Sprintf("read the relay's device: %v", err))
		}
		if multicast := b[0]&1 != 0; n <= posToIP || multicast || host(b[posToMAC]) != relay {
			continue // the bridge floods frames for unknown addresses
		}
		from, to := host(b[posFromMAC]), host(b[posToIP]-1)
		found, _ := links.impaired.Load([2]host{from, to})
		how, _ := found.(impairment) // none, if the fault has just ended
		if rand.Float64() >= how.loss {
			b[posToMAC], b[posFromMAC] = byte(to), byte(relay)
			queue <- frame{slices.Clone(b[:n]), time.Now().Add(how.delay)}
		}
	}
}
