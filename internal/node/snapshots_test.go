package node_test

import (
	"context"
	"fmt"
	"maps"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/metadata/replay"
	"ottla/internal/node"
	"ottla/internal/quorum"
	"ottla/internal/transport/memnet"
	"ottla/test/testnode"
)

// A node without a controller writes snapshots, so that its metadata log stays short, and
// starts from the newest.
func TestBrokerWritesSnapshots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New()
		start := func(disk vfs.FS, host string, settings map[string]string) *node.Node {
			t.Helper()
			all := map[string]string{
				"controller.quorum.voters": "1@controller:9093", "controller.listener.names": "CONTROLLER", "ottla.cluster.id": "AAAAAAAAAAAAAAAAAAAAAQ",
				"listener.security.protocol.map": "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT",
			}
			maps.Copy(all, settings)
			o := testnode.Options(t, disk, all)
			o.Listen = func(_ context.Context, _, address string) (net.Listener, error) { return network.Listen(address) }
			o.Dial = network.Dialer(host)
			b, err := node.Start(t.Context(), o)
			if err != nil {
				t.Fatal(err)
			}
			return b
		}
		defer start(testnode.NewDisk(t), "controller", map[string]string{
			"node.id": "1", "process.roles": "controller", "listeners": "CONTROLLER://controller:9093",
		}).Close()
		disk, settings := testnode.NewDisk(t), map[string]string{
			"node.id": "2", "process.roles": "broker", "listeners": "PLAINTEXT://broker:9092",
			"metadata.log.max.record.bytes.between.snapshots": "300", "metadata.max.retention.bytes": "1", "internal.metadata.log.segment.bytes": "300",
		}
		b := start(disk, "broker", settings)
		conn, err := network.Dialer("client")(t.Context(), "tcp", "broker:9092")
		if err != nil {
			t.Fatal(err)
		}
		c := &testnode.Client{T: t, Conn: conn}
		const topics = 10
		for i := range topics {
			c.CreateTopic(fmt.Sprint("t", i), 1)
			time.Sleep(10 * time.Millisecond) // a snapshot is written meanwhile
		}
		if err := b.Close(); err != nil {
			t.Fatal(err)
		}
		entries, err := disk.ReadDir("/data/__cluster_metadata-0")
		if err != nil {
			t.Fatal(err)
		}
		var names []string
		snapshots := 0
		for _, e := range entries {
			names = append(names, e.Name())
			if strings.HasSuffix(e.Name(), ".checkpoint") {
				snapshots++
			}
			if strings.HasPrefix(e.Name(), "00000000000000000000") {
				t.Errorf("the first segment is still there: %s", e.Name())
			}
		}
		if snapshots != 1 {
			t.Errorf("%d snapshots are among %v, want the newest", snapshots, names)
		}
		b = start(disk, "broker", settings)
		defer b.Close()
		for i := range topics {
			if b.View().Image().TopicByName(fmt.Sprint("t", i)) == nil {
				t.Errorf("topic t%d is not known after a restart", i)
			}
		}
	})
}

// A snapshot may be deleted while a node reads it, because there is a newer one. The node
// then goes on with that.
func TestSnapshotGoneWhileLoading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, connect := testnode.StartInBubble(t, testnode.NewDisk(t), map[string]string{
			"metadata.log.max.record.bytes.between.snapshots": "1", "metadata.max.retention.bytes": "1",
		})
		defer b.Close()
		c := connect()
		// The controller's timers ring at the instant at which a sleep ends. They bring one more
		// snapshot, which must not replace the one that the test is about to read.
		rest := func() {
			time.Sleep(time.Second)
			synctest.Wait()
		}
		c.CreateTopic("a", 1)
		rest()
		cursor, log := b.Quorum().Cursor(), replay.New(b.View().Static, b.Logger("broker"))
		for i, topic := range []string{"", "b"} {
			event, err := cursor.Next(t.Context())
			for _, change := event.(quorum.LeaderChange); change && err == nil; _, change = event.(quorum.LeaderChange) {
				event, err = cursor.Next(t.Context())
			}
			if _, ok := event.(quorum.Snapshot); !ok || err != nil {
				t.Fatalf("event %d is a %T, not a snapshot (%v)", i, event, err)
			}
			if i == 0 {
				c.CreateTopic("b", 1)
				rest() // a newer one takes its place
			}
			if _, err := log.Apply(event); err != nil {
				t.Fatalf("snapshot %d: %v", i, err)
			}
			if got := log.Image().TopicByName(topic); (got != nil) != (topic != "") {
				t.Errorf("after snapshot %d topic %q is %v", i, topic, got)
			}
		}
	})
}
