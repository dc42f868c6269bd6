package loopback

import (
	"errors"
	"net"
	"syscall"
	"testing"

	"go.uber.org/goleak"

	"ottla/internal/base/errno"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func listenV6(t *testing.T) (l net.Listener, port string) {
	l, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		t.Skip("this machine has no ::1:", err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l, portOf(l)
}

func portOf(l net.Listener) string {
	_, port, _ := net.SplitHostPort(l.Addr().String())
	return port
}

func TestLocalhostHasBothAddresses(t *testing.T) {
	listenV6(t)
	l, err := Listen(t.Context(), "tcp", "localhost:0")
	if err != nil {
		t.Fatal(err)
	}
	for _, host := range []string{"::1", "127.0.0.1", "::1"} {
		client, err := net.Dial("tcp", net.JoinHostPort(host, portOf(l)))
		if err != nil {
			t.Fatal(err)
		}
		conn, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		if _, direct := conn.(*net.TCPConn); !direct || conn.RemoteAddr().String() != client.LocalAddr().String() {
			t.Errorf("accepted a %T from %v, want a *net.TCPConn, for sendfile, from %v", conn, conn.RemoteAddr(), client.LocalAddr())
		}
		_, _ = client.Close(), conn.Close()
	}
	if err := l.Close(); err != nil {
		t.Error(err)
	}
	if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("Accept after Close: %v", err)
	}
	if err := l.Close(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("a second Close: %v", err)
	}
}

func TestPortInUseAtOneAddress(t *testing.T) {
	_, port := listenV6(t)
	if _, err := Listen(t.Context(), "tcp", "localhost:"+port); !errno.Is(err, syscall.EADDRINUSE) {
		t.Errorf("got %v, want the port in use", err)
	}
}
