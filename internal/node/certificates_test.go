package node_test

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"maps"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
	"ottla/test/authority"
	"ottla/test/testnode"
)

// TestCertificateEnds: a node warns of a certificate that will soon be out of date, and takes the
// new one as soon as the file has changed, but no broken one.
func TestCertificateEnds(t *testing.T) {
	a := authority.New(t)
	soon := time.Date(2000, 1, 20, 12, 0, 0, 0, time.UTC) // a bubble begins in 2000, and a start takes some time
	settings := a.Settings(authority.Subject{Name: "node", Hosts: []string{"node"}, Expires: soon})
	file := settings["ssl.keystore.location"]
	maps.Copy(settings, map[string]string{
		"listeners": "SSL://node:9092,CONTROLLER://node:9093", "listener.security.protocol.map": "SSL:SSL,CONTROLLER:SSL", "inter.broker.listener.name": "SSL",
		"controller.listener.names": "CONTROLLER", "process.roles": "broker,controller", "controller.quorum.voters": "1@node:9093", "node.id": "1",
	})
	synctest.Test(t, func(t *testing.T) {
		n, _ := testnode.StartInBubble(t, vfs.NewMem(), settings)
		problem := func() (texts string) {
			for _, p := range n.Problems() {
				texts += p.What + ": " + p.Means + "\n"
			}
			return texts
		}
		if got := problem(); !strings.Contains(got, "In 19 days the certificate of listeners CONTROLLER, SSL of node 1 will expire") {
			t.Errorf("problems: %s", got)
		}
		for _, text := range []string{"broken", a.Sign(authority.Subject{Name: "node", Hosts: []string{"node"}})} {
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			time.Sleep(11 * time.Second)
			synctest.Wait()
			if got := problem(); text == "broken" && !strings.Contains(got, "neither PEM, PKCS12 nor JKS") || text != "broken" && got != "" {
				t.Errorf("with %.10s…, problems: %s", text, got)
			}
		}
		if shown := n.Certificates().All(); len(shown) != 2 {
			t.Errorf("the console gets %d certificates of two listeners", len(shown))
		}
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	})
}

// TestRetiredCA: a node closes the connections of a CA that has left its trust store.
func TestRetiredCA(t *testing.T) {
	a, retired := authority.New(t), authority.New(t)
	settings := a.Settings(authority.Subject{Name: "node", Hosts: []string{"node"}})
	maps.Copy(settings, map[string]string{
		"listeners": "SSL://node:9092,CONTROLLER://node:9093", "listener.security.protocol.map": "SSL:SSL,CONTROLLER:SSL", "inter.broker.listener.name": "SSL",
		"ssl.client.auth": "required",
	})
	trust := func(text string) {
		if err := os.WriteFile(settings["ssl.truststore.location"], []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	trust(a.PEM + retired.PEM)
	text, roots := []byte(retired.Sign(authority.Subject{Name: "app"})), x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(a.PEM))
	own, err := tls.X509KeyPair(text, text)
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		n, connect := testnode.StartInBubble(t, vfs.NewMem(), settings)
		conn := tls.Client(connect().Conn, &tls.Config{RootCAs: roots, ServerName: "node", Certificates: []tls.Certificate{own}})
		staysOpen := func() bool {
			if err := conn.SetReadDeadline(time.Now().Add(11 * time.Second)); err != nil {
				return false
			}
			_, err := conn.Read(make([]byte, 1))
			return errors.Is(err, os.ErrDeadlineExceeded)
		}
		if !staysOpen() {
			t.Error("a trusted client is disconnected")
		}
		if trust(a.PEM); staysOpen() {
			t.Error("a client of the retired CA stays connected")
		}
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	})
}
