package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

func configureOttla(node int, dir string, w workload) (text, arg string) {
	voters := eachNode(w.nodes, func(n int) string { return fmt.Sprint(n, "@", peerAddr(n)) })
	return fmt.Sprintf(`node.id=%d
process.roles=broker,controller
log.dirs=%s
listeners=PLAINTEXT://%s,CONTROLLER://%s
controller.listener.names=CONTROLLER
controller.quorum.voters=%s
min.insync.replicas=%d
ottla.acks.durable=%t
ottla.console.listener=%s
`, node, dir, clientAddr(node), peerAddr(node), strings.Join(voters, ","), w.nodes/2+1, w.fsync,
		fmt.Sprint("127.0.0.1:", 22005+node)), "serve"
}

type ottlaClient struct{ *kgo.Client }

func connectOttla(ctx context.Context, nodes int) (client, error) {
	const pause = 10 * time.Millisecond
	c, err := kgo.NewClient(kgo.SeedBrokers(eachNode(nodes, clientAddr)...),
		kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MetadataMinAge(pause), kgo.RetryBackoffFn(func(int) time.Duration { return pause }))
	if err != nil {
		return nil, err
	}
	_, err = kadm.NewClient(c).CreateTopic(ctx, 1, int16(nodes), nil, logName)
	if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		c.Close()
		return nil, err
	}
	return ottlaClient{c}, nil
}

func (c ottlaClient) write(ctx context.Context, n int) error {
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = &kgo.Record{Topic: logName, Value: payload}
	}
	return c.ProduceSync(ctx, records...).FirstErr()
}

func (c ottlaClient) leader(context.Context) (int, error) {
	node, _, err := c.PartitionLeader(logName, 0)
	if err == nil && node < 1 {
		err = kerr.LeaderNotAvailable
	}
	return int(node), err
}
