//go:build legacy && linux

package legacy

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
	"ottla/test/testnode"
)

// A comparison sends the same requests to ottla and to Apache Kafka.
type comparison struct {
	brokers  [2]*broker // ottla first
	compared map[apiVersion]bool
}

type apiVersion struct{ key, version int16 }

func TestResponses(t *testing.T) {
	c := &comparison{brokers: [2]*broker{startOttla(t), startApache(t)}, compared: map[apiVersion]bool{}}
	parts := []struct {
		name string
		test func(*testing.T)
	}{
		{"ApiVersions", c.apiVersions}, {"Produce", c.produce}, {"ListOffsets", c.listOffsets}, {"committed offsets", c.committedOffsets},
		{"topics", c.topics}, {"partitions", c.partitions}, {"ACLs", c.acls}, {"delegation tokens", c.delegationTokens},
	}
	left := len(parts)
	for _, part := range parts {
		t.Run(part.name, func(t *testing.T) {
			left--
			part.test(t)
		})
	}
	if left > 0 { // by -run
		return
	}
	for _, k := range protocol.Advertised(protocol.OnBroker, "") {
		api, _ := protocol.Lookup(k.ApiKey)
		for version := api.Min; api.IsLegacy(version); version++ {
			if !c.compared[apiVersion{api.Key, version}] {
				t.Errorf("%s %d was not compared", api.Name, version)
			}
		}
	}
}

// ask returns a broker's response to a request of a user.
func (b *broker) ask(t *testing.T, user string, req kmsg.Request) kmsg.Response {
	t.Helper()
	conn, err := net.Dial("tcp", b.secured)
	must(t, err)
	defer conn.Close()
	c := &testnode.Client{T: t, Conn: conn}
	testnode.Ask[kmsg.Response](c, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"})
	testnode.Ask[kmsg.Response](c, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00" + user + "\x00" + password)})
	return testnode.Ask[kmsg.Response](c, req)
}

// diff returns the difference of the responses, but for the texts of errors and the fields named.
// request makes each broker's request.
func (c *comparison) diff(t *testing.T, user string, request func(*broker) kmsg.Request, ignored ...string) string {
	t.Helper()
	var responses [2]kmsg.Response
	for i, b := range c.brokers {
		req := request(b)
		responses[i], c.compared[apiVersion{req.Key(), req.GetVersion()}] = b.ask(t, user, req), true
	}
	return cmp.Diff(responses[1], responses[0], cmpopts.EquateEmpty(), cmp.FilterPath(func(p cmp.Path) bool {
		field, ok := p.Last().(cmp.StructField)
		return ok && (field.Name() == "ErrorMessage" || field.Name() == "UnknownTags" || slices.Contains(ignored, field.Name()))
	}, cmp.Ignore()))
}

// same fails unless both brokers give the same response: to guest, who may do nothing, and then to
// admin.
func (c *comparison) same(t *testing.T, what string, req kmsg.Request, ignored ...string) {
	t.Helper()
	c.sameFor(t, what, func(*broker) kmsg.Request { return req }, ignored...)
}

// sameFor is same for a request that depends on the broker.
func (c *comparison) sameFor(t *testing.T, what string, request func(*broker) kmsg.Request, ignored ...string) {
	t.Helper()
	for _, user := range []string{"guest", "admin"} {
		if diff := c.diff(t, user, request, ignored...); diff != "" {
			t.Errorf("%s, version %d, as %s (-Apache +ottla):\n%s", what, request(c.brokers[0]).GetVersion(), user, diff)
		}
	}
}

// differs is for a difference on purpose. summary makes a line of a response, and want has that of
// ottla and that of Apache Kafka.
func differs[R kmsg.Response](t *testing.T, c *comparison, what string, req kmsg.Request, summary func(R) any, want [2]string) {
	t.Helper()
	c.compared[apiVersion{req.Key(), req.GetVersion()}] = true
	var got [2]string
	for i, b := range c.brokers {
		got[i] = fmt.Sprint(summary(b.ask(t, "admin", req).(R)))
	}
	if got != want {
		t.Errorf("%s, version %d: ottla and Apache respond with %q, want %q", what, req.GetVersion(), got, want)
	}
}

// createTopic creates a topic at both brokers. The settings are key=value.
func (c *comparison) createTopic(t *testing.T, name string, settings ...string) {
	t.Helper()
	values := map[string]*string{}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		values[key] = &value
	}
	for _, b := range c.brokers {
		b.createTopic(t, name, values)
	}
}

// apiVersions: ottla has each version that Apache Kafka has, apart from Fetch 0 to 3.
func (c *comparison) apiVersions(t *testing.T) {
	ours := map[int16]kmsg.ApiVersionsResponseApiKey{}
	for _, k := range c.brokers[0].ask(t, "admin", new(kmsg.ApiVersionsRequest)).(*kmsg.ApiVersionsResponse).ApiKeys {
		ours[k.ApiKey] = k
	}
	for _, theirs := range c.brokers[1].ask(t, "admin", new(kmsg.ApiVersionsRequest)).(*kmsg.ApiVersionsResponse).ApiKeys {
		if theirs.ApiKey == int16(kmsg.Fetch) {
			theirs.MinVersion = 4
		}
		if k, ok := ours[theirs.ApiKey]; !ok || k.MinVersion != theirs.MinVersion || k.MaxVersion < theirs.MaxVersion {
			t.Errorf("%s: ottla has %+v, and Apache %+v", kmsg.NameForKey(theirs.ApiKey), k, theirs)
		}
	}
}
