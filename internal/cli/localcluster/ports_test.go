package localcluster

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
)

// freeRange returns the first of count consecutive free ports, below those that the kernel and
// other tests draw.
func freeRange(t *testing.T, count int) int {
	t.Helper()
	for from := 7100; ; from += count {
		ports, err := FreePorts(from, count)
		if err != nil {
			t.Fatal(err)
		}
		if ports[count-1] == from+count-1 {
			return from
		}
	}
}

func TestChosenPorts(t *testing.T) {
	p := freeRange(t, 8)
	chosen := Ports{Clients: p, Console: p + 2, Registry: p + 4}
	c := &Cluster{Dir: t.TempDir()}
	for range 2 { // the same command again finds the cluster as it wants it
		if err := errors.Join(c.Prepare(2, chosen), c.Configure(Settings{Registry: true, RegistryPort: p + 4})); err != nil {
			t.Fatal(err)
		}
	}
	n := c.Nodes[1]
	if got, want := fmt.Sprint(n.Address, n.Console, n.Registry), fmt.Sprintf("127.0.0.1:%d127.0.0.1:%d127.0.0.1:%d", p+1, p+3, p+5); got != want {
		t.Errorf("node 2 has %s, want %s", got, want)
	}
	if got := c.Nodes[0].ports[Controllers]; got != p+6 {
		t.Errorf("the controller has port %d, want the first that is not chosen, %d", got, p+6)
	}
	for _, s := range services {
		if bad := new(PortError); !errors.As(c.Prepare(0, Ports{s: p + 7}), &bad) || bad.Service != s {
			t.Errorf("an existing cluster accepts another port for %s", s)
		}
	}
}

func TestRefusedPorts(t *testing.T) {
	p := freeRange(t, 8)
	busy, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", p+7))
	if err != nil {
		t.Fatal(err)
	}
	defer busy.Close()
	for want, chosen := range map[string]Ports{
		fmt.Sprintf("port %d is in use", p+7):           {Clients: p + 5},
		fmt.Sprintf("port %d would be used twice", p+2): {Clients: p, Registry: p + 2},
		"from 1 to 65533":                               {Console: 65534},
		"from 1 to":                                     {Controllers: 0},
	} {
		c := &Cluster{Dir: t.TempDir()}
		if err := c.Prepare(3, chosen); !errors.As(err, new(*PortError)) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got %v, want %q", chosen, err, want)
		}
		if _, err := c.read(1); err == nil {
			t.Errorf("%v: a cluster was written", chosen)
		}
	}
}
