package localcluster

import (
	"fmt"
	"math"
	"net"
	"slices"
	"strconv"
	"syscall"

	"ottla/internal/base/errno"
)

// A Service is something for which each node has a port.
type Service string

// The services of a node.
const (
	Clients     Service = "clients"
	Controllers Service = "controllers"
	Console     Service = "the console"
	Registry    Service = "the schema registry"
)

var services = []Service{Clients, Controllers, Console, Registry}

// Ports has the ports that a user has chosen for node 1. Each further node has the next one. A
// service without an entry gets free ports.
type Ports map[Service]int

// A PortError reports that a service cannot have the chosen ports.
type PortError struct {
	Service Service
	Why     string // with the remedy
}

func (e *PortError) Error() string { return e.Why }

// assign returns count ports for each of the wanted services, none of them among the taken ones.
func (p Ports) assign(count int, taken []int, wanted ...Service) (map[Service][]int, error) {
	ports := map[Service][]int{}
	for _, s := range services { // also for those that are not wanted yet, to keep them free
		first, chosen := p[s]
		if !chosen {
			continue
		}
		if last := math.MaxUint16 - count + 1; first < 1 || first > last {
			return nil, &PortError{s, fmt.Sprintf("choose a port from 1 to %d, since each further node has the next one", last)}
		}
		for port := first; port < first+count; port++ {
			if slices.Contains(taken, port) {
				return nil, &PortError{s, fmt.Sprintf("port %d would be used twice; choose ports that are at least %d apart", port, count)}
			}
			if free, err := FreePorts(port, 1); err != nil || free[0] != port {
				return nil, &PortError{s, unusable(port, err)}
			}
			ports[s], taken = append(ports[s], port), append(taken, port)
		}
	}
	for _, s := range wanted {
		if ports[s] != nil {
			continue
		}
		from := map[Service]int{Clients: 9092, Console: 9644, Registry: 8081}[s]
		if s == Controllers {
			from = ports[Clients][0]
		}
		free, err := FreePorts(from, count+len(taken))
		if err != nil {
			return nil, err
		}
		ports[s] = slices.DeleteFunc(free, func(port int) bool { return slices.Contains(taken, port) })[:count]
		taken = append(taken, ports[s]...)
	}
	return ports, nil
}

func unusable(port int, err error) string {
	if err != nil {
		return fmt.Sprintf("%s; choose other ports", err)
	}
	return fmt.Sprintf("port %d is in use; stop what listens there, or choose other ports", port)
}

// check returns a [*PortError] if a node has another port than the chosen one. A node that lacks a
// registry is about to get it.
func (p Ports) check(nodes []*Node) error {
	for _, s := range services {
		for i, n := range nodes {
			if first, chosen := p[s]; chosen && n.ports[s] != 0 && n.ports[s] != first+i {
				return &PortError{s, fmt.Sprintf("node %d exists, and has port %d for %s; omit the flag, or create another cluster with --dir", n.ID, n.ports[s], s)}
			}
		}
	}
	return nil
}

// portOf returns the port of host:port, or 0 if there is none.
func portOf(address string) int {
	_, text, _ := net.SplitHostPort(address)
	port, _ := strconv.Atoi(text)
	return port
}

// FreePorts returns the first count unused loopback ports at or above from. It does not reserve
// them.
func FreePorts(from, count int) (ports []int, err error) {
	var taken []net.Listener // until all are found
	defer func() {
		for _, l := range taken {
			_ = l.Close() // nobody has connected
		}
	}()
	for port := from; len(ports) < count; port++ {
		l, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(port))
		if errno.Is(err, syscall.EADDRINUSE) {
			continue
		}
		if err != nil {
			return nil, err
		}
		taken, ports = append(taken, l), append(ports, port)
	}
	return ports, nil
}
