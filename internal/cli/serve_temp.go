package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"ottla"
	"ottla/internal/base/sysinfo"
	"ottla/internal/tempcluster"
	"ottla/internal/tempcluster/control"
)

// A tempGreeting is the line that `serve --temp` prints when it is ready.
type tempGreeting struct {
	BootstrapServers string     `json:"bootstrap_servers"`
	SchemaRegistry   string     `json:"schema_registry"`
	Control          string     `json:"control"`
	Dir              string     `json:"dir"`
	Nodes            []tempNode `json:"nodes"`
}

type tempNode struct {
	ID             int    `json:"id"`
	Address        string `json:"address"`
	SchemaRegistry string `json:"schema_registry"`
}

// serveTemp runs a cluster for a test, until ctx ends or the parent process ends.
func (a *app) serveTemp(ctx context.Context, nodes int, set []string) (err error) {
	settings := map[string]string{}
	for _, setting := range set {
		key, value, ok := strings.Cut(setting, "=")
		if !ok {
			return usagef("--set %s: write key=value", setting)
		}
		settings[strings.TrimSpace(key)] = value
	}
	// A developer's environment often configures another Kafka, which must not change a test.
	env := slices.DeleteFunc(slices.Clone(a.Env), func(v string) bool { return !strings.HasPrefix(v, "KAFKA_CREATE_TOPICS") })

	ctx, cancel := sysinfo.UntilParentEnds(ctx)
	defer cancel()
	c, err := tempcluster.Start(ctx, tempcluster.Options{Nodes: nodes, Settings: settings, Env: env, Logger: a.logger(true), Release: ottla.Version})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close()) }()

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return fmt.Errorf("listen for faults: %w", err)
	}
	server := &http.Server{Handler: control.Handler(c), ReadHeaderTimeout: time.Minute, BaseContext: func(net.Listener) context.Context { return ctx }}
	served := make(chan error, 1)
	go func() { served <- server.Serve(listener) }()
	defer server.Close()

	g := tempGreeting{BootstrapServers: strings.Join(c.Addrs(), ","), SchemaRegistry: c.RegistryURLs()[0], Control: "http://" + listener.Addr().String(), Dir: c.Dir()}
	for i, address := range c.Addrs() {
		g.Nodes = append(g.Nodes, tempNode{i + 1, address, c.RegistryURLs()[i]})
	}
	if err := errors.Join(writeJSON(a.out, g, false), a.out.Flush()); err != nil {
		return err
	}
	select {
	case <-ctx.Done():
		return nil
	case err := <-served:
		return err
	}
}
