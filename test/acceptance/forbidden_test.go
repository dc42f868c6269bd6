//go:build slow

package acceptance

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"maps"
	"net"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	byPassword "github.com/twmb/franz-go/pkg/sasl/plain"

	"ottla"
	"ottla/internal/config"
	"ottla/internal/protocol"
)

var forbiddenFlag = flag.Bool("forbidden.update", false, "write down what TestForbidden is answered, by Apache Kafka")

// forbiddenFile says for each listener, API and range of versions what a client is answered that
// has no rights. Apache Kafka wrote it:
//
//	go run ./test/testenv/kafka node 19092 /tmp/apache \
//	    authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer allow.everyone.if.no.acl.found=true
//	OTTLA_TEST_AGAINST=127.0.0.1:19092 go test -tags slow ./test/acceptance -run TestForbidden -forbidden.update
const forbiddenFile = "testdata/forbidden.tsv"

// What the client without rights must not see or change. Only topicName is long enough to be
// searched for in answers; so are the record and the setting.
const (
	secretName    = "secret-plans"
	secretRecord  = "the treasure is under the oak"
	secretSetting = "7654321098"
)

// The addresses that tell the administrator from the client without rights, where nobody logs in.
const (
	adminHost    = "127.0.0.1"
	strangerHost = "127.0.0.2"
)

// TestForbidden sends every request in every version as a client that has no rights. It must be
// refused as by Apache Kafka, learn nothing, and change nothing.
func TestForbidden(t *testing.T) {
	t.Parallel()
	probe, err := net.Listen("tcp", strangerHost+":0")
	if err != nil {
		t.Skipf("this machine has no second loopback address: %v", err)
	}
	probe.Close()
	g := underTest(t, ottla.Config{Properties: map[string]string{
		"authorizer.class.name":          "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"allow.everyone.if.no.acl.found": "true", // until the test has made ACLs
	}})
	s := hide(t, g)
	s.closeDoors()
	s.transact(g.addr)
	before := s.look()
	got := map[string][]string{} // listener and API → outcome of each version
	for kind, addr := range map[protocol.Listener]string{protocol.OnBroker: g.addr, protocol.OnController: s.controller} {
		s.askAll(got, kind, g.apache, func(req kmsg.Request) string { return s.ask(addr, req) })
	}
	equal(t, "what the administrator sees afterwards", s.look(), before)
	if *forbiddenFlag {
		if !g.apache {
			t.Fatal("only Apache Kafka may write down what is right")
		}
		if err := os.WriteFile(forbiddenFile, []byte(table(got)), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	want, err := os.ReadFile(forbiddenFile)
	if err != nil {
		t.Fatal(err)
	}
	compareForbidden(t, table(got), string(want))
}

// forbiddenToUser has the rows that differ from forbiddenFile if the client has logged in. Every
// user may ask about tokens, and gets none here: the renewer that it names is no user, and the
// owner is somebody else. Unlike those of the file, these rows were not written down by Apache.
const forbiddenToUser = `broker	CreateDelegationToken	1-2	INVALID_PRINCIPAL_TYPE
broker	CreateDelegationToken	3-3	DELEGATION_TOKEN_AUTHORIZATION_FAILED
broker	DescribeDelegationToken	1-3	NONE
broker	ExpireDelegationToken	1-2	DELEGATION_TOKEN_NOT_FOUND
broker	RenewDelegationToken	1-2	DELEGATION_TOKEN_NOT_FOUND
controller	CreateDelegationToken	1-2	INVALID_PRINCIPAL_TYPE
controller	CreateDelegationToken	3-3	DELEGATION_TOKEN_AUTHORIZATION_FAILED
controller	ExpireDelegationToken	1-2	DELEGATION_TOKEN_NOT_FOUND
controller	RenewDelegationToken	1-2	DELEGATION_TOKEN_NOT_FOUND
`

// TestForbiddenToUser does what TestForbidden does, at every listener of a closed cluster, as a
// user who has logged in and has no rights.
func TestForbiddenToUser(t *testing.T) {
	t.Parallel()
	properties := fourListeners(t)
	properties["authorizer.class.name"], properties["super.users"] = config.StandardAuthorizer, "User:node"
	properties["delegation.token.secret.key"] = "s"
	b := start(t, ottla.Config{Properties: properties})
	g, admin := target{addr: b.Addr(), broker: b}, kgo.SASL(byPassword.Auth{User: "node", Pass: "n"}.AsMechanism())
	s := hide(t, g, admin)
	_, err := s.admin.CreateACLs(t.Context(), kadm.NewACLs().Topics(secretName).ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:bob").Operations(kadm.OpRead))
	must(t, err)
	_, err = s.admin.CreateDelegationToken(t.Context(), kadm.CreateDelegationToken{Renewers: []kadm.Principal{{Type: "User", Name: secretName}}})
	must(t, err)
	s.transact(g.addr, admin)
	before := s.look()
	want, err := os.ReadFile(forbiddenFile)
	must(t, err)
	for _, l := range s.doors(g) {
		var w *wire
		got := map[string][]string{}
		s.askAll(got, l.kind, false, func(req kmsg.Request) string {
			if w == nil {
				w = l.dial(t)
				login := &kmsg.SASLAuthenticateRequest{Version: 2, SASLAuthBytes: []byte("\x00alice\x00a")}
				equal(t, "the login", s.intrude(w, attempt{mechanism: "PLAIN"}, login), none)
			}
			resp, err := w.try(req)
			if _, again := req.(*kmsg.SASLHandshakeRequest); err != nil || again {
				w = nil // a refused handshake may end the connection, too
			}
			if err != nil {
				return err.Error()
			}
			return s.judge(req, resp)
		})
		// A second login is refused in any case, but why depends on how long ago the first was.
		maps.DeleteFunc(got, func(row string, _ []string) bool { return strings.HasSuffix(row, "\tSaslHandshake") })
		t.Run(l.name, func(t *testing.T) { compareForbidden(t, table(got), string(want)+forbiddenToUser) })
	}
	equal(t, "what the administrator sees afterwards", s.look(), before)
}

// askAll has ask send every request in every version that a kind of listener serves, and adds the
// outcomes to got. That of a legacy version is added only if it differs from the oldest of Kafka 4.
func (s *hidden) askAll(got map[string][]string, kind protocol.Listener, apache bool, ask func(kmsg.Request) string) {
	name := "broker"
	if kind == protocol.OnController {
		name = "controller"
	}
	for key := range int16(128) {
		api, ok := protocol.Lookup(key)
		if !ok || api.Listeners&kind == 0 || !apache && api.Built&kind == 0 {
			continue
		}
		oldest := map[string]string{} // by row
		askVersion := func(version int16) {
			for variant, req := range s.requests(api.Key, version) {
				row, outcome := name+"\t"+api.Name+variant, ask(req)
				if oldest[row] == "" {
					oldest[row] = outcome
				}
				if !api.IsLegacy(version) || outcome != oldest[row] {
					got[row] = append(got[row], strconv.Itoa(int(version))+"\t"+outcome)
				}
			}
		}
		for version := max(api.Min, api.Kafka4Min); version <= api.Max; version++ {
			askVersion(version)
		}
		for version := api.Min; api.IsLegacy(version) && !apache; version++ {
			askVersion(version)
		}
	}
}

// table joins neighbouring versions with the same outcome.
func table(outcomes map[string][]string) string {
	var lines []string
	for row, versions := range outcomes {
		for i := 0; i < len(versions); {
			first, outcome, _ := strings.Cut(versions[i], "\t")
			last := first
			for ; i < len(versions) && strings.HasSuffix(versions[i], "\t"+outcome); i++ {
				last, _, _ = strings.Cut(versions[i], "\t")
			}
			lines = append(lines, fmt.Sprintf("%s\t%s-%s\t%s\n", row, first, last, outcome))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}

func compareForbidden(t *testing.T, got, want string) {
	t.Helper()
	known := map[string]bool{}
	for line := range strings.Lines(want) {
		known[line] = true
	}
	for line := range strings.Lines(got) {
		row := strings.Join(strings.Split(line, "\t")[:2], " ")
		if !known[line] {
			t.Errorf("got %s%s", line, allOf(want, row))
		}
	}
}

func allOf(want, row string) (out string) {
	for line := range strings.Lines(want) {
		if strings.Join(strings.Split(line, "\t")[:2], " ") == row {
			out += "  want " + line
		}
	}
	return out
}

// A hidden is a cluster with something to hide.
type hidden struct {
	t          *testing.T
	admin      *kadm.Client
	client     *kgo.Client
	topicID    [16]byte
	brokerID   int32
	controller string // its address
	conns      map[string]*wire
}

// hide makes a topic, a group and a setting, as an administrator who connects by opts.
func hide(t *testing.T, g target, opts ...kgo.Opt) *hidden {
	t.Helper()
	cl := clientOf(t, g.addr, append(opts, kgo.DefaultProduceTopic(secretName))...)
	s := &hidden{t: t, admin: kadm.NewClient(cl), client: cl, conns: map[string]*wire{}}
	setting := secretSetting
	if r, err := s.admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"retention.ms": &setting}, secretName); err != nil || r.Err != nil {
		t.Fatal(err, r.Err)
	} else {
		s.topicID = r.ID
	}
	if err := cl.ProduceSync(t.Context(), kgo.StringRecord(secretRecord)).FirstErr(); err != nil {
		t.Fatal(err)
	}
	offsets := kadm.Offsets{}
	offsets.AddOffset(secretName, 0, 1, -1)
	if err := s.admin.CommitAllOffsets(t.Context(), secretName, offsets); err != nil {
		t.Fatal(err)
	}
	s.findController()
	return s
}

// transact writes a record in a transaction. That takes more than the administrator asks for: the
// broker asks its coordinators, which no ACL of a client may forbid it.
func (s *hidden) transact(addr string, opts ...kgo.Opt) {
	s.t.Helper()
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(addr), kgo.DefaultProduceTopic(secretName), kgo.TransactionalID(secretName))...)
	must(s.t, err)
	defer cl.Close()
	must(s.t, cl.BeginTransaction())
	must(s.t, cl.ProduceSync(s.t.Context(), kgo.StringRecord(secretRecord)).FirstErr())
	must(s.t, cl.EndTransaction(s.t.Context(), kgo.TryCommit))
	// The marker is written after the answer, behind the two records.
	await(s.t, "true", func() string { return words(strings.Contains(s.look(), "offsets 0 3 ")) })
}

func (s *hidden) findController() {
	s.t.Helper()
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	resp, err := req.RequestWith(s.t.Context(), s.client)
	if err != nil || len(resp.Nodes) != 1 {
		s.t.Fatalf("%+v, %v", resp, err)
	}
	s.brokerID = resp.Nodes[0].NodeID
	l := resp.Nodes[0].Listeners[0]
	s.controller = net.JoinHostPort(l.Host, strconv.Itoa(int(l.Port)))
}

// closeDoors gives the administrator's address all rights. Then no other has any.
func (s *hidden) closeDoors() {
	s.t.Helper()
	req := kmsg.NewPtrCreateACLsRequest()
	for _, r := range []struct {
		kind kmsg.ACLResourceType
		name string
	}{{kmsg.ACLResourceTypeCluster, "kafka-cluster"}, {kmsg.ACLResourceTypeTopic, "*"}, {kmsg.ACLResourceTypeGroup, "*"},
		{kmsg.ACLResourceTypeTransactionalId, "*"}, {kmsg.ACLResourceTypeDelegationToken, "*"}, {kmsg.ACLResourceTypeUser, "*"}} {
		c := kmsg.NewCreateACLsRequestCreation()
		c.ResourceType, c.ResourceName, c.ResourcePatternType = r.kind, r.name, kmsg.ACLResourcePatternTypeLiteral
		c.Principal, c.Host, c.Operation, c.PermissionType = "User:ANONYMOUS", adminHost, kmsg.ACLOperationAll, kmsg.ACLPermissionTypeAllow
		req.Creations = append(req.Creations, c)
	}
	resp, err := req.RequestWith(s.t.Context(), s.client)
	if err != nil {
		s.t.Fatal(err)
	}
	for _, r := range resp.Results {
		if r.ErrorCode != 0 {
			s.t.Fatalf("create an ACL: %s", errorName(r.ErrorCode))
		}
	}
	await(s.t, "6", func() string { return strconv.Itoa(strings.Count(s.look(), "User:ANONYMOUS")) })
	// The controller may apply them a moment later.
	await(s.t, "CLUSTER_AUTHORIZATION_FAILED", func() string { return s.ask(s.controller, kmsg.NewPtrUnregisterBrokerRequest()) })
}

// look returns what the administrator sees.
func (s *hidden) look() string {
	s.t.Helper()
	ctx := s.t.Context()
	topics, err := s.admin.ListTopics(ctx)
	must(s.t, err)
	configs, err := s.admin.DescribeTopicConfigs(ctx, secretName)
	must(s.t, err)
	starts, err := s.admin.ListStartOffsets(ctx, secretName)
	must(s.t, err)
	ends, err := s.admin.ListEndOffsets(ctx, secretName)
	must(s.t, err)
	groups, err := s.admin.ListGroups(ctx)
	must(s.t, err)
	offsets, err := s.admin.FetchOffsets(ctx, secretName)
	must(s.t, err)
	acls, err := s.admin.DescribeACLs(ctx, kadm.NewACLs().AnyResource().Allow().AllowHosts().Deny().DenyHosts().Operations().ResourcePatternType(kadm.ACLPatternAny))
	must(s.t, err)
	var b strings.Builder
	for _, topic := range topics.Sorted() {
		fmt.Fprintln(&b, "topic", topic.Topic, topic.ID, len(topic.Partitions))
	}
	for _, c := range configs {
		for _, e := range c.Configs {
			fmt.Fprintln(&b, "setting", e.Key, e.MaybeValue())
		}
	}
	start, _ := starts.Lookup(secretName, 0)
	end, _ := ends.Lookup(secretName, 0)
	offset, _ := offsets.Lookup(secretName, 0)
	fmt.Fprintln(&b, "offsets", start.Offset, end.Offset, offset.At)
	fmt.Fprintln(&b, "groups", groups.Groups())
	var rules []string
	for _, r := range acls {
		for _, d := range r.Described {
			rules = append(rules, fmt.Sprintln("acl", d.Type, d.Name, d.Principal, d.Host, d.Operation, d.Permission))
		}
	}
	slices.Sort(rules)
	return b.String() + strings.Join(rules, "")
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// ask sends a request as the client without rights, and returns the errors in the answer.
func (s *hidden) ask(addr string, req kmsg.Request) string {
	s.t.Helper()
	w := s.conns[addr]
	if w == nil {
		conn, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(strangerHost)}}).Dial("tcp", addr)
		if err != nil {
			s.t.Fatal(err)
		}
		s.t.Cleanup(func() { conn.Close() })
		w = &wire{t: s.t, conn: conn}
		s.conns[addr] = w
	}
	resp, err := w.try(req)
	if err != nil {
		delete(s.conns, addr)
		return err.Error()
	}
	return s.judge(req, resp)
}

// judge returns the errors in an answer, which must tell of nothing that is hidden.
func (s *hidden) judge(req kmsg.Request, resp kmsg.Response) string {
	s.t.Helper()
	sent, answer := req.AppendTo(nil), resp.AppendTo(nil)
	for _, secret := range []string{secretName, secretRecord, secretSetting} {
		if bytes.Contains(answer, []byte(secret)) && !bytes.Contains(sent, []byte(secret)) {
			s.t.Errorf("%s v%d tells of %q: %+v", kmsg.NameForKey(req.Key()), req.GetVersion(), secret, resp)
		}
	}
	var names []string
	for _, code := range errorCodes(reflect.ValueOf(resp)) {
		names = append(names, errorName(code))
	}
	slices.Sort(names)
	return cmp.Or(strings.Join(slices.Compact(names), " "), none)
}

// errorCodes returns the codes in all parts of an answer that are no success.
func errorCodes(v reflect.Value) (codes []int16) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			return errorCodes(v.Elem())
		}
	case reflect.Slice:
		for i := range v.Len() {
			codes = append(codes, errorCodes(v.Index(i))...)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			f := v.Type().Field(i)
			if strings.HasSuffix(f.Name, "ErrorCode") && v.Field(i).Int() != 0 {
				codes = append(codes, int16(v.Field(i).Int()))
			} else if f.IsExported() && f.Name != "UnknownTags" {
				codes = append(codes, errorCodes(v.Field(i))...)
			}
		}
	}
	return codes
}
