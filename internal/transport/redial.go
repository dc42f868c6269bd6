package transport

import (
	"context"
	"net"
	"sync"
	"time"
)

// redialInterval is how often a connection that is not established yet is attempted again. It is
// above the round trip between continents, and bounds the wait after a name has become right.
const redialInterval = 500 * time.Millisecond

// Redialing returns a dial function that follows a host to its new address.
//
// A restarted pod has a new address, and DNS may answer the old one for some time. An attempt there
// is not refused: it hangs until its timeout, long after the name has become right. So while the
// first attempt hangs, a second one runs beside it, and is replaced each redialInterval. Each
// resolves the name again. The first attempt stays, since the link may only be slow. The result is
// that of the attempt which ends first.
func Redialing(dial DialFunc) DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		racing, cancel := context.WithCancel(ctx)
		defer cancel()
		var second sync.WaitGroup
		var conn net.Conn
		var err error
		second.Go(func() {
			if conn, err = redial(racing, dial, network, address); conn != nil || err != nil {
				cancel()
			}
		})
		first, firstErr := dial(racing, network, address)
		cancel()
		second.Wait()
		switch {
		case firstErr == nil:
			if conn != nil {
				_ = conn.Close() // nothing was sent
			}
			return first, nil
		case conn != nil || err != nil:
			return conn, err
		}
		return nil, firstErr
	}
}

// redial begins an attempt each redialInterval, and returns the result of the first that ends
// within its interval. It returns nil and nil if ctx ends first.
func redial(ctx context.Context, dial DialFunc, network, address string) (net.Conn, error) {
	select {
	case <-time.After(redialInterval):
	case <-ctx.Done():
	}
	for ctx.Err() == nil {
		// Not a deadline, at which a dialer can fail before its context has ended.
		attempt, cancel := context.WithCancel(ctx)
		timer := time.AfterFunc(redialInterval, cancel)
		conn, err := dial(attempt, network, address)
		timer.Stop()
		dropped := attempt.Err() != nil
		cancel()
		if err == nil || !dropped {
			return conn, err
		}
	}
	return nil, nil
}
