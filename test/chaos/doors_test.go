//go:build chaos

package chaos

import (
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A door is a listener that all nodes have, and how one comes in there.
type door struct {
	port         int
	login, admin []kgo.Opt       // of the clients, and of the test itself
	used         context.Context // until clients use another door
	leave        context.CancelFunc
}

func newDoor(port int, login, admin []kgo.Opt) *door {
	d := &door{port: port, login: login, admin: admin}
	d.used, d.leave = context.WithCancel(context.Background())
	return d
}

// move has all clients, and the test itself, use another door from now on.
func (c *cluster) move(to *door) {
	c.t.Helper()
	from := c.door.Swap(to)
	c.connect()
	from.leave()
}

// atEachDoor runs a client until ctx ends, and begins anew at each door.
func (c *cluster) atEachDoor(ctx context.Context, running *sync.WaitGroup, client func(context.Context)) {
	running.Go(func() {
		for ctx.Err() == nil {
			here, leave := context.WithCancel(ctx)
			context.AfterFunc(c.door.Load().used, leave)
			client(here)
			leave()
		}
	})
}
