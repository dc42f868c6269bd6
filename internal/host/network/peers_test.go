package network

import (
	"context"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/transport"
)

// TestControllerSearch: an address that hangs holds the search up briefly at first. A slow link
// gets more time with each attempt, and other addresses do not pay for that.
func TestControllerSearch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &Peers{Controllers: transport.NewNodes(transport.ClientOptions{Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}})}
		defer p.Controllers.Close()
		call := p.ControllerSearch("metadata")
		var took []int64
		for _, address := range []string{"a:1", "a:1", "b:1", "a:1", "a:1", "a:1"} {
			began := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			if _, err := call(ctx, address, kmsg.NewPtrApiVersionsRequest()); err == nil {
				t.Errorf("%s has responded", address)
			}
			cancel()
			took = append(took, time.Since(began).Milliseconds())
		}
		if want := []int64{250, 500, 250, 1000, 2000, 2000}; !slices.Equal(took, want) {
			t.Errorf("the attempts take %v ms, want %v", took, want)
		}
	})
}
