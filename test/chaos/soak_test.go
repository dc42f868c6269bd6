//go:build chaos

package chaos

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/authority"
)

var (
	soakFlag = flag.Duration("soak", 0, "how long TestSoak lasts")
	rateFlag = flag.Int("rate", 100, "`records` a second that the producers of TestSoak write together")
)

const (
	// roundTime is the time from one fault of a soak to the next, unless recovery takes longer.
	roundTime = time.Minute
	// minCalm is how long a round at least measures the recovered cluster.
	minCalm = 15 * time.Second
	// progressRounds is after how many rounds a soak logs its figures.
	progressRounds = 5
)

// A soak is a cluster with all features in use, its mirror, and their clients. Only the test's own
// goroutine calls its methods.
type soak struct {
	*cluster
	mirror    *cluster // of one node
	store     *objectStore
	web       *http.Client // for the consoles and the registry
	authority *authority.Authority

	audit   *audit
	schemas *registrar
	probe   *load // measures latency
}

// TestSoak has a fault happen each minute, for hours or weeks, in a cluster with TLS, ACLs, tiered
// storage, the schema registry and a mirror. Nothing is lost, doubled or stuck, and the end is as
// fast and as small as the beginning. `make soak` runs it.
func TestSoak(t *testing.T) {
	if *soakFlag <= 0 {
		t.Skip("runs only with -soak")
	}
	if *rateFlag <= 0 || againstApache() {
		t.Fatal("a soak needs a -rate above 0, and nodes of ottla")
	}
	s := startSoak(t)
	defer s.keepEvidence()
	s.startClients()
	menu := append(s.menu(), s.store.faults()...)
	rng := rand.New(rand.NewPCG(*seedFlag, 0))
	trend := newTrend(s.now(), *soakFlag)
	rounds := 0
	for began := s.now(); s.now()-began < *soakFlag; {
		next := s.now() + roundTime
		s.survive(s.drawSparing(rng, menu))
		figures := s.measure(max(minCalm, next-s.now()))
		trend.add(s.now(), figures)
		if rounds++; rounds%progressRounds == 0 {
			t.Logf("%s %s; %d schemas; %s", s.clock(), s.audit.summary(), s.schemas.done.Load(), figures)
		}
		s.rotateLogs()
	}
	s.audit.awaitReaders()
	s.keepOut(s.authority)
	t.Logf("%s %d rounds; %s; %d schemas", s.clock(), rounds, s.audit.summary(), s.schemas.done.Load())
	trend.check(t)
}

// clock returns the time of day as the nodes log it, and the time since the beginning.
func (s *soak) clock() string {
	return fmt.Sprintf("%s (%v)", time.Now().Format(time.TimeOnly), s.now().Round(time.Second))
}

func (s *soak) startClients() {
	s.t.Helper()
	s.pace = time.Second * producers / time.Duration(*rateFlag)
	s.endsPace = time.Second
	s.copyLimit = 30 * *rateFlag // so that copiers catch up, even if a transaction takes seconds
	// Consumers wait for the end of each fetch's wait. Otherwise they would commit and transact as
	// often as the machine allows, and no two rounds would have the same load.
	s.options = []kgo.Opt{kgo.FetchMinBytes(1 << 20)}
	s.mirror.options = s.options
	w := startProducers(s.cluster, faultTopic)
	w.startConsumers()
	s.audit = startAudit(w, startCopiers(w), s.mirror)
	s.schemas = startRegistrar(s.cluster, s.web)
	s.probe = newLoad(s.t, 5, s.newClient(kgo.DefaultProduceTopic(probeTopic), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.ProducerLinger(0), kgo.UnknownTopicRetries(-1)))
}

// survivors returns the nodes that keep their processes, since a leak shows only in an old one.
func (s *soak) survivors() []*node { return []*node{s.nodes[0], s.mirror.nodes[0]} }

// drawSparing is draw, but no mishap ends the process of a survivor, and some go to the mirror's
// node. In one round of four they last up to 42 s, which is longer than the local retention.
func (s *soak) drawSparing(rng *rand.Rand, menu []fault) (mishaps []mishap) {
	long := rng.IntN(4) == 0
	for len(mishaps) == 0 {
		for i, m := range s.draw(rng, menu) {
			if long {
				m.lasts *= 6
			}
			if m.endsProcess() {
				m.nodes = slices.DeleteFunc(slices.Clone(m.nodes), func(n *node) bool { return slices.Contains(s.survivors(), n) })
			} else if i == 0 && !m.all && rng.IntN(8) == 0 {
				m.nodes = s.mirror.nodes
			}
			if len(m.nodes) > 0 {
				mishaps = append(mishaps, m)
			}
		}
	}
	return mishaps
}

// survive has mishaps happen while old records are read, and waits until all has recovered.
func (s *soak) survive(mishaps []mishap) {
	s.t.Helper()
	var what []string
	for _, m := range mishaps {
		what = append(what, m.String())
	}
	awaitOld := s.audit.readOld()
	s.t.Logf("%s %s", s.clock(), strings.Join(what, ", "))
	s.suffer(mishaps)
	recovered, schemas := time.Now(), s.schemas.done.Load()
	s.awaitInSync()
	s.mirror.awaitInSync()
	s.audit.awaitReaders()
	awaitOld()
	s.await("the registry and the long-lived producer get on", func(context.Context) error {
		s.audit.check()
		if err := s.probe.err(); err != nil {
			s.t.Fatalf("the long-lived producer gave up a record: %v", err)
		}
		if done := s.schemas.done.Load(); done == schemas {
			return fmt.Errorf("the registry has stopped at %d schemas; the last error was: %v", done, *s.schemas.lastError.Load())
		}
		if !s.probe.reached(recovered) {
			return fmt.Errorf("the producer has had no acknowledgement for %v", s.probe.gap())
		}
		return nil
	})
	s.audit.checkRetention()
	s.balance()
	if took := time.Since(recovered); took > roundTime/2 {
		s.t.Logf("%s recovery took %v", s.clock(), took.Round(time.Second))
	}
}
