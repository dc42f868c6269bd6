package tempcluster

import (
	"context"
	"net"
	"syscall"

	"ottla/internal/base/errno"
)

// A port is a loopback port that stays with a node while the node is down.
//
// A node that is down must refuse connections, so no listener can hold the port. An idle connection
// to the port does instead. The system gives no other socket a port that a connection has, unless
// that socket asks for it by number.
type port struct {
	address string
	ends    []net.Conn // of the idle connection
}

// reserve takes a free port. release must follow, also after an error.
func (p *port) reserve() error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer l.Close()
	p.address = l.Addr().String()
	dialed, err := net.Dial("tcp", p.address)
	if err != nil {
		return err
	}
	p.ends = append(p.ends, dialed)
	for {
		accepted, err := l.Accept()
		if err != nil {
			return err
		}
		if accepted.RemoteAddr().String() == dialed.LocalAddr().String() {
			p.ends = append(p.ends, accepted)
			return nil
		}
		_ = accepted.Close() // a client of the port's last owner
	}
}

// listen returns a listener at the port. The caller closes it.
func (p *port) listen(ctx context.Context) (l net.Listener, err error) {
	// A child process that a parallel test starts has a copy of the last listener until its exec.
	err = retry(ctx, func() (err error) {
		if l, err = net.Listen("tcp", p.address); err != nil && !errno.Is(err, syscall.EADDRINUSE) {
			return finalError{err}
		}
		return err
	})
	return l, err
}

func (p *port) release() {
	for _, end := range p.ends {
		_ = end.Close() // it has carried nothing
	}
}
