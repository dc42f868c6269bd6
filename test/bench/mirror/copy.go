//go:build linux

package main

import (
	"context"
	_ "embed"
	"os"
	"path/filepath"
	"strings"

	"ottla/test/bench/rig"
	"ottla/test/testenv"
)

// A party is a way to copy a topic.
type party int

const (
	ottla party = iota
	mirrorMaker
)

//go:embed pom.xml
var mirrorMakerPOM []byte

func (b *bench) install(ctx context.Context) (err error) {
	if _, err := testenv.KafkaJars(ctx); err != nil {
		return err
	}
	b.mirrorMaker, err = testenv.Jars(ctx, "mirror-maker", mirrorMakerPOM)
	return err
}

// A copier copies one topic to a new ottla broker.
type copier struct {
	destination *rig.Broker
	topic       string       // at the destination
	mirrorMaker *rig.Process // nil if the destination copies
}

// startCopier has a party copy a topic from the source's address.
func (b *bench) startCopier(ctx context.Context, p party, source, topic string) (c *copier, err error) {
	c = &copier{topic: topic}
	if c.destination, err = rig.StartOttla(ctx, b.ottla, b.dir); err != nil {
		return nil, err
	}
	if p == ottla {
		err = c.destination.Command(ctx, "mirror", "create", "bench", "--source", source, "--topics", topic)
	} else {
		c.topic = "source." + topic
		c.mirrorMaker, err = b.startMirrorMaker(ctx, source, c.destination.Address, topic)
	}
	if err != nil {
		c.stop()
		return nil, err
	}
	return c, nil
}

// worker returns the process that does the copying.
func (c *copier) worker() *rig.Process {
	if c.mirrorMaker != nil {
		return c.mirrorMaker
	}
	return c.destination.Process
}

func (c *copier) stop() {
	c.worker().Kill()
	c.destination.Remove()
}

// startMirrorMaker starts MirrorMaker 2 in dedicated mode, with the settings that clusters of one
// broker need.
func (b *bench) startMirrorMaker(ctx context.Context, source, destination, topic string) (*rig.Process, error) {
	settings := []string{
		"clusters=source,destination", "source.bootstrap.servers=" + source, "destination.bootstrap.servers=" + destination,
		"source->destination.enabled=true", "source->destination.topics=" + topic,
	}
	for _, of := range []string{"", "checkpoints.topic.", "heartbeats.topic.", "offset-syncs.topic.", "offset.storage.", "status.storage.", "config.storage."} {
		settings = append(settings, of+"replication.factor=1")
	}
	file := filepath.Join(b.dir, "mm2.properties")
	if err := os.WriteFile(file, []byte(strings.Join(settings, "\n")+"\n"), 0o644); err != nil {
		return nil, err
	}
	return rig.Start(testenv.Java(ctx, b.mirrorMaker, "", rig.ConnectFlags, "org.apache.kafka.connect.mirror.MirrorMaker", file, "--clusters", "destination"))
}
