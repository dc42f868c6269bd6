package mirror_test

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"ottla/internal/admin/mirrors"
	"ottla/internal/clientconfig"
	"ottla/internal/protocol"
	"ottla/internal/transport/memnet"
	"ottla/test/authority"
)

const (
	standardAuthorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	plainModule        = "org.apache.kafka.common.security.plain.PlainLoginModule required "
	sourcePassword     = "hunter2-of-the-source"
)

// A securedSource is the cluster a with ACLs. The user "mirror" authenticates by SASL_SSL at port
// 9094, or by a certificate at port 9095. The test's own client is a super user.
type securedSource struct {
	*cluster
	ca *authority.Authority
}

// startSecuredSource starts a source with the topic orders, and an offset of the group billing.
func startSecuredSource(t *testing.T, network *memnet.Network, more map[string]string) securedSource {
	ca := authority.New(t)
	settings := ca.Settings(authority.Subject{Name: "a", Hosts: []string{"a"}})
	maps.Copy(settings, map[string]string{
		"listeners":                      "PLAINTEXT://a:9092,CONTROLLER://a:9093,SASL_SSL://a:9094,SSL://a:9095",
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_SSL:SASL_SSL,SSL:SSL",
		"authorizer.class.name":          standardAuthorizer, "super.users": "User:ANONYMOUS", "auto.create.topics.enable": "true",
		"listener.name.ssl.ssl.client.auth": "required", "ssl.principal.mapping.rules": "RULE:^CN=([^,]*).*$/$1/",
		"sasl.enabled.mechanisms":                       "PLAIN",
		"metadata.max.idle.interval.ms":                 "0", // so that only a change lengthens the metadata log
		"listener.name.sasl_ssl.plain.sasl.jaas.config": plainModule + `user_mirror="` + sourcePassword + `";`,
	})
	maps.Copy(settings, more)
	a := securedSource{startCluster(t, network, "a", settings), ca}
	a.createTopic("orders", 3)
	a.write("orders", 0, "a", "b")
	a.commit("billing", "orders", 0, 1)
	return a
}

// The rights of a mirror without ACLs, and the one more that it needs with them.
var (
	mirrorRights = []string{"allow mirror read topic literal orders", "allow mirror describeconfigs topic literal orders", "allow mirror describe group literal billing"}
	// describeOffsets is for a promotion.
	describeOffsets = "allow mirror describe topic literal __consumer_offsets"
	describeCluster = "allow mirror describe cluster literal kafka-cluster"
)

// spec returns the mirror m, with the client properties that a command makes of these.
func (a securedSource) spec(port int, properties ...string) protocol.MirrorSpec {
	a.t.Helper()
	c, err := clientconfig.Load(clientconfig.Sources{Explicit: true, Properties: append(properties, "ssl.truststore.certificates="+a.ca.PEM)})
	must(a.t, err)
	portable, err := c.Portable()
	must(a.t, err)
	spec := protocol.MirrorSpec{Name: "m", Source: fmt.Sprint("a:", port), Topics: "orders.*", Settings: true, Offsets: true}
	for key, value := range portable {
		spec.SourceConfig = append(spec.SourceConfig, protocol.Setting{Key: key, Value: value})
	}
	return spec
}

func (a securedSource) byPassword(mechanism, password string) protocol.MirrorSpec {
	a.t.Helper()
	return a.spec(9094, "security.protocol=SASL_SSL", "sasl.mechanism="+mechanism, "sasl.username=mirror", "sasl.password="+password)
}

// parseACL reads "allow USER read topic literal NAME".
func parseACL(t *testing.T, text string) kmsg.CreateACLsRequestCreation {
	t.Helper()
	words := strings.Fields(text)
	c := kmsg.CreateACLsRequestCreation{Principal: "User:" + words[1], Host: "*", ResourceName: words[5]}
	must(t, errors.Join(c.PermissionType.UnmarshalText([]byte(words[0])), c.Operation.UnmarshalText([]byte(words[2])),
		c.ResourceType.UnmarshalText([]byte(words[3])), c.ResourcePatternType.UnmarshalText([]byte(words[4]))))
	return c
}

func (c *cluster) createACLs(acls ...string) {
	c.t.Helper()
	req := kmsg.NewPtrCreateACLsRequest()
	for _, text := range acls {
		req.Creations = append(req.Creations, parseACL(c.t, text))
	}
	resp, err := req.RequestWith(c.t.Context(), c.client)
	must(c.t, err)
	for _, result := range resp.Results {
		must(c.t, kerr.ErrorForCode(result.ErrorCode))
	}
	time.Sleep(time.Second) // for all brokers to have them
}

func (c *cluster) deleteACLs(acls ...string) {
	c.t.Helper()
	req := kmsg.NewPtrDeleteACLsRequest()
	for _, text := range acls {
		a := parseACL(c.t, text)
		req.Filters = append(req.Filters, kmsg.DeleteACLsRequestFilter{
			ResourceType: a.ResourceType, ResourceName: &a.ResourceName, ResourcePatternType: a.ResourcePatternType,
			Principal: &a.Principal, Operation: a.Operation, PermissionType: a.PermissionType,
		})
	}
	resp, err := req.RequestWith(c.t.Context(), c.client)
	must(c.t, err)
	for i, result := range resp.Results {
		if len(result.MatchingACLs) != 1 {
			c.t.Fatalf("%q matches %d ACLs", acls[i], len(result.MatchingACLs))
		}
	}
}

// acls returns all ACLs in the form of parseACL, sorted.
func (c *cluster) acls() (all []string) {
	c.t.Helper()
	req := &kmsg.DescribeACLsRequest{
		ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny, Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}
	resp, err := req.RequestWith(c.t.Context(), c.client)
	must(c.t, err)
	for _, r := range resp.Resources {
		for _, a := range r.ACLs {
			text := fmt.Sprintln(a.PermissionType, strings.TrimPrefix(a.Principal, "User:"), a.Operation, r.ResourceType, r.ResourcePatternType, r.ResourceName)
			all = append(all, strings.ToLower(strings.NewReplacer("_", "", "\n", "").Replace(text)))
		}
	}
	slices.Sort(all)
	return all
}

func (c *cluster) expectACLs(want ...[]string) {
	c.t.Helper()
	if diff := cmp.Diff(slices.Sorted(slices.Values(slices.Concat(want...))), c.acls()); diff != "" {
		c.t.Errorf("the ACLs of cluster %s: %s", c.host, diff)
	}
}

// awaitSync waits for longer than the interval at which all but records follow.
func awaitSync() { time.Sleep(protocol.DefaultMirrorSyncMs * 3 / 2 * time.Millisecond) }

// awaitText waits until a problem of the mirror m or of a partition has all these parts.
func (c *cluster) awaitText(parts ...string) {
	c.t.Helper()
	c.await(strings.Join(parts, "…"), func(m mirrors.Mirror) bool {
		for _, p := range m.Partitions {
			m.Problems = append(m.Problems, p.Message)
		}
		return slices.ContainsFunc(m.Problems, func(problem string) bool {
			return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(problem, part) })
		})
	})
}

func (c *cluster) awaitNoProblem() {
	c.t.Helper()
	c.await("the problems to end", func(m mirrors.Mirror) bool { return m.ProblemCount == 0 })
}

// state returns the end offsets of the metadata log and of all topics, also the internal ones.
func (c *cluster) state() map[string]int64 {
	c.t.Helper()
	time.Sleep(time.Second) // for the client's metadata to expire
	topics, err := c.admin.ListTopicsWithInternal(c.t.Context())
	must(c.t, err)
	ends, err := c.admin.ListEndOffsets(c.t.Context(), topics.Names()...)
	must(c.t, errors.Join(err, ends.Error()))
	resp, err := c.client.Request(c.t.Context(), new(protocol.DescribeMirrorsRequest))
	must(c.t, err)
	state := map[string]int64{"metadata": resp.(*protocol.DescribeMirrorsResponse).MetadataOffset}
	ends.Each(func(o kadm.ListedOffset) { state[fmt.Sprint(o.Topic, "-", o.Partition)] = o.Offset })
	return state
}

// startIssuer serves a signed token for the user mirror, in return for sourcePassword. It returns
// the URLs of the token and of the issuer's keys.
func startIssuer(t *testing.T) (tokenURL, keysURL string) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: jose.JSONWebKey{Key: key, KeyID: "1"}}, nil)
	must(t, err)
	token, err := jwt.Signed(signer).Claims(map[string]any{"sub": "mirror", "aud": "a", "iss": "issuer", "iat": 1, "exp": 1 << 32}).Serialize()
	must(t, err)
	keys, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), KeyID: "1"}}})
	must(t, err)
	keysFile := filepath.Join(t.TempDir(), "keys.json")
	must(t, os.WriteFile(keysFile, keys, 0o600))
	issuer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, secret, _ := r.BasicAuth(); secret != sourcePassword {
			http.Error(w, "unknown secret "+secret, http.StatusUnauthorized)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(map[string]string{"access_token": token}); err != nil {
			t.Error(err)
		}
	}))
	t.Cleanup(issuer.Close)
	return issuer.URL, "file:///" + strings.TrimPrefix(filepath.ToSlash(keysFile), "/")
}

// TestAuthentication moves one mirror through all mechanisms, as a rotation of its secrets does.
func TestAuthentication(t *testing.T) {
	t.Parallel()
	tokenURL, keysURL := startIssuer(t)
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New()
		a := startSecuredSource(t, network, map[string]string{
			"sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER", "sasl.oauthbearer.jwks.endpoint.url": keysURL,
			"sasl.oauthbearer.expected.audience": "a", "sasl.oauthbearer.expected.issuer": "issuer",
		})
		b := startCluster(t, network, "b", nil)
		a.createACLs(append(mirrorRights, describeOffsets)...)
		for _, mechanism := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
			altered, err := a.admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: "mirror", Mechanism: mechanism, Iterations: 4096, Password: sourcePassword}})
			must(t, errors.Join(err, altered.Error()))
		}
		const wrong = "hunter3"
		byToken := func(secret string) protocol.MirrorSpec {
			return a.spec(9094, "security.protocol=SASL_SSL", "sasl.mechanism=OAUTHBEARER", "sasl.oauthbearer.token.endpoint.url="+tokenURL,
				"sasl.oauthbearer.client.id=mirror", "sasl.oauthbearer.client.secret="+secret)
		}
		byCertificate := func(ca *authority.Authority) protocol.MirrorSpec {
			return a.spec(9095, "security.protocol=SSL", "ssl.keystore.location="+ca.Settings(authority.Subject{Name: "mirror"})["ssl.keystore.location"])
		}
		tests := []struct {
			right, wrong protocol.MirrorSpec
			refusal      string
		}{
			{a.byPassword("PLAIN", sourcePassword), a.byPassword("PLAIN", wrong), "refuses the mirror's credentials: Authentication failed"},
			{a.byPassword("SCRAM-SHA-256", sourcePassword), a.byPassword("SCRAM-SHA-256", wrong), "refuses the mirror's credentials: Authentication failed"},
			{a.byPassword("SCRAM-SHA-512", sourcePassword), a.byPassword("SCRAM-SHA-512", wrong), "refuses the mirror's credentials: Authentication failed"},
			{byToken(sourcePassword), byToken(wrong), "401 Unauthorized"},
			{byCertificate(a.ca), byCertificate(authority.New(t)), "certificate"},
		}
		expectRefusal := func(err error, want string) {
			t.Helper()
			if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), wrong) {
				t.Errorf("with wrong credentials: %v, want an error with %q", err, want)
			}
		}
		for _, test := range tests {
			expectRefusal(b.mirrors.Create(t.Context(), test.wrong, false), test.refusal)
		}
		expectRefusal(b.mirrors.Create(t.Context(), a.spec(9094), false), "TLS")
		expectRefusal(b.mirrors.Create(t.Context(), a.spec(9094, "security.protocol=SSL"), false), "SASL")
		must(t, b.mirrors.Create(t.Context(), tests[0].right, false))
		for i, test := range tests {
			must(t, b.mirrors.Update(t.Context(), test.right, false))
			expectRefusal(b.mirrors.Update(t.Context(), test.wrong, false), test.refusal)
			a.write("orders", 0, fmt.Sprint(i))
			a.commit("billing", "orders", 0, int64(3+i))
			awaitSync()
			b.awaitCopy(a.cluster, "orders")
			if got := b.committed("billing", "orders", 0); got != int64(3+i) {
				t.Errorf("with credentials %d the group is at %d, want %d", i, got, 3+i)
			}
		}
		b.promote()
		b.expect("orders", 0, "0:a 1:b 2:0 3:1 4:2 5:3 6:4")
	})
}

func startWithACLs(t *testing.T, network *memnet.Network) *cluster {
	return startCluster(t, network, "b", map[string]string{"authorizer.class.name": standardAuthorizer, "super.users": "User:ANONYMOUS"})
}

func TestMissingRights(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New()
		a, b := startSecuredSource(t, network, nil), startWithACLs(t, network)
		read, describeConfigs := mirrorRights[0], mirrorRights[1]
		a.createACLs("allow mirror describe topic literal orders")
		spec := a.byPassword("PLAIN", sourcePassword)
		spec.ACLs = true
		must(t, b.mirrors.Create(t.Context(), spec, false))
		b.awaitText("topic orders", "needs DescribeConfigs on the topic")
		a.createACLs(describeConfigs)
		b.awaitText("needs Read on the topic")
		a.createACLs(read)
		b.awaitText("ACLs do not follow", "needs Describe on the cluster")
		a.write("orders", 0, "c")
		b.awaitCopy(a.cluster, "orders")
		a.createACLs(describeCluster) // which lists all groups
		b.awaitText("group billing", "needs Describe on the group")
		a.createACLs(mirrorRights[2])
		b.awaitNoProblem()

		// A user without any right cannot tell whether the topic exists. That removes nothing.
		copied := b.acls()
		a.deleteACLs(read, describeConfigs, describeCluster, "allow mirror describe topic literal orders")
		a.write("orders", 0, "d")
		b.awaitText("needs Read on the topic")
		b.expectACLs(copied)
		a.createACLs(read, describeConfigs, describeCluster)
		b.awaitNoProblem()
		b.expect("orders", 0, "0:a 1:b 2:c 3:d")
	})
}

func TestACLsFollow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New()
		a, b := startSecuredSource(t, network, nil), startWithACLs(t, network)
		const shared = "allow ada write topic literal orders" // both clusters have it
		own := []string{shared, "allow bob read topic literal orders", "allow bob read group literal billing"}
		following := []string{
			"allow ada read topic literal *", "deny ada read topic prefixed ord", "deny eve all topic literal orders-to-come",
			"allow ada read group prefixed bill", "allow ada write transactionalid literal t",
		}
		b.createACLs(own...)
		read, others := mirrorRights[:1], mirrorRights[1:]
		a.createACLs(slices.Concat(read, following, []string{
			shared, describeCluster, "allow ada alter cluster literal kafka-cluster", "allow ada read topic literal other", "deny ada read topic prefixed oth",
		})...)
		spec := a.byPassword("PLAIN", sourcePassword)
		spec.ACLs = true
		must(t, b.mirrors.Create(t.Context(), spec, false))
		// A denial must not come later than its topic, which a missing right holds up here.
		awaitSync()
		b.expectACLs(own, read, following)
		a.createACLs(others...)
		b.awaitCopy(a.cluster, "orders")
		b.expectACLs(own, mirrorRights, following)

		b.deleteACLs(following[1]) // the source has the last word on its own
		a.deleteACLs(following[0], shared)
		a.createACLs("allow carl read topic literal orders")
		awaitSync()
		following[0] = "allow carl read topic literal orders"
		b.expectACLs(own, mirrorRights, following)

		a.createACLs(describeOffsets)
		b.promote()
		a.deleteACLs(following...)
		awaitSync()
		must(t, b.mirrors.Delete(t.Context(), "m"))
		b.expectACLs(own, mirrorRights, following)
	})
}

// A transcript has all bytes that the connections of some clients have received.
type transcript struct {
	mu    sync.Mutex
	bytes []byte
}

type transcribedConn struct {
	net.Conn
	to *transcript
}

func (c transcribedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.to.mu.Lock()
	defer c.to.mu.Unlock()
	c.to.bytes = append(c.to.bytes, b[:n]...)
	return n, err
}

func (s *transcript) record(network *memnet.Network) kgo.Opt {
	return kgo.Dialer(func(ctx context.Context, kind, address string) (net.Conn, error) {
		conn, err := network.Dialer("client")(ctx, kind, address)
		if err != nil {
			return nil, err
		}
		return transcribedConn{conn, s}, nil
	})
}

func (s *transcript) contains(text string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return bytes.Contains(s.bytes, []byte(text))
}

// startSecuredDestination starts three brokers. Nodes authenticate as a user whose only right is
// ClusterAction, and the user eve may describe the cluster and read all topics.
func startSecuredDestination(t *testing.T, network *memnet.Network) (first *cluster) {
	const module = plainModule + `username="node" password="n" user_node="n" user_eve="e";`
	for i, host := range []string{"b", "b2", "b3"} {
		settings := map[string]string{
			"node.id": fmt.Sprint(i + 1), "process.roles": "broker", "controller.quorum.voters": "1@b:9093", "controller.listener.names": "CONTROLLER",
			"listeners":                      fmt.Sprintf("PLAINTEXT://%s:9092,NODES://%[1]s:9094", host),
			"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,NODES:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT", "inter.broker.listener.name": "NODES",
			"sasl.enabled.mechanisms": "PLAIN", "sasl.mechanism.inter.broker.protocol": "PLAIN", "sasl.mechanism.controller.protocol": "PLAIN",
			"listener.name.nodes.plain.sasl.jaas.config": module, "listener.name.controller.plain.sasl.jaas.config": module,
			"authorizer.class.name": standardAuthorizer, "super.users": "User:ANONYMOUS", "default.replication.factor": "3",
			"allow.everyone.if.no.acl.found": "true", // for the first start; every resource has an ACL afterwards
		}
		if first != nil {
			startCluster(t, network, host, settings)
			continue
		}
		settings["process.roles"] = "broker,controller"
		settings["listeners"] += ",CONTROLLER://b:9093"
		first = startCluster(t, network, host, settings)
	}
	first.createACLs("allow node clusteraction cluster literal kafka-cluster", "allow eve describe cluster literal kafka-cluster",
		"allow eve read topic literal *", "allow eve read group literal *", "allow eve write transactionalid literal *")
	return first
}

// TestLeastRights runs a mirror from its creation to its promotion with ACLs on both sides.
func TestLeastRights(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network, ctx := memnet.New(), t.Context()
		a, b := startSecuredSource(t, network, nil), startSecuredDestination(t, network)
		a.write("orders", 1, "c")
		a.write("orders", 2, "d")
		for partition := range int32(3) { // at least two have another leader than the coordinator
			a.commit("billing", "orders", partition, 1)
		}
		a.createACLs(append(mirrorRights, describeOffsets, describeCluster)...)
		before := a.state()
		var received transcript
		b.client = b.newClient(received.record(network))
		b.admin, b.mirrors = kadm.NewClient(b.client), mirrors.New(b.client, 10*time.Second)
		eve := b.newClient(received.record(network), kgo.SeedBrokers("b:9094"), kgo.SASL(plain.Auth{User: "eve", Pass: "e"}.AsMechanism()))
		asEve := mirrors.New(eve, 10*time.Second)
		refused := func(what string, err error) {
			t.Helper()
			if !errors.Is(err, kerr.ClusterAuthorizationFailed) {
				t.Errorf("%s without Alter on the cluster: %v", what, err)
			}
		}

		spec := a.byPassword("PLAIN", sourcePassword)
		spec.ACLs = true
		refused("create", asEve.Create(ctx, spec, false))
		_, err := b.admin.CreateTopic(ctx, 3, 3, nil, "orders") // the mirror asks each leader whether it is empty
		must(t, err)
		must(t, b.mirrors.Create(ctx, spec, false))
		b.awaitCopy(a.cluster, "orders")
		_, err = asEve.Describe(ctx, "m")
		must(t, err)
		refused("update", asEve.Update(ctx, spec, false))
		refused("pause", asEve.Pause(ctx, "m"))
		_, err = asEve.PlanPromotion(ctx, "m", briefly)
		refused("probe", err)
		resp, err := eve.Request(ctx, &protocol.SyncMirrorRequest{Mirror: "m"})
		must(t, err)
		refused("sync", kerr.ErrorForCode(resp.(*protocol.SyncMirrorResponse).ErrorCode))
		resp, err = eve.Request(ctx, &protocol.FetchMirrorSourceRequest{Mirror: "m", Topic: "orders"})
		must(t, err)
		refused("fetch from the source", kerr.ErrorForCode(resp.(*protocol.FetchMirrorSourceResponse).ErrorCode))

		b.promote()
		b.expect("orders", 0, "0:a 1:b")
		b.expect("orders", 2, "0:d")
		for partition := range int32(3) {
			if got := b.committed("billing", "orders", partition); got != 1 {
				t.Errorf("the group continues partition %d at %d, want 1", partition, got)
			}
		}
		if acls := b.acls(); !slices.Contains(acls, mirrorRights[0]) {
			t.Errorf("the source's ACLs are not among %q", acls)
		}
		if diff := cmp.Diff(before, a.state()); diff != "" {
			t.Errorf("the source has changed: %s", diff)
		}

		// The metadata has a mirror as a setting of broker -1.
		configs := kmsg.NewPtrDescribeConfigsRequest()
		configs.IncludeSynonyms = true
		for _, broker := range []string{"", "-1", "1"} {
			configs.Resources = append(configs.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: broker})
		}
		_, err = b.client.Broker(1).Request(ctx, configs)
		must(t, err)
		if !received.contains("a:9094") || received.contains(sourcePassword) || received.contains("BEGIN CERTIFICATE") {
			t.Error("the responses must have the source's address, and none of its client properties")
		}
	})
}
