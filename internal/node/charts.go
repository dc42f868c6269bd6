package node

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/broker/charts"
	"ottla/internal/observe/latency"
)

func (b *brokerRole) startCharts(context.Context) (service, error) {
	n, dir := b.node, b.node.view.Static.MetadataLogDir()
	b.Charts = charts.Open(charts.Options{
		View: n.view, Replicas: b.Replicas, Usage: b.Usage, Peers: n.peers, Levels: n.status.Levels, FS: n.dirs.Files(dir), Dir: dir, Logger: n.logger,
		ProduceLatency: func() latency.Histogram { return n.listeners.Server.Took(kmsg.Produce) },
	})
	return service{name: "record the charts", serve: b.Charts.Run, close: bounded("the charts", b.Charts.Close)}, nil
}

func (b *brokerRole) startLagCharts(context.Context) (service, error) {
	return service{name: "record the lag of groups", serve: b.node.status.RecordLags}, nil
}
