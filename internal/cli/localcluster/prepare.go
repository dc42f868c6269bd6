package localcluster

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"ottla/internal/base/humanize"
	"ottla/internal/base/textfile"
	"ottla/internal/base/vfs"
)

// ErrCommaInPath reports a cluster directory that cannot be part of log.dirs.
var ErrCommaInPath = errors.New("log.dirs cannot have a comma in a path")

// ErrNoNodes reports a negative number of nodes.
var ErrNoNodes = errors.New("a cluster needs at least one node")

// A SizeError reports that the cluster exists with another number of nodes than requested.
type SizeError struct {
	Dir   string
	Nodes int // that it has
}

func (e *SizeError) Error() string {
	return fmt.Sprintf("the cluster in %s has %s", e.Dir, humanize.Plural(e.Nodes, "node"))
}

// Prepare writes the configuration of a new cluster with count nodes, unless the cluster exists.
// A count of 0 accepts any existing cluster, and gives a new one three nodes. Bad input returns
// [ErrNoNodes], [ErrCommaInPath], a [*SizeError] or a [*PortError].
func (c *Cluster) Prepare(count int, chosen Ports) error {
	switch {
	case count < 0:
		return ErrNoNodes
	case len(c.Nodes) > 0 && count != 0 && count != len(c.Nodes):
		return &SizeError{c.Dir, len(c.Nodes)}
	case len(c.Nodes) > 0:
		return chosen.check(c.Nodes)
	case count == 0:
		count = 3
	}
	ports, err := chosen.assign(count, nil, Clients, Controllers, Console)
	if err != nil {
		return err
	}
	for i := count - 1; i >= 0; i-- {
		if err := c.write(i, ports); err != nil {
			return err
		}
	}
	for id := int32(1); id <= int32(count); id++ {
		n, err := c.read(id)
		if err != nil {
			return err
		}
		c.Nodes = append(c.Nodes, n)
	}
	return nil
}

// write writes the server.properties of node i+1.
func (c *Cluster) write(i int, ports map[Service][]int) error {
	count := len(ports[Clients])
	local := func(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }
	controllers := 3 // more only make it slower, and with two none may fail
	if count < 3 {
		controllers = 1
	}
	var voters []string
	for v := range controllers {
		voters = append(voters, fmt.Sprintf("%d@%s", v+1, local(ports[Controllers][v])))
	}
	dir, err := filepath.Abs(filepath.Join(c.Dir, "node-"+strconv.Itoa(i+1)))
	if err != nil {
		return err
	}
	if strings.Contains(dir, ",") {
		return ErrCommaInPath
	}
	roles, listeners := "broker", "PLAINTEXT://"+local(ports[Clients][i])
	if i < controllers {
		roles, listeners = "broker,controller", listeners+",CONTROLLER://"+local(ports[Controllers][i])
	}
	var text bytes.Buffer
	for _, kv := range [][2]string{
		{"node.id", strconv.Itoa(i + 1)}, {"process.roles", roles}, {"listeners", listeners}, {"controller.listener.names", "CONTROLLER"},
		{"controller.quorum.voters", strings.Join(voters, ",")}, {"log.dirs", filepath.Join(dir, "data")}, {"ottla.console.listener", local(ports[Console][i])},
	} {
		fmt.Fprintln(&text, textfile.FormatProperty(kv[0], kv[1]))
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return vfs.WriteFileAtomic(vfs.OS, filepath.Join(dir, "server.properties"), text.Bytes())
}
