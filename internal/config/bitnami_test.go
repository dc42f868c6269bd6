package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// bitnamiNode is the environment of the second node in a cluster of three, with SASL everywhere.
var bitnamiNode = []string{
	"KAFKA_CFG_NODE_ID=2", "KAFKA_CFG_PROCESS_ROLES=controller,broker", "KAFKA_KRAFT_CLUSTER_ID=4L6g3nShT-eMCtK--X86sw",
	"KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=1@a:9093,2@b:9093,3@c:9093", "KAFKA_CFG_CONTROLLER_LISTENER_NAMES=CONTROLLER",
	"KAFKA_CFG_LISTENERS=CLIENT://:9092,CONTROLLER://:9093,INTERNAL://:9094", "KAFKA_CFG_INTER_BROKER_LISTENER_NAME=INTERNAL",
	"KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CLIENT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT,INTERNAL:SASL_PLAINTEXT",
	"KAFKA_CFG_SASL_MECHANISM_CONTROLLER_PROTOCOL=PLAIN", "KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL=SCRAM-SHA-512",
	"KAFKA_CFG_AUTHORIZER_CLASS_NAME=" + StandardAuthorizer, "KAFKA_CFG_LOG_RETENTION_HOURS=-1", "KAFKA_ENABLE_KRAFT=yes",
	"KAFKA_CLIENT_USERS=alice,bob", `KAFKA_CLIENT_PASSWORDS=a"\];b`, "KAFKA_CLIENT_LISTENER_NAME=CLIENT",
	"KAFKA_INTER_BROKER_USER=broker", "KAFKA_INTER_BROKER_PASSWORD=i", "KAFKA_CONTROLLER_PASSWORD=c",
}

func TestBitnamiCluster(t *testing.T) {
	root := t.TempDir()
	writeFile(t, root, "bitnami/kafka/.keep", "")
	secret := writeFile(t, root, "secret", "from a file\n")
	c, err := Parse(Sources{Env: append(slices.Clone(bitnamiNode), "KAFKA_CONTROLLER_PASSWORD_FILE="+secret), root: root})
	if err != nil {
		t.Fatal(err)
	}
	for key, want := range map[string]string{
		"node.id": "2", "ottla.cluster.id": "4L6g3nShT-eMCtK--X86sw", "authorizer.class.name": StandardAuthorizer, "log.retention.hours": "-1",
		"controller.quorum.voters": "1@a:9093,2@b:9093,3@c:9093", "log.dirs": root + "/bitnami/kafka/data",
		"sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
	} {
		if got := c.String(key); got != want {
			t.Errorf("%s is %q, want %q", key, got, want)
		}
	}
	for at, want := range map[[2]string]map[string]string{
		{"CLIENT", "PLAIN"}:           {"user_alice": `a"\]`, "user_bob": "b"},
		{"INTERNAL", "PLAIN"}:         {"username": "broker", "password": "i", "user_broker": "i", "user_alice": `a"\]`, "user_bob": "b"},
		{"INTERNAL", "SCRAM-SHA-512"}: {"username": "broker", "password": "i"},
		{"CONTROLLER", "PLAIN"}:       {"username": "controller_user", "password": "from a file", "user_controller_user": "from a file"},
	} {
		got, err := c.Login(at[0], at[1])
		if diff := cmp.Diff(want, got.Options); err != nil || diff != "" {
			t.Errorf("%s: %v\n%s", at, err, diff)
		}
	}
	var users []string
	for _, u := range c.InitialUsers() {
		users = append(users, u.Mechanism+" "+u.Name+" "+u.Password)
	}
	want := []string{`SCRAM-SHA-256 alice a"\]`, "SCRAM-SHA-256 bob b", `SCRAM-SHA-512 alice a"\]`, "SCRAM-SHA-512 bob b", "SCRAM-SHA-512 broker i"}
	if diff := cmp.Diff(want, users); diff != "" {
		t.Error(diff)
	}
	if len(c.Warnings())+len(c.MissingInitialUsers()) > 0 || strings.Contains(fmt.Sprint(c.Show()), "from a file") {
		t.Errorf("warnings %v, missing users %v, or a password is shown", c.Warnings(), c.MissingInitialUsers())
	}
}

func TestBitnamiTLS(t *testing.T) {
	root := t.TempDir()
	certs := root + "/opt/bitnami/kafka/config/certs/"
	for _, name := range []string{"keystore.jks", "truststore.jks", "keystore.key", "keystore.pem", "truststore.pem"} {
		writeFile(t, certs, "kafka."+name, "the "+name)
	}
	for _, test := range []struct {
		env  []string
		want map[string]string
	}{
		{[]string{"KAFKA_CERTIFICATE_PASSWORD=p"}, map[string]string{"ssl.client.auth": "required", "ssl.keystore.password": "p", "ssl.truststore.password": "p",
			"ssl.keystore.location": certs + "kafka.keystore.jks", "ssl.truststore.location": certs + "kafka.truststore.jks"}},
		{[]string{"KAFKA_TLS_TYPE=PEM", "KAFKA_TLS_CLIENT_AUTH=none"}, map[string]string{"ssl.client.auth": "none", "ssl.keystore.location": "",
			"ssl.keystore.key": "the keystore.key", "ssl.keystore.certificate.chain": "the keystore.pem", "ssl.truststore.location": certs + "kafka.truststore.pem"}},
		{[]string{"KAFKA_TLS_SSL_CLIENT_AUTH=requested", "KAFKA_TLS_TRUSTSTORE_FILE=/t", "KAFKA_CFG_SSL_KEYSTORE_LOCATION=/k"},
			map[string]string{"ssl.client.auth": "requested", "ssl.keystore.location": "/k", "ssl.truststore.location": "/t"}},
	} {
		c, err := Parse(Sources{root: root, Env: append(test.env, "KAFKA_CFG_LISTENERS=SSL://:1,CONTROLLER://:2",
			"KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=SSL:SSL,CONTROLLER:PLAINTEXT", "KAFKA_CFG_INTER_BROKER_LISTENER_NAME=SSL")})
		if err != nil {
			t.Fatal(err)
		}
		for key, want := range test.want {
			if got := c.TLS("SSL")[key]; got != want {
				t.Errorf("%q: %s is %q, want %q", test.env, key, got, want)
			}
		}
	}
}

func TestBitnamiVariables(t *testing.T) {
	root := t.TempDir()
	for _, test := range []struct{ env, key, want, warning string }{
		{env: "KAFKA_CFG_NODE_ID=0", key: "log.dirs"}, // no volume is mounted
		{env: "KAFKA_CFG_NUM_PARTITIONS=3 OTTLA_NUM_PARTITIONS=4", key: "num.partitions", want: "4"},
		{env: "KAFKA_CFG_NUM_PARTITIONS=3 KAFKA_NUM_PARTITIONS=4", key: "num.partitions", want: "3", warning: "is set twice"},
		{env: "KAFKA_CLUSTER_ID=abcdefghijklmnopqrstuw", key: "ottla.cluster.id", want: "abcdefghijklmnopqrstuw"},
		{env: "KAFKA_INITIAL_CONTROLLERS=1@a:9093:x,2@[::1]:9093:y", key: "controller.quorum.bootstrap.servers", want: "a:9093,[::1]:9093"},
		{env: "KAFKA_CLIENT_USERS=a KAFKA_CLIENT_PASSWORDS=b KAFKA_CFG_OTTLA_SECURITY_ACCEPTED_RISKS=ignored-passwords", key: initialUsersKey},
	} {
		c, err := Parse(Sources{Env: strings.Fields(test.env), root: root})
		if err != nil {
			t.Fatal(err)
		}
		warnings := fmt.Sprint(c.Warnings())
		if got := c.String(test.key); got != test.want || !strings.Contains(warnings, test.warning) || test.warning == "" && warnings != "[]" {
			t.Errorf("%s: %s is %q, with warnings %s", test.env, test.key, got, warnings)
		}
	}
	if got := bitnamiKey("LISTENER_NAME_SASL_SSL_SSL_CLIENT_AUTH"); got != "listener.name.sasl_ssl.ssl.client.auth" {
		t.Errorf("the key is %s", got)
	}
}

func TestBitnamiRefusals(t *testing.T) {
	root := t.TempDir()
	writeFile(t, root, "mounted/server.properties", "")
	for variable, want := range map[string]string{
		"KAFKA_CLIENT_PASSWORDS=a":                     "KAFKA_CLIENT_USERS has 2 entries, and KAFKA_CLIENT_PASSWORDS has 1",
		"KAFKA_CLIENT_PASSWORDS=a,${PW}":               "names no provider",
		"KAFKA_CLIENT_PASSWORDS_FILE=" + root + "/no":  "KAFKA_CLIENT_PASSWORDS_FILE: ",
		"KAFKA_CONTROLLER_PASSWORD=":                   "Could not find a 'KafkaServer'",
		"KAFKA_NODE_ID_COMMAND=hostname":               "KAFKA_NODE_ID_COMMAND: ottla runs no commands",
		"KAFKA_MOUNTED_CONF_DIR=" + root + "/mounted/": "server.properties is mounted for Bitnami's image",
	} {
		_, err := Parse(Sources{Env: append(slices.Clone(bitnamiNode), variable), root: root})
		wantError(t, variable, err, want)
	}
}
