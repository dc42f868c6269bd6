package demo

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// A registryProxy serves a node's schema registry by plain HTTP. Because of appsListener the
// registry itself serves HTTPS, with a certificate that no serializer of a visitor would trust.
type registryProxy struct {
	target    atomic.Pointer[string] // the registry's URL, which changes with each start of the node
	server    http.Server
	transport http.Transport
	serving   sync.WaitGroup
}

// listen serves at a port until close is called.
func (p *registryProxy) listen(port int, users *credentials, log *slog.Logger) error {
	l, err := net.Listen("tcp", local(port))
	if err != nil {
		return fmt.Errorf("listen for the schema registry: %w", err)
	}
	errorLog := slog.NewLogLogger(log.Handler(), slog.LevelDebug)
	p.transport.TLSClientConfig = &tls.Config{RootCAs: users.trusted, MinVersion: tls.VersionTLS13}
	p.server.ReadHeaderTimeout, p.server.ErrorLog = 10*time.Second, errorLog
	p.server.Handler = &httputil.ReverseProxy{Transport: &p.transport, ErrorLog: errorLog, Rewrite: func(r *httputil.ProxyRequest) {
		r.Out.URL.Scheme, r.Out.URL.Host = "https", strings.TrimPrefix(*p.target.Load(), "https://") // the header Host stays, for the registry to check
	}}
	p.serving.Go(func() {
		if err := p.server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			log.Error("serve the schema registry", "error", err)
		}
	})
	return nil
}

func (p *registryProxy) close() error {
	defer p.serving.Wait()
	defer p.transport.CloseIdleConnections()
	return p.server.Close()
}
