package planner

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// TestScaler follows the load of a day: each line has the hours, the cores that are needed, and the
// brokers with one core each. Whoever is asked for comes within a minute, and whoever is not needed
// goes.
func TestScaler(t *testing.T) {
	var s Scaler
	now := time.Unix(0, 0)
	n, last := 3, ""
	var got strings.Builder
	for minute := range 24 * 60 {
		hour := minute / 60
		need := []float64{0.6, 0.6, 1, 2.5, 4, 4, 1, 0.3}[hour/3]
		if minute%60 == 30 { // a peak that is over at once
			need *= 2
		}
		var brokers []Broker
		for range n {
			brokers = append(brokers, Broker{CPU: need / float64(n), Cores: 1, DiskUsed: 1, DiskSize: 10})
		}
		w := s.Step(brokers, 3, 30*time.Minute, now)
		if line := fmt.Sprintf("%.1f cores: %d brokers\n", need, w.Brokers); line != last && w.Brokers != n {
			fmt.Fprintf(&got, "%02d:%02d %s", hour, minute%60, line)
			last = line
		}
		n = w.Brokers
		now = now.Add(time.Minute)
	}
	const want = `09:03 2.5 cores: 5 brokers
12:03 4.0 cores: 8 brokers
`
	if !strings.HasPrefix(got.String(), want) {
		t.Errorf("got\n%swant\n%s", got.String(), want)
	}
	if n != 3 {
		t.Errorf("at midnight there are %d brokers:\n%s", n, got.String())
	}
}

// TestLastIsLargest: the last broker stays if the others could not bear the load. It would be
// emptied and filled again for ever.
func TestLastIsLargest(t *testing.T) {
	small, large := Broker{CPU: 0.7, Cores: 2}, Broker{CPU: 5.6, Cores: 16}
	for want, brokers := range map[int][]Broker{4: {small, small, small, large}, 3: {large, small, small, small}} {
		if w := new(Scaler).Step(brokers, 3, 0, time.Unix(1, 0)); w.Brokers != want {
			t.Errorf("the last broker has %v cores, and %d are wanted: %s", brokers[3].Cores, w.Brokers, w.Why)
		}
	}
}
