package controller

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// readinessOf returns the readiness in the arguments of a script's heartbeat.
func readinessOf(a args) protocol.Readiness {
	for word, r := range map[string]protocol.Readiness{"unchecked": protocol.Unchecked, "warming": protocol.WarmingUp, "unreached": protocol.Unreached} {
		if a.has(word) {
			return r
		}
	}
	return protocol.Ready
}

// runSteps runs commands of a script that are separated by semicolons.
func (s *script) runSteps(steps string) {
	for line := range strings.SplitSeq(strings.TrimSuffix(steps, "; "), "; ") {
		cmd, arguments, err := datadriven.ParseLine(line)
		if err != nil {
			s.t.Fatal(err)
		}
		s.run(s.t, &datadriven.TestData{Cmd: cmd, CmdArgs: arguments})
	}
}

const threeBrokers = "bootstrap; register id=1 ottla; register id=2 ottla; register id=3 ottla; heartbeat id=1; heartbeat id=2; heartbeat id=3; "

// TestReadiness: a broker that is not ready to lead does so only where no other can.
func TestReadiness(t *testing.T) {
	const (
		led     = "create t assign=1,2,3; "
		pair    = "create t assign=1,2; "
		stops   = "heartbeat id=1 shutdown"
		demoted = "heartbeat id=1 stalled=1000"
		// Broker 1 is the preferred leader and in sync, and broker 2 leads.
		returned = "heartbeat id=1 warming; " + led
	)
	for name, test := range map[string]struct {
		steps  string
		leader int32
	}{
		"shutdown":                         {led + stops, 2},
		"shutdown, unreached":              {led + "heartbeat id=2 unreached; " + stops, 3},
		"shutdown, unchecked":              {led + "heartbeat id=2 unchecked; " + stops, 3},
		"shutdown, warming up":             {led + "heartbeat id=2 warming; " + stops, 3},
		"shutdown, reached meanwhile":      {led + "heartbeat id=2 unreached; heartbeat id=2; " + stops, 2},
		"shutdown, the lesser evil":        {led + "heartbeat id=2 unreached; heartbeat id=3 warming; " + stops, 3},
		"shutdown, no choice":              {pair + "heartbeat id=2 unreached; " + stops, 2},
		"shutdown, new controller":         {led + "new-controller; " + stops, 1},
		"shutdown, new controller hears":   {led + "new-controller; heartbeat id=2 unreached; heartbeat id=3; " + stops, 3},
		"shutdown, new controller goes on": {led + "new-controller; advance 300ms; " + stops, 2},
		"fenced":                           {led + "heartbeat id=2 unreached; heartbeat id=1 fence", 3},
		"no leader":                        {"create t assign=1; heartbeat id=1 fence; heartbeat id=1 unreached", 1},
		"demotion":                         {led + "heartbeat id=2 unreached; " + demoted, 3},
		"demotion, no choice":              {pair + "heartbeat id=2 unreached; " + demoted, 1},
		"demotion, warming up":             {pair + "heartbeat id=2 warming; " + demoted, 2},
		"rebalance, warming up":            {returned + "balance", 2},
		"rebalance, unreached":             {returned + "heartbeat id=1 unreached; balance", 2},
		"rebalance, new controller":        {returned + "new-controller; balance", 2},
		"rebalance, ready":                 {returned + "heartbeat id=1; balance", 1},
		"election, warming up":             {returned + "elect t:0", 2},
		"election, ready":                  {returned + "heartbeat id=1; elect t:0", 1},
		"reassignment":                     {led + "heartbeat id=2 unreached; reassign t:0 to=2,3", 3},
		"new, unreached":                   {"heartbeat id=1 unreached; " + led, 2},
		"new, unchecked":                   {"heartbeat id=1 unchecked; " + led, 1},
		"new, all warming up":              {"heartbeat id=1 warming; heartbeat id=2 warming; " + pair, 1},
		"new, placed":                      {"heartbeat id=1 unreached; heartbeat id=2 unreached; create t partitions=1 factor=1", 3},
		"new, none is reached":             {"heartbeat id=1 unreached; heartbeat id=2 unreached; heartbeat id=3 unreached; create t partitions=1 factor=1", 1},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScript(t)
			s.runSteps(threeBrokers + test.steps)
			if p := s.img.PartitionByName("t", 0); p == nil || p.Leader != test.leader {
				t.Errorf("the partition is %+v, want leader %d", p, test.leader)
			}
		})
	}
}

// TestUnregistrationUncordons: a broker that returns with the id of a drained one gets replicas.
// Its other settings stay.
func TestUnregistrationUncordons(t *testing.T) {
	for _, drained := range []map[string]string{{"cordoned.log.dirs": "*"}, {"cordoned.log.dirs": "*", metadata.EmptyKey: "true"}} {
		s, r := newScript(t), metadata.BrokerResource(3)
		s.runSteps(threeBrokers + "heartbeat id=3 shutdown")
		turn := newTurn(&s.world, s.img, s.now)
		drained["log.cleaner.threads"] = "2"
		for key, value := range drained {
			turn.emit(&records.ConfigRecord{ResourceType: int8(r.Type), ResourceName: r.Name, Name: key, Value: &value})
		}
		s.commit(turn, nil)
		s.runSteps("unregister id=3")
		if got, want := fmt.Sprint(s.img.Config(r)), "map[log.cleaner.threads:2]"; got != want {
			t.Errorf("of %v, %s is left; want %s", drained, got, want)
		}
	}
}
