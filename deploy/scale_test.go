//go:build kubernetes

package deploy

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"ottla/internal/admin"
)

// TestClusterAutoscaler installs the chart with its default values, and lets the number of brokers
// follow the load of producers inside the cluster.
func TestClusterAutoscaler(t *testing.T) {
	onKubernetes(t, func(c *cluster) {
		c.emptyDisks()
		w := c.installAndWrite()
		w.within(noticeable, "an autoscaler comes, and finds enough brokers", w.autoscale)
		w.within(noticeable, "the load grows, and a broker is added and has its share", w.grow)
		w.within(noticeable, "the load falls, and the broker is drained and taken away", w.fall)
		w.check()
	}, withJava)
}

// emptyDisks gives each volume a file system in memory. On the machine's disk, other files would
// count as the brokers' load.
func (c *cluster) emptyDisks() {
	c.t.Helper()
	volumes, err := filepath.Glob(c.file("volumes/*"))
	c.must(err)
	for _, volume := range volumes {
		c.must(unix.Mount("tmpfs", volume, "tmpfs", 0, "size=4g,mode=755"))
	}
}

// TestClusterManifests applies what helm template renders, as Argo CD does. Neither switching an
// autoscaler on nor a later sync removes a broker. The pods stay pending, since only their number
// matters.
func TestClusterManifests(t *testing.T) { onKubernetes(t, (*cluster).syncManifests) }

func (c *cluster) syncManifests() {
	t := c.t
	version := strings.TrimPrefix(c.serverVersion(), "v")
	apply := func(command []string, values ...string) error {
		manifests := renderWith(t, chart, append(set(values...), "--kube-version", version, "--set", "pod.nodeSelector.no=node")...)
		_, err := c.tryKubectl(manifests, append(command, "-f", "-")...)
		return err
	}
	wantBrokers := func(want string, err error) {
		t.Helper()
		if got := c.kubectl("get", "statefulset/ottla-broker", "-o", "jsonpath={.spec.replicas}"); got != want || err != nil {
			t.Fatalf("there are %s brokers, want %s; error %v", got, want, err)
		}
	}
	wantBrokers("4", apply([]string{"apply"}, "brokers.count=4"))
	await(c.t, "a manifest that would reset the brokers is refused", func() error {
		err := apply([]string{"apply", "--dry-run=server"}, "autoscale.by=hpa")
		if err == nil || !strings.Contains(err.Error(), "would reset spec.replicas") {
			return errors.Join(errors.New("the policy has not refused it"), err)
		}
		return nil
	})
	c.kubectl("annotate", "statefulset/ottla-broker", "kubectl.kubernetes.io/last-applied-configuration-")
	wantBrokers("4", apply([]string{"apply"}, "autoscale.by=hpa"))
	c.kubectl("scale", "statefulset/ottla-broker", "--replicas", "5")
	wantBrokers("5", apply([]string{"apply"}, "autoscale.by=hpa", "image=ottla:next"))
}

// serverVersion returns the version of Kubernetes, such as v1.34.3.
func (c *cluster) serverVersion() string {
	c.t.Helper()
	var version struct{ GitVersion string }
	if err := json.Unmarshal([]byte(c.kubectl("get", "--raw", "/version")), &version); err != nil {
		c.t.Fatal(err)
	}
	return version.GitVersion
}

// autoscale has a HorizontalPodAutoscaler say how many brokers there are, three or four. Each
// requests so little CPU time that the producers here can use it up. They have no limit.
func (w *writers) autoscale() {
	w.t.Helper()
	w.upgrade("autoscale.by=hpa", "autoscale.max=4", `config.ottla\.autoscale\.idle\.ms=60000`, "brokers.resources.requests.cpu=300m")
	await(w.t, "the load is measured against the request", func() error {
		if s := w.balance(); len(s.Brokers) != 3 || slices.ContainsFunc(s.Brokers, func(b admin.BrokerLoad) bool { return b.Cores != 0.3 }) {
			return fmt.Errorf("%+v", s)
		}
		return nil
	})
	w.kubectl("wait", "--for", "condition=ScalingActive", "--timeout", patience.String(), "hpa/ottla")
}

// measuring is how long a change of the load takes to show. A broker reports every 10 s, and the
// numbers are smoothed.
const measuring = 20 * time.Second

// grow has the producers write more and more until the brokers have too much to do, and returns
// when there is a fourth one that has its share.
func (w *writers) grow() {
	w.t.Helper()
	const fastest = int64(50 * time.Microsecond)
	w.pace.Store(int64(time.Millisecond))
	deadline := time.Now().Add(2 * patience)
	for s := w.balance(); s.Wanted <= 3; s = w.balance() {
		if w.cpuUsage(s) < 0.75 {
			w.pace.Store(max(w.pace.Load()*3/4, fastest))
		}
		if time.Now().After(deadline) {
			w.t.Fatalf("no fourth broker is wanted; has this machine enough CPU time left? %+v", s)
		}
		<-time.After(measuring)
	}
	w.awaitBrokers(4)
	await(w.t, "the fourth broker has its share", func() error {
		s := w.balance()
		// There are three zones, with a replica of each partition. So two brokers share a zone, and
		// have half of what the others have.
		if s.State == "even" && slices.ContainsFunc(s.Brokers, func(b admin.BrokerLoad) bool { return b.ID == 3 && b.CPUShare > 0.5 }) {
			return nil
		}
		return fmt.Errorf("%+v", s)
	})
}

// fall has the producers write less and less until the brokers have too little to do, and returns
// when the fourth one is gone. No fixed rate is low enough on every machine: on a slow one, 200
// records a second take the 40 % of the requested CPU time at which a broker is still needed.
func (w *writers) fall() {
	w.t.Helper()
	const slowest = int64(time.Second)
	w.pace.Store(int64(50 * time.Millisecond))
	deadline := time.Now().Add(2 * patience)
	for {
		<-time.After(measuring)
		s := w.balance()
		if s.Wanted == 3 {
			break
		}
		if w.cpuUsage(s) > 0.3 {
			w.pace.Store(min(w.pace.Load()*2, slowest))
		}
		if time.Now().After(deadline) {
			w.t.Fatalf("the fourth broker is still wanted: %+v", s)
		}
	}
	w.awaitBrokers(3)
}

// cpuUsage logs and returns the part of their requested CPU time that the brokers use.
func (w *writers) cpuUsage(s admin.BalanceStatus) float64 {
	w.t.Helper()
	used, requested := 0.0, 0.0
	for _, b := range s.Brokers {
		used, requested = used+b.CPU, requested+b.Cores
	}
	w.t.Logf("with a record every %v of each producer, the brokers use %.2f of %.2f cores", time.Duration(w.pace.Load()), used, requested)
	return used / requested
}

// awaitBrokers waits until there are as many brokers as that, all ready.
func (w *writers) awaitBrokers(n int) {
	w.t.Helper()
	for _, field := range []string{"replicas", "readyReplicas"} {
		w.kubectl("wait", "--for", fmt.Sprintf("jsonpath={.status.%s}=%d", field, n), "--timeout", patience.String(), "statefulset/ottla-broker")
	}
}

func (w *writers) balance() (s admin.BalanceStatus) {
	w.t.Helper()
	if err := json.Unmarshal(w.ottla("balance", "status", "-o", "json"), &s); err != nil {
		w.t.Fatal(err)
	}
	return s
}
