package transport

import (
	"net"
	"sync"
	"sync/atomic"
)

// crypto/tls writes each record of 16 KiB by a system call of its own, which costs more than its
// encryption. It also cannot continue a write that has timed out. So a response is encrypted into a
// buffer, a step at a time, and that is written to the socket.

const (
	// tlsRecord is the most plaintext of a record, and tlsOverhead more than any cipher adds to it.
	tlsRecord, tlsOverhead = 16 << 10, 256
	// Buffers of more than one record may take a cipherShare of the memory for requests, on top of
	// that. A client that reads slowly keeps its buffer. Beyond the limit a step is one record.
	cipherShare = 8
)

// A cipherListener gives out cipherConns.
type cipherListener struct {
	net.Listener
	memory *cipherMemory
}

func (l cipherListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &cipherConn{Conn: c, memory: l.memory}, nil
}

// cipherMemory counts the bytes of a server's large steps.
type cipherMemory struct {
	limit int64
	used  atomic.Int64
}

// A cipherConn is the connection below TLS. One goroutine gathers. The reader of the connection
// writes too, if it has to respond to a message of TLS.
type cipherConn struct {
	net.Conn
	memory  *cipherMemory
	counted int64 // in memory
	mu      struct {
		sync.Mutex
		gathered *buffer // nil: writes go to the socket
	}
}

func (c *cipherConn) Write(p []byte) (int, error) {
	c.mu.Lock()
	if buf := c.mu.gathered; buf != nil {
		buf.b = append(buf.b, p...)
		c.mu.Unlock()
		return len(p), nil
	}
	c.mu.Unlock()
	return c.Conn.Write(p)
}

// gather begins a step, and returns how many of n bytes of plaintext it is for. end must follow.
func (c *cipherConn) gather(n int64) int64 {
	if n > tlsRecord {
		if c.counted = n; c.memory.used.Add(n) > c.memory.limit {
			c.memory.used.Add(-n)
			c.counted, n = 0, tlsRecord
		}
	}
	buf := getBuffer(int(n + (n/tlsRecord+1)*tlsOverhead))
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.gathered = buf
	return n
}

// unsent returns the gathered bytes after the first sent. If there are none, it ends the step.
func (c *cipherConn) unsent(sent int) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	if rest := c.mu.gathered.b[sent:]; len(rest) > 0 {
		return rest
	}
	c.endLocked()
	return nil
}

// end ends the step, if unsent has not.
func (c *cipherConn) end() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.endLocked()
}

func (c *cipherConn) endLocked() {
	if c.mu.gathered != nil {
		putBuffer(c.mu.gathered)
		c.memory.used.Add(-c.counted)
		c.mu.gathered, c.counted = nil, 0
	}
}
