package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

func configureNATS(node int, dir string, w workload) (text, arg string) {
	interval := "2m" // the default
	if w.fsync {
		interval = "always"
	}
	text = fmt.Sprintf("server_name: \"%d\"\nlisten: %q\njetstream {store_dir: %q, sync_interval: %q}\n",
		node, clientAddr(node), dir, interval)
	if w.nodes > 1 {
		routes := eachNode(w.nodes, func(n int) string { return strconv.Quote("nats://" + peerAddr(n)) })
		text += fmt.Sprintf("cluster {name: bench, listen: %q, routes: [%s]}\n", peerAddr(node), strings.Join(routes, ","))
	}
	return text, "-c"
}

type natsClient struct {
	*nats.Conn
	js     jetstream.JetStream
	stream jetstream.Stream
}

func connectNATS(ctx context.Context, nodes int) (client, error) {
	conn, err := nats.Connect(clientAddr(1), nats.ReconnectWait(10*time.Millisecond))
	if err != nil {
		return nil, err
	}
	c := natsClient{Conn: conn}
	if c.js, err = jetstream.New(conn); err == nil {
		c.stream, err = c.js.CreateStream(ctx, jetstream.StreamConfig{Name: logName, Replicas: nodes, Storage: jetstream.FileStorage})
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return c, nil
}

func (c natsClient) write(ctx context.Context, n int) (err error) {
	acks := make([]jetstream.PubAckFuture, n)
	for i := range acks {
		if acks[i], err = c.js.PublishAsync(logName, payload); err != nil {
			return err
		}
	}
	for _, ack := range acks {
		select {
		case <-ack.Ok():
		case err := <-ack.Err():
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (c natsClient) leader(ctx context.Context) (int, error) {
	info, err := c.stream.Info(ctx)
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(info.Cluster.Leader)
}
