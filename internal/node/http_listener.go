package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"golang.org/x/net/netutil"

	"ottla/internal/audit"
	"ottla/internal/auth"
	"ottla/internal/base/loopback"
	"ottla/internal/host/security"
)

// The limits of an [httpListener].
const (
	httpConnections    = 1024 // further ones wait to be accepted
	httpHeaderBytes    = 64 << 10
	httpHeaderTimeout  = 5 * time.Second
	httpRequestTimeout = 30 * time.Second // also for an idle connection
)

// An httpListener is a listener for programs, with the broker's TLS and its users.
type httpListener struct {
	net.Listener
	url       string
	users     *security.HTTPUsers
	trail     audit.Recorder
	auditedAs audit.Type
}

// listenHTTP binds the address in a key. name is that of the listener in its clients' sessions.
func (n *Node) listenHTTP(ctx context.Context, key, name string, auditedAs audit.Type) (*httpListener, error) {
	listen, address := n.options.Listen, n.view.Static.String(key)
	if listen == nil {
		listen = loopback.Listen
	}
	plain, err := listen(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("listen on %s %s (is another %s running?): %w", key, address, name, err)
	}
	users := security.NewHTTPUsers(name, n.consoleUsers, n.certs)
	listener, scheme := users.Secure(netutil.LimitListener(plain, httpConnections))
	return &httpListener{listener, scheme + "://" + plain.Addr().String(), users, n.Audit(), auditedAs}, nil
}

// authenticate returns the session of a request. The audit trail gets each refused credential.
func (l *httpListener) authenticate(r *http.Request) (*auth.Session, error) {
	session, err := l.users.Authenticate(r)
	if err == nil {
		return session, nil
	}
	if header := r.Header.Get("Authorization"); header != "" || r.TLS != nil && len(r.TLS.PeerCertificates) > 0 {
		address, _, _ := net.SplitHostPort(r.RemoteAddr) // it has a port
		l.trail.Record(r.Context(), audit.SignInRefused(l.auditedAs, "", address, audit.MethodOf(header), err.Error()))
	}
	return nil, err
}

func (l *httpListener) close() error {
	_ = l.Close() // the server has closed it, if it ran
	return nil
}

func newHTTPServer(handler http.Handler, logger *slog.Logger) *http.Server {
	return &http.Server{
		Handler: handler, MaxHeaderBytes: httpHeaderBytes, ErrorLog: slog.NewLogLogger(logger.Handler(), slog.LevelDebug),
		ReadHeaderTimeout: httpHeaderTimeout, ReadTimeout: httpRequestTimeout, WriteTimeout: httpRequestTimeout,
	}
}

// serveHTTP serves l until ctx ends, which also cancels the requests in progress. It gives those a
// second to respond.
func serveHTTP(ctx context.Context, server *http.Server, l net.Listener) error {
	server.BaseContext = func(net.Listener) context.Context { return ctx }
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(l) }()
	select {
	case err := <-failed:
		return errors.Join(err, server.Close())
	case <-ctx.Done():
	}
	grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	if server.Shutdown(grace) != nil {
		_ = server.Close() // it can only fail to close the listener again
	}
	<-failed
	return nil
}
