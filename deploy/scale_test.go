//go:build kubernetes

package deploy

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"ottla/internal/admin"
)

// autoscale has a HorizontalPodAutoscaler say how many brokers there are, three or four. Each gets
// so little CPU time that the producers here can use it up.
func (w *writers) autoscale() {
	w.t.Helper()
	w.upgrade("autoscale.by=hpa", "autoscale.max=4", `config.ottla\.autoscale\.idle\.ms=60000`,
		"brokers.resources.requests.cpu=300m", "brokers.resources.limits.cpu=300m")
	// Services have no addresses of their own here, so the API server gets one of a pod.
	w.kubectl("create", "service", "externalname", "metrics", "--external-name", w.pod("ottla-broker-0").Status.PodIP)
	w.kubectl("patch", "apiservice", "v1beta1.external.metrics.k8s.io", "--patch", `{"spec": {"service": {"name": "metrics"}}}`)
	w.kubectl("wait", "--for", "condition=ScalingActive", "--timeout", patience.String(), "hpa/ottla")
}

// grow has the producers write more and more until the brokers have too much to do, and returns
// when there is a fourth one that has its share.
func (w *writers) grow() {
	w.t.Helper()
	w.pace.Store(int64(time.Millisecond))
	for s := w.balance(); s.Wanted <= 3; s = w.balance() {
		used, there := 0.0, 0.0
		for _, b := range s.Brokers {
			used, there = used+b.CPU, there+b.Cores
		}
		w.t.Logf("with a record every %v of each producer, the brokers use %.2f of %.2f cores", time.Duration(w.pace.Load()), used, there)
		if used < 0.75*there {
			w.pace.Store(w.pace.Load() * 3 / 4)
		}
		if time.Duration(w.pace.Load()) < 50*time.Microsecond {
			w.t.Fatal("the producers cannot write as much as the brokers can take")
		}
		<-time.After(20 * time.Second) // a broker reports every 10 s, and the numbers are smoothed
	}
	w.awaitBrokers(4)
	w.await("the fourth broker has its share", func() error {
		s := w.balance()
		// There are three zones, with a replica of each partition. So two brokers share a zone, and
		// have half of what the others have.
		if s.State == "even" && slices.ContainsFunc(s.Brokers, func(b admin.BrokerLoad) bool { return b.ID == 3 && b.CPUShare > 0.5 }) {
			return nil
		}
		return fmt.Errorf("%+v", s)
	})
}

// fall has the producers write little, and returns when the fourth broker is gone.
func (w *writers) fall() {
	w.t.Helper()
	w.pace.Store(int64(20 * time.Millisecond))
	w.awaitBrokers(3)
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
