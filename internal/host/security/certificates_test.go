package security

import (
	"log/slog"
	"maps"
	"strings"
	"testing"

	"ottla/internal/config/configtest"
	"ottla/internal/host/view"
	"ottla/test/authority"
)

// TestStoredSettingsKeepTheTrustStore: dynamic settings that no broker has checked do not make a
// listener trust the system's CAs for its clients, unless that risk is accepted.
func TestStoredSettingsKeepTheTrustStore(t *testing.T) {
	for risks, wantReplaced := range map[string]bool{"": false, "system-cas": true} {
		settings := authority.New(t).Settings(authority.Subject{Name: "node", Hosts: []string{"node"}})
		maps.Copy(settings, map[string]string{
			"listeners":                      "PLAINTEXT://127.0.0.1:0,APPS://127.0.0.1:0,CONTROLLER://127.0.0.1:0",
			"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,APPS:SSL,CONTROLLER:PLAINTEXT",
			"ssl.client.auth":                "required", "ottla.security.accepted.risks": risks,
		})
		var log strings.Builder
		v := view.New(configtest.Parse(t, settings), "")
		s := NewCertificates(v, slog.New(slog.NewTextHandler(&log, nil)))
		if err := s.Load(); err != nil {
			t.Fatal(err)
		}
		v.SetConfig(v.Static.WithDynamic(map[string]string{"listener.name.apps.ssl.truststore.location": ""}, nil))
		s.Configure()
		if replaced, err := s.Keeper("APPS").Look(); replaced != wantReplaced || err != nil {
			t.Errorf("with the risks %q, the store is replaced: %t, %v", risks, replaced, err)
		}
		if logged := strings.Contains(log.String(), "listener APPS has no trust store"); logged == wantReplaced {
			t.Errorf("with the risks %q, the log has: %s", risks, &log)
		}
	}
}
