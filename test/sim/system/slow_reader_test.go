//go:build slow

package system

import (
	"encoding/binary"
	"io"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
)

// socketBytes is more than a connection of the simulated network buffers.
const socketBytes = 128 << 10

// readSlowly fetches the first partition of a topic from its "node", and pauses "for" a time after
// the size of the response. Without a fault, the rest has to follow.
func readSlowly(r *run, s step) {
	p := r.topic(s.text("topic")).allPartitions()[0]
	conn, err := r.net.dialer(clientHost)(r.ctx, "tcp", r.machine(int32(s.int("node"))).host+":9092")
	if err != nil {
		r.fail("stuck", "connect: %v", err)
		return
	}
	defer conn.Close()
	req := fetchRequest(p, 0, 0)
	req.Version = versions[kmsg.Fetch]
	var size uint32
	if _, err = conn.Write(protocol.AppendRequest(nil, req, 1, new("slow-reader"))); err == nil {
		err = binary.Read(conn, binary.BigEndian, &size)
	}
	if err != nil || size < socketBytes {
		r.fail("stuck", "the response has %d bytes, too few to block the broker: %v", size, err)
		return
	}
	r.sleep(s.duration("for"))
	if n, err := io.CopyN(io.Discard, conn, int64(size)); err != nil {
		r.fail("dropped", "a slow reader got %d of %d bytes: %v", n, size, err)
	}
}
