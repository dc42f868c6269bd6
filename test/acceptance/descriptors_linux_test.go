//go:build slow

package acceptance

import (
	"os"
	"strconv"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxDescriptors is an environment variable: how many files a broker of [serve] may have open, at
// most what the system allows.
const maxDescriptors = "TEST_MAX_DESCRIPTORS"

func init() {
	n, err := strconv.ParseUint(os.Getenv(maxDescriptors), 10, 64)
	if err != nil || os.Getenv(asOttla) == "" {
		return
	}
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		panic(err)
	}
	n = min(n, limit.Max)
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: n, Max: n}); err != nil {
		panic(err)
	}
}

// TestFewDescriptors: more connections than the process may have files open keep nobody from making
// topics and producing, and newcomers are served when some of them have gone.
func TestFewDescriptors(t *testing.T) {
	const limit = 300
	t.Setenv(maxDescriptors, strconv.Itoa(limit))
	var log logText
	b := serve(t, &log, t.TempDir())
	w := dial(t, b.address)
	w.createTopics(newTopic("before"))
	idle := make([]*wire, 2*limit)
	for i := range idle {
		idle[i] = dial(t, b.address)
	}
	log.await(t, "accepting connections pauses")
	for _, topic := range []string{"t1", "t2", "t3", "t4", "t5"} {
		w.createTopics(newTopic(topic))
		if offset := w.produce(topic, newBatch("v").bytes()); offset != 0 {
			t.Errorf("the first record of %s is at %d", topic, offset)
		}
	}
	for _, c := range idle {
		c.conn.Close()
	}
	assertServes(t, target{addr: b.address}, "before", 0)
}

// TestFewDescriptorsAndStrangers: connections to the controller's listener do not wait for
// descriptors. Strangers who cannot log in there must not use that to take all of them.
func TestFewDescriptorsAndStrangers(t *testing.T) {
	const limit = 300
	t.Setenv(maxDescriptors, strconv.Itoa(limit))
	var log logText
	controller := freeAddress(t)
	b := serve(t, &log, t.TempDir(), "listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://"+controller, "ottla.frame.timeout.ms=600000",
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT", "sasl.enabled.mechanisms=PLAIN",
		"sasl.mechanism.controller.protocol=PLAIN", "listener.name.controller.plain.sasl.jaas.config="+plainLogin)
	w := dial(t, b.address)
	w.createTopics(newTopic("before"))
	for range 2 * limit {
		dial(t, controller)
	}
	// Whoever comes behind them is served, so all of them have been accepted.
	call[*kmsg.ApiVersionsResponse](dial(t, controller), kmsg.NewPtrApiVersionsRequest())
	w.createTopics(newTopic("t"))
	if offset := w.produce("t", newBatch("v").bytes()); offset != 0 {
		t.Errorf("the first record is at %d", offset)
	}
}
