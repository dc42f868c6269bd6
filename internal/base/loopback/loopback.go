// Package loopback listens at localhost by both of its addresses. Package net binds only one
// address of a name, and some clients try only the first that their resolver returns.
package loopback

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"syscall"

	"ottla/internal/base/errno"
)

// Listen is [net.ListenConfig.Listen], except that the host localhost means both 127.0.0.1 and, if
// the machine has it, ::1. The listener's address is then the first. A port that another program
// has at either address is in use, since clients would reach that program by chance.
func Listen(ctx context.Context, network, address string) (net.Listener, error) {
	var system net.ListenConfig
	host, port, _ := net.SplitHostPort(address) // package net reports a malformed address
	if !strings.EqualFold(host, "localhost") {
		return system.Listen(ctx, network, address)
	}
	for {
		v4, err := system.Listen(ctx, network, "127.0.0.1:"+port)
		if err != nil {
			return nil, err
		}
		_, bound, _ := net.SplitHostPort(v4.Addr().String())
		v6, err := system.Listen(ctx, network, "[::1]:"+bound)
		switch {
		case err == nil:
			return &pair{Listener: v4, v6: v6, accepted: make(chan accepted), closed: make(chan struct{})}, nil
		case !errno.Is(err, syscall.EADDRINUSE): // the machine has no IPv6
			return v4, nil
		}
		if err = errors.Join(err, v4.Close()); port != "0" {
			return nil, err
		}
	}
}

// Both returns localhost:port for 127.0.0.1:port, and any other address as it is. It is for default
// addresses, which are shown and advertised as 127.0.0.1 because that needs no resolver.
func Both(address string) string {
	if port, ok := strings.CutPrefix(address, "127.0.0.1:"); ok {
		return "localhost:" + port
	}
	return address
}

// A pair accepts the connections of two sockets. Until the first Accept they wait in the kernel.
type pair struct {
	net.Listener // at 127.0.0.1
	v6           net.Listener

	accepted    chan accepted
	closed      chan struct{}
	start, stop sync.Once
	acceptors   sync.WaitGroup
}

type accepted struct {
	conn net.Conn
	err  error
}

func (p *pair) Accept() (net.Conn, error) {
	p.start.Do(func() {
		p.acceptors.Go(func() { p.forward(p.Listener) })
		p.acceptors.Go(func() { p.forward(p.v6) })
	})
	select {
	case a := <-p.accepted:
		return a.conn, a.err
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

// forward passes errors on too, so the caller of Accept sets the pace after one.
func (p *pair) forward(l net.Listener) {
	for {
		conn, err := l.Accept()
		select {
		case p.accepted <- accepted{conn, err}:
		case <-p.closed:
			if err == nil {
				_ = conn.Close() // nothing was sent
			}
			return
		}
	}
}

func (p *pair) Close() error {
	p.start.Do(func() {}) // no acceptor starts after this
	p.stop.Do(func() { close(p.closed) })
	defer p.acceptors.Wait()
	return errors.Join(p.Listener.Close(), p.v6.Close())
}
