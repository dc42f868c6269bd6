//go:build linux

package main

import (
	"context"
	"fmt"
	"path/filepath"

	"ottla/test/bench/rig"
	"ottla/test/testenv"
)

// startSource starts Apache Kafka, unless an earlier part has.
func (b *bench) startSource(ctx context.Context) error {
	if b.source != nil {
		return nil
	}
	ports, err := testenv.FreePorts(2)
	if err != nil {
		return err
	}
	settings := []string{fmt.Sprint("socket.send.buffer.bytes=", b.sendBuffer)}
	distant := fmt.Sprintf("%s:%d", farIP, ports[1])
	if b.selects("distant") {
		loopback := fmt.Sprintf("PLAINTEXT://127.0.0.1:%d,CONTROLLER://127.0.0.1:%d", ports[0], ports[0]+1)
		settings = append(settings, "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,DISTANT:PLAINTEXT",
			fmt.Sprintf("listeners=%s,DISTANT://%s:%d", loopback, nearIP, ports[1]), fmt.Sprintf("advertised.listeners=%s,DISTANT://%s", loopback, distant))
	}
	dir := filepath.Join(b.dir, "source")
	cmd, err := testenv.KafkaNode(ctx, ports[0], dir, settings)
	if err != nil {
		return err
	}
	if b.source, err = rig.StartBroker(ctx, cmd, ports[0], dir); err != nil {
		return err
	}
	b.distant = distant
	return nil
}

func (b *bench) stopSource() {
	if b.source != nil {
		b.source.Remove()
		b.source, b.filled = nil, false
	}
}
