package health

import (
	"errors"
	"strings"
	"testing"
)

// TestUnreached: a broker that no other has reached is not ready, and says why and what to check.
func TestUnreached(t *testing.T) {
	err := Ready(Problems(Facts{Node: 3, State: "running", Unreached: errors.New("with broker 1: no route to host")}))
	for _, want := range []string{"No other broker has reached broker 3", "With broker 1: no route to host.", "advertised.listeners"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("/readyz says %v, want %q in it", err, want)
		}
	}
}
