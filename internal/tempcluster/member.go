package tempcluster

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"sync/atomic"

	"ottla/internal/base/loopback"
	"ottla/internal/base/vfs"
	"ottla/internal/config"
	"ottla/internal/node"
	"ottla/internal/tempcluster/faults"
	"ottla/internal/transport"
)

// A member is a node of the cluster through all its restarts.
type member struct {
	id           int32
	isController bool
	options      Options
	faults       *faults.Injector
	config       *config.Config

	client, internal, controller, registry port // controller is unused unless isController

	node        atomic.Pointer[node.Node] // nil while it is down
	registryURL atomic.Pointer[string]
	crashed     *atomic.Bool // cuts off the disk and the log of the latest node
}

func (m *member) ports() []*port {
	ports := []*port{&m.client, &m.internal, &m.registry}
	if m.isController {
		ports = append(ports, &m.controller)
	}
	return ports
}

func (m *member) reservePorts() error {
	for _, p := range m.ports() {
		if err := p.reserve(); err != nil {
			return err
		}
	}
	return nil
}

func (m *member) releasePorts() {
	for _, p := range m.ports() {
		p.release()
	}
}

func (m *member) listen(ctx context.Context, network, address string) (net.Listener, error) {
	for _, p := range m.ports() {
		if p.address == address {
			return p.listen(ctx)
		}
	}
	return loopback.Listen(ctx, network, address) // one that the settings add
}

func (m *member) start(ctx context.Context) error {
	m.crashed = new(atomic.Bool)
	n, err := node.Start(ctx, node.Options{
		Config: m.config, Release: m.options.Release, FS: disk{vfs.OS, m.crashed}, Listen: m.listen,
		Logger: slog.New(untilCrash{m.options.Logger.With("node", m.id).Handler(), m.crashed}),
		Intercept: func(n *node.Node, next transport.Handler) transport.Handler {
			return m.faults.Wrap(next, clientListener, n.View().Image)
		},
	})
	if err != nil {
		return fmt.Errorf("start node %d: %w", m.id, err)
	}
	m.registryURL.Store(new(n.SchemaRegistryURL()))
	m.node.Store(n)
	return nil
}

// kill ends the node, if it runs.
func (m *member) kill() {
	if n := m.node.Swap(nil); n != nil {
		n.Kill(func() { m.crashed.Store(true) })
	}
}

// untilCrash drops what a killed node logs while it releases its files. A process would be gone.
type untilCrash struct {
	slog.Handler
	crashed *atomic.Bool
}

func (h untilCrash) Handle(ctx context.Context, r slog.Record) error {
	if h.crashed.Load() {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

func (h untilCrash) WithAttrs(attrs []slog.Attr) slog.Handler {
	return untilCrash{h.Handler.WithAttrs(attrs), h.crashed}
}

func (h untilCrash) WithGroup(name string) slog.Handler {
	return untilCrash{h.Handler.WithGroup(name), h.crashed}
}
