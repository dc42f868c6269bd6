package localcluster

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"ottla/internal/base/textfile"
	"ottla/internal/base/vfs"
	"ottla/internal/config"
)

const registryKey = "ottla.schema.registry.listener"

// perNodeKeys cannot have one value on several nodes of a machine.
var perNodeKeys = []string{"node.id", "broker.id", "listeners", "advertised.listeners", "log.dir", "log.dirs", "metadata.log.dir", "ottla.console.listener", "ottla.http.produce.listener", registryKey}

// ErrRunning reports that the settings of a node would change while it runs.
var ErrRunning = errors.New("running nodes would not get the new settings")

// A PerNodeError reports a setting for all nodes that has to differ between them.
type PerNodeError struct{ Key string }

func (e *PerNodeError) Error() string { return "each node needs its own " + e.Key }

// Settings are changes to the server.properties of all nodes.
type Settings struct {
	Set      []string // each as key=value
	Registry bool     // a node without a schema registry gets one
	// RegistryPort is the port of that registry on node 1, as in [Ports]; 0 for free ones.
	RegistryPort int
}

// Configure writes settings to the files of a prepared cluster. It writes nothing if it returns
// [ErrRunning], a [*PerNodeError], a [*PortError], or an error about an invalid or unknown setting.
func (c *Cluster) Configure(s Settings) error {
	sets, err := c.settingsByNode(s)
	if err != nil {
		return err
	}
	running, err := c.Running()
	if err != nil {
		return err
	}
	texts := make([][]byte, len(c.Nodes))
	for i, n := range c.Nodes {
		if texts[i], err = edited(n.path("server.properties"), sets[i]); err != nil {
			return err
		}
		if texts[i] != nil && slices.Contains(running, n) {
			return ErrRunning
		}
	}
	for i, n := range c.Nodes {
		if texts[i] == nil {
			continue
		}
		if err := vfs.WriteFileAtomic(vfs.OS, n.path("server.properties"), texts[i]); err != nil {
			return err
		}
		if c.Nodes[i], err = c.read(n.ID); err != nil {
			return err
		}
	}
	return nil
}

// settingsByNode returns what to set on each of c.Nodes.
func (c *Cluster) settingsByNode(s Settings) ([][]string, error) {
	for _, setting := range s.Set {
		if key, value := splitSetting(setting); len(c.Nodes) > 1 && value != "" && slices.Contains(perNodeKeys, key) {
			return nil, &PerNodeError{key}
		}
	}
	sets := slices.Repeat([][]string{s.Set}, len(c.Nodes))
	if !s.Registry || !slices.ContainsFunc(c.Nodes, func(n *Node) bool { return n.Registry == "" }) {
		return sets, nil
	}
	var taken []int // those of a stopped node only look free
	for _, n := range c.Nodes {
		taken = slices.AppendSeq(taken, maps.Values(n.ports))
	}
	chosen := Ports{}
	if s.RegistryPort != 0 {
		chosen[Registry] = s.RegistryPort
	}
	ports, err := chosen.assign(len(c.Nodes), taken, Registry)
	if err != nil {
		return nil, err
	}
	for i, n := range c.Nodes {
		if n.Registry == "" {
			sets[i] = append([]string{fmt.Sprintf("%s=127.0.0.1:%d", registryKey, ports[Registry][i])}, s.Set...)
		}
	}
	return sets, nil
}

func splitSetting(setting string) (key, value string) {
	key, value, _ = strings.Cut(setting, "=")
	return strings.TrimSpace(key), value
}

// check returns why a node would not start, or which key of s.Set it would not know. A node only
// logs that, where nobody looks.
func check(s config.Sources) error {
	report, err := config.Check(s)
	if err != nil {
		return err
	}
	for _, f := range report.Findings {
		if f.Verdict == "unknown" && f.From == "--set" {
			return fmt.Errorf("--set: %s %s", f.Key, f.Why)
		}
	}
	_, err = config.Parse(s)
	return err
}

// edited returns the text of a properties file with further settings, or nil if it has them.
func edited(file string, set []string) ([]byte, error) {
	if len(set) == 0 {
		return nil, nil
	}
	if err := check(config.Sources{File: file, Set: set}); err != nil {
		return nil, err
	}
	values := map[string]string{}
	for _, setting := range set {
		key, value := splitSetting(setting)
		values[key] = value
	}
	return textfile.EditProperties(file, values)
}
