package cli

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ottla/internal/base/quote"
)

func (a *app) secure() *cobra.Command {
	return group("secure", "Secure a cluster with TLS, SASL authentication and ACLs.", a.secureInit())
}

// A Secured is what `secure init` has made.
type Secured struct {
	Dir   string   `json:"dir"`
	Hosts []string `json:"hosts" doc:"host names and addresses in the certificate"`
	Admin string   `json:"admin" doc:"the super user; its password is in client.properties"`
}

// validity is how long the certificates of `secure init` hold. The broker warns 30 days before.
const validity = 2 * 365 * 24 * time.Hour

func (a *app) secureInit() *cobra.Command {
	var dir string
	var hosts []string
	return a.leaf(leaf{
		use: "init", short: "Create a certificate authority (CA), a TLS certificate, an admin user, and configuration for brokers and clients.",
		example: "ottla secure init && ottla serve ottla-security/server.properties\nottla secure init --host kafka-1.example,kafka-2.example,kafka-3.example",
		args:    cobra.NoArgs, result: Secured{},
		flags: func(f *pflag.FlagSet) {
			f.StringVar(&dir, "dir", "ottla-security", "the directory to create")
			f.StringSliceVar(&hosts, "host", nil, "host names or IP addresses of all nodes; localhost is always included (default: this machine's host name)")
		},
		run: func(context.Context, []string) error {
			if len(hosts) == 0 {
				name, err := os.Hostname()
				if err != nil {
					return usagef("secure init: cannot determine this machine's host name, so specify it with --host: %s", err)
				}
				hosts = []string{name}
			}
			if err := os.Mkdir(dir, 0o700); errors.Is(err, os.ErrExist) {
				return fmt.Errorf("%s already exists; replacing its certificates would lock out the clients and nodes that use them (choose another --dir, or move it away)", dir)
			} else if err != nil {
				return err
			}
			s, err := newSecrets(hosts)
			if err != nil {
				return err
			}
			path, err := filepath.Abs(dir)
			if err != nil {
				return err
			}
			for name, text := range s.files(path) {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
					return err
				}
			}
			return a.showOne(Secured{Dir: path, Hosts: s.hosts, Admin: adminName}, path, func(w io.Writer) {
				fmt.Fprintf(w, "created %s: a certificate authority (CA), a certificate for %s, and the user %s\n", dir, strings.Join(s.hosts, ", "), adminName)
				fmt.Fprintf(w, "next: ottla serve %s\n", quote.Words(filepath.Join(dir, "server.properties")))
				fmt.Fprintf(w, "then: export OTTLA_COMMAND_CONFIG=%s; ottla user create alice\n", quote.Words(filepath.Join(path, "client.properties")))
			})
		},
	})
}

const adminName = "admin"

// The secrets are what the files of `secure init` are made of.
type secrets struct {
	hosts           []string
	authority, node string // certificates and keys, as PEM; the authority's key is apart
	authorityKey    string
	password        string // of the admin
}

func newSecrets(hosts []string) (*secrets, error) {
	s := &secrets{hosts: hosts, password: rand.Text()}
	for _, own := range []string{"localhost", "127.0.0.1"} {
		if !slices.Contains(hosts, own) {
			s.hosts = append(s.hosts, own)
		}
	}
	now := time.Now()
	ca := &x509.Certificate{
		Subject: pkix.Name{CommonName: "ottla authority"}, NotBefore: now.Add(-time.Hour), NotAfter: now.Add(5 * validity),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
	}
	caKey, caPEM, caKeyPEM, err := issue(ca, ca, nil)
	if err != nil {
		return nil, err
	}
	node := &x509.Certificate{
		Subject: pkix.Name{CommonName: "ottla node"}, NotBefore: now.Add(-time.Hour), NotAfter: now.Add(validity),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, host := range s.hosts {
		if ip := net.ParseIP(host); ip != nil {
			node.IPAddresses = append(node.IPAddresses, ip)
		} else {
			node.DNSNames = append(node.DNSNames, host)
		}
	}
	_, nodePEM, nodeKeyPEM, err := issue(node, ca, caKey)
	if err != nil {
		return nil, err
	}
	s.authority, s.authorityKey, s.node = caPEM, caKeyPEM, nodeKeyPEM+nodePEM
	return s, nil
}

// issue makes a key and a certificate for it, signed by the issuer's key; nil for its own.
func issue(of, issuer *x509.Certificate, by *ecdsa.PrivateKey) (key *ecdsa.PrivateKey, certificate, private string, err error) {
	if key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader); err != nil {
		return nil, "", "", err
	}
	if by == nil {
		by = key
	}
	if of.SerialNumber, err = rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 120)); err != nil {
		return nil, "", "", err
	}
	der, err := x509.CreateCertificate(rand.Reader, of, issuer, key.Public(), by)
	if err != nil {
		return nil, "", "", err
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, "", "", err
	}
	text := func(kind string, der []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	return key, text("CERTIFICATE", der), text("PRIVATE KEY", secret), nil
}

// files returns the text of each file by its name. dir is where they will be.
func (s *secrets) files(dir string) map[string]string {
	at := func(name string) string { return filepath.ToSlash(filepath.Join(dir, name)) }
	login := func(module string) string {
		return fmt.Sprintf(`org.apache.kafka.common.security.%s required username="%s" password="%s"`, module, adminName, s.password)
	}
	return map[string]string{
		"authority.pem": s.authority, "authority.key": s.authorityKey, "node.pem": s.node,
		"server.properties": fmt.Sprintf(`# Clients and brokers authenticate with SASL over TLS, and ACLs authorize them. Controllers use
# mutual TLS. Copy this directory to the other nodes, and give each its own address.
listeners=CLIENTS://:9092,CONTROLLER://127.0.0.1:9093
advertised.listeners=CLIENTS://%s:9092
controller.listener.names=CONTROLLER
inter.broker.listener.name=CLIENTS
listener.security.protocol.map=CLIENTS:SASL_SSL,CONTROLLER:SSL

ssl.keystore.type=PEM
ssl.keystore.location=%s
ssl.truststore.type=PEM
ssl.truststore.location=%s
listener.name.controller.ssl.client.auth=required

# The admin user is defined here, and authenticates with PLAIN. ottla user create adds SCRAM users.
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512
sasl.mechanism.inter.broker.protocol=PLAIN
listener.name.clients.plain.sasl.jaas.config=%s user_%s="%s";

authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:%[5]s;User:CN=ottla node
`, s.hosts[0], at("node.pem"), at("authority.pem"), login("plain.PlainLoginModule"), adminName, s.password),
		"client.properties": fmt.Sprintf(`# For Java clients, Kafka's tools and ottla (OTTLA_COMMAND_CONFIG, or --command-config).
bootstrap.servers=%s:9092
security.protocol=SASL_SSL
ssl.truststore.type=PEM
ssl.truststore.location=%s
sasl.mechanism=PLAIN
sasl.jaas.config=%s;
`, s.hosts[0], at("authority.pem"), login("plain.PlainLoginModule")),
		"clients.txt": fmt.Sprintf(`Settings for clients that cannot read client.properties. Users from ottla user create use SCRAM-SHA-512 instead of PLAIN.

librdkafka, and clients based on it (Python, Node, .NET, PHP):
  bootstrap.servers=%s:9092
  security.protocol=SASL_SSL
  ssl.ca.location=%s
  sasl.mechanism=PLAIN
  sasl.username=%s
  sasl.password=%s

franz-go:
  pool := x509.NewCertPool()
  pool.AppendCertsFromPEM(authority) // the bytes of %[2]s
  kgo.NewClient(kgo.SeedBrokers("%[1]s:9092"), kgo.DialTLSConfig(&tls.Config{RootCAs: pool}),
      kgo.SASL(plain.Auth{User: "%[3]s", Pass: "%[4]s"}.AsMechanism()))
`, s.hosts[0], at("authority.pem"), adminName, s.password),
	}
}
