package controller

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"ottla/internal/protocol"
)

// symptomsOf returns the symptoms in the arguments of a script's heartbeat.
func symptomsOf(a args, broker int32) protocol.Symptoms {
	s := protocol.Symptoms{IntervalMs: a.int("interval", 2000), Silent: a.ids("silent"), Slow: a.ids("slow"), DiskWaitMs: a.int("disk-wait", 0), KeepsSession: a.has("keeps-session")}
	if stalled := a.int("stalled", 0); stalled > 0 || a.has("full") {
		s.Dirs = []protocol.SickDir{{ID: dir(broker, 1), Path: "/data", StalledMs: stalled, BlocksMetadata: a.has("metadata")}}
	}
	return s
}

// TestDemotion has broker 1 lead a partition with three replicas.
func TestDemotion(t *testing.T) {
	const (
		accused   = "heartbeat id=2 silent=1; heartbeat id=3 silent=1"
		slow      = "heartbeat id=2 slow=1; heartbeat id=3 slow=1"
		blocked   = "advance 5s; heartbeat id=2; heartbeat id=3; heartbeat id=1 full metadata; "
		shrunk    = "isr t:0 isr=1; "
		crashed   = shrunk + "heartbeat id=2 fence; heartbeat id=3 fence; register id=2 ottla incarnation=2; register id=3 ottla incarnation=2; heartbeat id=2; heartbeat id=3; "
		cutOff    = "advance 5s; " + accused + "; heartbeat id=1; "
		well      = "advance 5s; heartbeat id=2; heartbeat id=3; heartbeat id=1; "
		minISR2   = "min.insync.replicas=2"
		alone     = "leader 1, ISR [1]"
		unchanged = "leader 1, ISR [1 2 3]"
		moved     = "leader 2, ISR [2 3]"
		fenced    = moved + ", fenced"
	)
	for name, test := range map[string]struct {
		steps, want, setting string
		apache               bool
		commitWait           time.Duration
	}{
		"silent":                      {steps: "advance 2500ms; " + accused, want: fenced},
		"silent, new controller":      {steps: "new-controller; advance 800ms; " + accused, want: fenced},
		"silent to followers only":    {steps: "advance 2s; " + accused, want: unchanged},
		"silent to one follower":      {steps: "advance 3s; heartbeat id=2 silent=1; heartbeat id=3", want: unchanged},
		"silent, session is set":      {steps: "advance 3s; " + accused, setting: "broker.session.timeout.ms=9000", want: unchanged},
		"silent, broker sets session": {steps: "heartbeat id=1 keeps-session; advance 3s; " + accused, want: unchanged},
		"silent, disabled":            {steps: "advance 3s; " + accused, setting: "ottla.leader.demotion.enable=false", want: unchanged},
		"silent, Apache":              {steps: "advance 3s; " + accused, apache: true, want: unchanged},
		"silent, commits are slow":    {steps: "advance 3s; " + accused, commitWait: time.Second, want: unchanged},
		"silent, another is down":     {steps: "heartbeat id=3 fence; advance 3s; heartbeat id=2 silent=1", want: "leader 2, ISR [1 2]"},
		"silent, long interval":       {steps: "heartbeat id=1 interval=5000; advance 3s; " + accused, want: unchanged},
		"silent, an ISR needs it":     {steps: "create u assign=2,1; advance 3s; " + accused, want: moved},
		"blocked, an ISR needs it":    {steps: "create u assign=2,1; " + blocked + blocked + "balance", want: moved},
		"blocked for a session":       {steps: "create u assign=2,1; " + blocked + blocked + blocked + "balance", want: fenced},
		"cut off":                     {steps: shrunk + accused + "; heartbeat id=1", setting: minISR2, want: "leader 2, ISR [2]"},
		"cut off, one is eligible":    {steps: "isr t:0 isr=1,3; " + shrunk + accused + "; heartbeat id=1", setting: minISR2, want: "leader 3, ISR [3]"},
		"cut off from one":            {steps: shrunk + "heartbeat id=2 silent=1; heartbeat id=1", setting: minISR2, want: alone},
		"cut off, commits alone":      {steps: shrunk + accused + "; heartbeat id=1", setting: "min.insync.replicas=1", want: alone},
		"cut off from crashed ones":   {steps: crashed + strings.Repeat(cutOff, 3) + strings.Repeat(well, 5) + "balance", setting: minISR2, want: "leader -1, ISR [], fenced"},
		"cut off, none is recovered":  {steps: crashed + strings.Repeat(cutOff, 3) + strings.Repeat(well, 6) + "balance", setting: minISR2, want: alone},
		"cut off now and then":        {steps: crashed + cutOff + cutOff + well + cutOff + "balance", setting: minISR2, want: alone},
		"cut off, recovery is slow":   {steps: crashed + strings.Repeat(cutOff, 3) + "balance", setting: minISR2 + " ottla.leader.recovery.timeout.ms=3600000", want: alone},
		"stalled alone":               {steps: shrunk + "heartbeat id=1 stalled=9000", setting: minISR2, want: "leader 2, ISR [2]"},
		"stalled alone, briefly":      {steps: shrunk + "heartbeat id=1 stalled=5000", setting: minISR2, want: alone},
		"stalled alone, one is full":  {steps: shrunk + "heartbeat id=3 full; heartbeat id=1 stalled=9000", setting: minISR2, want: alone},
		"slow":                        {steps: slow, want: moved},
		"slow to one leader":          {steps: "heartbeat id=2 slow=1", want: unchanged},
		"slow after an allowed pause": {steps: "heartbeat id=1 keeps-session; advance 8s; heartbeat id=1 keeps-session; " + slow, want: unchanged},
		"stalled":                     {steps: "heartbeat id=1 stalled=1000", want: moved},
		"stalled among slow disks":    {steps: "heartbeat id=2 disk-wait=400; heartbeat id=1 stalled=1000", want: unchanged},
		"stalled, others unheard":     {steps: "new-controller; heartbeat id=1 stalled=1000", want: unchanged},
		"full, ISR needs it":          {steps: "heartbeat id=3 fence; heartbeat id=1 full; balance", want: "leader 2, ISR [1 2]"},
		"full, then well":             {steps: "heartbeat id=3 fence; heartbeat id=1 full; heartbeat id=1; balance", want: "leader 1, ISR [1 2]"},
		"two are full":                {steps: "heartbeat id=1 full; heartbeat id=2 full", want: moved},
		"metadata disk stays full":    {steps: "heartbeat id=1 full metadata; new-controller; heartbeat id=1 full metadata", want: fenced},
		"metadata disk has room":      {steps: "heartbeat id=1 full metadata; heartbeat id=1", want: moved},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScript(t)
			s.world.config = testConfig(t, strings.Fields(test.setting)...)
			s.world.commitWait.Observe(test.commitWait, s.now)
			setUp := "bootstrap; register id=1 ottla; register id=2 ottla; register id=3 ottla; heartbeat id=1; heartbeat id=2; heartbeat id=3; create t assign=1,2,3; "
			if test.apache {
				setUp = strings.Replace(setUp, " ottla", "", 1)
			}
			s.runSteps(setUp + test.steps)
			p := s.img.PartitionByName("t", 0)
			got := fmt.Sprintf("leader %d, ISR %v", p.Leader, p.ISR)
			if s.img.Broker(1).Fenced {
				got += ", fenced"
			}
			if got != test.want {
				t.Errorf("%s; want %s", got, test.want)
			}
		})
	}
}
