//go:build chaos

package chaos

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"ottla/test/authority"
	"ottla/test/bench/report"
	"ottla/test/testenv"
)

const (
	// retention is how long the topics of a soak keep records. All but the last minute of that is
	// in the object store only.
	retention = 4 * time.Minute
	// warmUp is when each time of shortLives has passed, so that nothing should grow any more.
	warmUp = 8 * time.Minute

	probeTopic = "probe"

	consolePort, consoleTLSPort, registryPort = 9644, 9645, 8081
)

// shortLives are the settings by which all that a node stores expires within minutes, and a member
// that has vanished within seconds.
var shortLives = []string{
	"group.consumer.session.timeout.ms=6000", "group.consumer.min.session.timeout.ms=6000",
	"group.consumer.heartbeat.interval.ms=1000", "group.consumer.min.heartbeat.interval.ms=1000",
	fmt.Sprint("log.retention.ms=", retention.Milliseconds()), "log.roll.ms=20000", "log.segment.delete.delay.ms=5000",
	"log.cleaner.delete.retention.ms=240000", "producer.id.expiration.ms=240000", "producer.id.expiration.check.interval.ms=30000",
	"metadata.log.segment.ms=60000", "metadata.log.max.snapshot.interval.ms=60000", "metadata.max.retention.ms=120000",
	"ottla.log.journal.max.bytes=4194304", "ottla.quarantine.retention.ms=240000",
	"log.local.retention.ms=20000", "remote.log.manager.task.interval.ms=5000", "remote.log.index.file.cache.total.size.bytes=4194304",
	"ottla.remote.delete.delay.ms=20000", "rlmm.config.remote.log.metadata.topic.retention.ms=360000",
}

// startSoak starts the cluster, makes its topics, and has a node of another cluster mirror them.
func startSoak(t *testing.T) *soak {
	t.Helper()
	a := authority.New(t)
	s := &soak{authority: a, store: startObjectStore(t), web: &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{TLSClientConfig: trusting(a)}}}
	limit, err := testenv.NewWriteLimit()
	if err != nil {
		t.Logf("the speed of the disks is not limited: %v", err)
	} else {
		t.Cleanup(func() {
			if err := limit.Close(); err != nil {
				t.Error(err)
			}
		})
	}
	common := func(n *node) {
		n.shrinkDisk()
		n.limit = limit
		n.own = slices.Concat(settings, shortLives, []string{fmt.Sprintf("ottla.console.listener=%s:%d", n.ip(), consolePort)})
	}

	s.cluster = newCluster(t, common, func(n *node) {
		n.own = slices.Concat(n.own, storeSettings, logins, authorized, n.certificate(a), n.listeners("CLIENTS:9094", "CONTROLLER:9093"), []string{
			"listener.security.protocol.map=CLIENTS:SASL_SSL,CONTROLLER:SSL", "listener.name.controller.ssl.client.auth=required", "inter.broker.listener.name=CLIENTS",
			fmt.Sprintf("ottla.schema.registry.listener=%s:%d", n.ip(), registryPort), fmt.Sprintf("ottla.console.tls.listener=%s:%d", n.ip(), consoleTLSPort),
		})
	})
	s.door.Store(closedDoor(a))
	s.start()
	s.addUsers(s.door.Load())
	s.allowAlice()
	tiered := []string{faultTopic, faultTopic + "-copy"}
	for _, topic := range tiered {
		s.createTopic(topic, slices.Repeat(rotations(), partitions/nodes), "remote.storage.enable=true")
	}
	s.createTopic(probeTopic, rotations())
	s.awaitTopics(append(tiered, probeTopic)...)

	s.mirror = s.startSecondCluster(common)
	s.mirror.ottla("mirror", "create", "soak", "--topics", faultTopic+".*", "--source", s.nodes[1].ip()+":9094,"+s.nodes[0].ip()+":9094", "--source-config", aliceProperties(t, a))
	s.mirror.awaitTopics(tiered...)
	return s
}

// startSecondCluster starts a cluster of one node on the spare host, for a mirror.
func (c *cluster) startSecondCluster(change func(*node)) *cluster {
	c.t.Helper()
	second := &cluster{t: c.t, began: c.began, replicas: 1}
	second.door.Store(newDoor(9092, nil, nil))
	second.addNode(nodes+1, change, (*node).standAlone).start()
	second.connect()
	second.awaitBrokers(1)
	return second
}

// standAlone makes a node a cluster of its own.
func (n *node) standAlone() {
	n.own = slices.Concat(n.own, n.listeners("PLAINTEXT:9092", "CONTROLLER:9093"), []string{
		fmt.Sprintf("controller.quorum.voters=%d@%s:9093", n.host, n.ip()),
		"default.replication.factor=1", "min.insync.replicas=1", "offsets.topic.replication.factor=1", "transaction.state.log.replication.factor=1",
	})
}

// aliceProperties returns the path of the client properties with which alice logs in.
func aliceProperties(t *testing.T, a *authority.Authority) string {
	t.Helper()
	text := "security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-512\nsasl.username=alice\nsasl.password=secret\n"
	for key, value := range a.Settings(authority.Subject{Name: "alice"}) {
		text += key + "=" + value + "\n"
	}
	path := filepath.Join(t.TempDir(), "alice.properties")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// shrinkDisk gives a node that has not run yet a disk of 512 MiB. Its image is in memory, and in a
// long run each of its blocks gets written.
func (n *node) shrinkDisk() { n.replaceDisk("ext4", "512m") }

// limitDisk holds the process to the writes of a cloud disk, if the node has a limit. The disk may
// have another loop device after each power cut.
func (n *node) limitDisk() error {
	if n.limit == nil {
		return nil
	}
	device, err := testenv.DeviceOf(n.dir)
	if err != nil {
		return err
	}
	return errors.Join(n.limit.Set(device, report.VolumeRequests, report.VolumeMBs*1e6), n.limit.Admit(n.process.Pid))
}

func (s *soak) allNodes() []*node { return slices.Concat(s.nodes, s.mirror.nodes) }

// console returns a page of a node's console.
func (s *soak) console(n *node, path string) ([]byte, error) {
	url := fmt.Sprintf("https://admin:a@%s:%d%s", n.ip(), consoleTLSPort, path)
	if n == s.mirror.nodes[0] {
		url = fmt.Sprintf("http://%s:%d%s", n.ip(), consolePort, path)
	}
	resp, err := s.web.Get(url)
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s of node %d: %s: %s", path, n.host, resp.Status, body)
	}
	return body, errors.Join(err, resp.Body.Close())
}

func (s *soak) rotateLogs() {
	for _, n := range s.allNodes() {
		if err := rotateLog(n.log); err != nil {
			s.t.Fatal(err)
		}
	}
}

// rotateLog moves the content of a large log to NAME.1. Lines that arrive meanwhile are lost. The
// file is open for appending, so its process continues at the new end.
func rotateLog(log *os.File) error {
	const maxBytes = 32 << 20
	if info, err := log.Stat(); err != nil || info.Size() < maxBytes {
		return err
	}
	if err := run("cp %s %[1]s.1", log.Name()); err != nil {
		return err
	}
	return log.Truncate(0)
}

// keepEvidence saves the state of each node beside its log if the test has failed, since the disks
// vanish with the lab. It removes what an earlier run has left there.
func (s *soak) keepEvidence() {
	dir := filepath.Join(filepath.Dir(s.nodes[0].log.Name()), "evidence")
	if err := os.RemoveAll(dir); err != nil {
		s.t.Error(err)
	}
	if !s.t.Failed() {
		return
	}
	err := os.Mkdir(dir, 0o755)
	save := func(name string, content []byte, failure error) {
		err = errors.Join(err, failure, os.WriteFile(filepath.Join(dir, name), content, 0o644))
	}
	listing, _, failure := s.store.list()
	save("objects.txt", listing, failure)
	for _, n := range s.allNodes() {
		for name, path := range map[string]string{"metrics.txt": "/metrics", "partitions.txt": "/metrics/partitions", "goroutines.txt": "/debug/pprof/goroutine?debug=2", "heap.pprof": "/debug/pprof/heap"} {
			page, failure := s.console(n, path)
			save(fmt.Sprintf("node%d-%s", n.host, name), page, failure)
		}
		resume := n.stop()
		err = errors.Join(err, run("cp -a %s %s/node%d-data", n.data(), dir, n.host))
		resume()
	}
	s.t.Logf("%s seed %d failed. The disks, metrics, goroutines and heaps of the nodes are in %s", s.clock(), *seedFlag, dir)
	if err != nil {
		s.t.Logf("some are missing: %v", err)
	}
}
