package cli_test

import (
	"strings"
	"testing"

	"ottla"
	"ottla/internal/cli"
)

// TestAdvertisedAddressOfAnotherCluster: a command changes nothing there, and says what is wrong.
func TestAdvertisedAddressOfAnotherCluster(t *testing.T) {
	t.Parallel()
	first, free := startBroker(t, ottla.Config{}), listen(t)
	bound := free.Addr().String()
	if err := free.Close(); err != nil {
		t.Fatal(err)
	}
	second := startBroker(t, ottla.Config{Properties: map[string]string{
		"listeners": "PLAINTEXT://" + bound, "advertised.listeners": "PLAINTEXT://" + first.Addr(),
	}})
	want := "cluster " + second.Info().ClusterID + " advertises the address " + first.Addr() + ", which leads to cluster " + first.Info().ClusterID
	for _, line := range []string{"topic create notes", "produce notes --create", "group list"} {
		code, _, stderr := tryCommand(t, "x\n", append(strings.Fields(line), "-b", bound, "--timeout", "2s")...)
		if code == cli.ExitDone || !strings.Contains(stderr, want) {
			t.Errorf("%s: exit code %d, %s; want %s", line, code, stderr, want)
		}
	}
	if got := command(t, first.Addr(), "", "topic", "list", "-o", "name"); got != "" {
		t.Errorf("the other cluster has the topic %s", got)
	}
}
