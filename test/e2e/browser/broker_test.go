//go:build browser

// Package browser tests the console in Chromium. `make browser` runs the tests; the first run
// installs Chromium and axe-core. The package is made of tests only.
package browser

import (
	"crypto/rand"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"ottla"
	"ottla/internal/admin"
)

func TestMain(m *testing.M) {
	if config := os.Getenv(nodeVariable); config != "" {
		runNode(config)
		return
	}
	goleak.VerifyTestMain(m)
}

// start starts a broker, and closes it when the test ends.
func start(t *testing.T, properties map[string]string) *ottla.Broker {
	t.Helper()
	b, err := ottla.Start(t.Context(), ottla.Config{Properties: properties})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	})
	return b
}

// startSecured starts a broker with an authorizer. The returned URL of its console contains the
// credentials of a super user.
func startSecured(t *testing.T) (b *ottla.Broker, url string) {
	t.Helper()
	b = start(t, map[string]string{
		"ottla.console.listener": "127.0.0.1:0",
		"super.users":            "User:ANONYMOUS;User:admin",
		"authorizer.class.name":  "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
	})
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := admin.New(client, admin.Wait).SetPassword(t.Context(), "admin", "secret"); err != nil {
		t.Fatal(err)
	}
	// CreateTopics responds after the broker has applied the topic, and so all earlier changes.
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, "t-"+rand.Text()); err != nil {
		t.Fatal(err)
	}
	return b, strings.Replace(b.ConsoleURL(), "//", "//admin:secret@", 1)
}
