//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"

	"ottla/test/bench/rig"
	"ottla/test/testenv"
)

const zones = 3

// A node is the broker and controller of a zone.
type node struct {
	*rig.Process
	zone             string
	address, console string // host:port
}

type cluster []node

// startCluster starts a node in each zone, with its data below dir, and waits until all are ready.
func startCluster(ctx context.Context, binary, dir string) (cluster, error) {
	ports, err := testenv.FreePorts(2 * zones)
	if err != nil {
		return nil, err
	}
	var c cluster
	for i := range zones {
		zone := fmt.Sprint("zone-", i)
		m := testenv.Member{Ports: ports[:zones], Index: i, Data: filepath.Join(dir, zone)}
		n := node{zone: zone, address: m.Address(), console: fmt.Sprint("127.0.0.1:", ports[zones+i])}
		cmd := exec.Command(binary, "serve")
		for _, setting := range append(m.Settings(), "broker.rack="+zone, "ottla.console.listener="+n.console,
			"min.insync.replicas=3", // so each follower has a record when it is acknowledged
			"replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector") {
			cmd.Args = append(cmd.Args, "--set", setting)
		}
		if n.Process, err = rig.Start(cmd); err != nil {
			c.kill()
			return nil, err
		}
		c = append(c, n)
	}
	for _, n := range c {
		if err := n.Await(ctx, "start", n.ready); err != nil {
			c.kill()
			return nil, err
		}
	}
	return c, nil
}

func (c cluster) kill() {
	for _, n := range c {
		n.Kill()
	}
}

var replicatedSeries = regexp.MustCompile(`ottla_usage_fetched_bytes_total\{locality="other",reader="follower"\} (\S+)`)

// replicated returns the bytes of the batches that leaders have sent to followers in other zones.
func (c cluster) replicated(ctx context.Context) (sum float64, err error) {
	for _, n := range c {
		metrics, err := n.get(ctx, "/metrics")
		if err != nil {
			return 0, err
		}
		match := replicatedSeries.FindSubmatch(metrics)
		if match == nil {
			return 0, fmt.Errorf("no metric of %s matches %s", n.zone, replicatedSeries)
		}
		sent, err := strconv.ParseFloat(string(match[1]), 64)
		if err != nil {
			return 0, err
		}
		sum += sent
	}
	return sum, nil
}

func (n node) ready(ctx context.Context) bool {
	_, err := n.get(ctx, "/readyz")
	return err == nil
}

func (n node) get(ctx context.Context, path string) (body []byte, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.console+path, nil)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, resp.Body.Close()) }()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s", req.URL, resp.Status)
	}
	return io.ReadAll(resp.Body)
}
