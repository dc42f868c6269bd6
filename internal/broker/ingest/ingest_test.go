package ingest_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	byPassword "github.com/twmb/franz-go/pkg/sasl/plain"

	"ottla/internal/auth"
	"ottla/internal/protocol/relay"
	"ottla/test/authority"
	"ottla/test/testnode"
)

const (
	proxyJSON   = "application/vnd.kafka.json.v2+json"
	proxyBinary = "application/vnd.kafka.binary.v2+json"
	lines       = "application/x-ndjson"
	plain       = "text/plain"
)

func gzipped(text string) string {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, _ = io.WriteString(w, text)
	_ = w.Close()
	return out.String()
}

func TestFormats(t *testing.T) {
	inCluster(t, nil, func(c *cluster) {
		c.expect(c.post("POST /topics/t", proxyJSON, `{"records": [{"key": "k\u00e9", "value": {"a": [1, 2.50]}, "partition": 1}, {"value": null, "partition": 0}]}`),
			`200 {"offsets":[{"partition":1,"offset":0,"error_code":null,"error":null},{"partition":0,"offset":0,"error_code":null,"error":null}],"key_schema_id":null,"value_schema_id":null}`)
		c.expect(c.post("POST /topics/t/partitions/0", proxyBinary+"; charset=utf-8", `{"value_schema_id":null,"records":[{"key":"a2V5","value":"\/w=="},{"key":"","value":""}]}`), "200 ")
		c.expect(c.post("POST /topics/t/partitions/1?key=k&header=a=1=2&copy-header=X-Event", "application/json", " {\n}", "X-Event", "push"),
			`200 {"offsets":[{"partition":1,"offset":1}]}`)
		c.expect(c.post("POST /topics/t/partitions/1", plain, ""), "200 ")
		c.expect(c.post("POST /topics/t/partitions/1?key-field=u.id", lines, "\ufeff{\"u\": {\"id\": 7}}\r\n\r\n{\"u\":\n{\"id\":\"x\"}}"), `"offset":3},{"partition":1,"offset":4}]`)
		c.expect(c.post("POST /topics/t/partitions/0", lines, gzipped("1\n\"two\"\n"), "Content-Encoding", "gzip"), "200 ")
		c.expectStored("t", "0/0 <null>=<null>", "0/1 key=\xff", "0/2 =", "0/3 <null>=1", `0/4 <null>="two"`,
			`1/0 "ké"={"a":[1,2.50]}`, "1/1 k= {\n} X-Event:push a:1=2", "1/2 <null>=", `1/3 7={"u": {"id": 7}}`, "1/4 x={\"u\":\n{\"id\":\"x\"}}")
	})
}

// TestLargeBodyWithByteOrderMark: the mark lowers no limit.
func TestLargeBodyWithByteOrderMark(t *testing.T) {
	inCluster(t, nil, func(c *cluster) {
		padding := strings.Repeat(strings.Repeat(" ", 1<<14)+"\n", 1<<10)
		c.expect(c.post("POST /topics/t/partitions/0", lines, "\ufeff1\n"+padding+"\ufeff2"), "200 ")
		c.expectStored("t", "0/0 <null>=1", "0/1 <null>=2")
	})
}

func TestPartitions(t *testing.T) {
	inCluster(t, nil, func(c *cluster) {
		producer := c.client(kgo.DefaultProduceTopic("t"))
		for i := range 10 {
			r, err := producer.ProduceSync(c.t.Context(), kgo.KeyStringRecord(fmt.Sprint(i), "")).First()
			c.must(err)
			c.expect(c.post(fmt.Sprint("POST /topics/t?key=", i), plain, ""), fmt.Sprintf(`"partition":%d,"offset":%d`, r.Partition, r.Offset+1))
		}
		counts := map[string]int{}
		for range 20 {
			got := c.post("POST /topics/t", lines, "1\n2\n3")
			for _, p := range []string{`"partition":0`, `"partition":1`} {
				counts[fmt.Sprint(p, " ", strings.Count(got, p))]++
			}
		}
		if counts[`"partition":0 3`] < 8 || counts[`"partition":1 3`] < 8 || len(counts) != 4 {
			c.t.Errorf("requests without keys: %v, want each in one partition, and both used", counts)
		}
	})
}

// TestInvalidRequests: each is refused with its cause, and stores nothing.
func TestInvalidRequests(t *testing.T) {
	inCluster(t, map[string]string{"socket.request.max.bytes": "3000000"}, func(c *cluster) {
		for _, test := range [][]string{
			{`403 {"error_code":40301,"message":"Web pages`, "POST /topics/t", plain, "x", "Origin", "http://n1:8082"},
			{"403 ", "POST /topics/t", plain, "x", "Origin", "null"},
			{"403 ", "POST /topics/t", plain, "x", "Sec-Fetch-Site", "cross-site"},
			{"403 ", "OPTIONS /topics/t", plain, "", "Origin", "http://site", "Access-Control-Request-Method", "POST"},
			{"405 ", "GET /topics/t", plain, ""},
			{`404 {"error_code":404,`, "POST /consumers/g", plain, "x"},
			{`404 {"error_code":404,`, "POST /topics/t/partitions/-1", plain, "x"},
			{`404 {"error_code":40401,`, "POST /topics/other", plain, "x"},
			{`404 {"error_code":40402,"message":"Record 2: The topic t has no partition 2`, "POST /topics/t", proxyJSON, `{"records":[{},{"partition":2}]}`},
			{`400 {"error_code":400,"message":"The parameter \"keys\"`, "POST /topics/t?keys=1", plain, "x"},
			{"400 ", "POST /topics/t?key=1", proxyJSON, `{"records":[{}]}`},
			{"400 ", "POST /topics/t", lines, gzipped("1\n2\n")[:20], "Content-Encoding", "gzip"},
			{"415 ", "POST /topics/t", "application/vnd.kafka.avro.v2+json", `{"records":[{}]}`},
			{"415 ", "POST /topics/t", plain, "x", "Content-Encoding", "br"},
			{"413 ", "POST /topics/t", plain, gzipped(strings.Repeat("x", 3000001)), "Content-Encoding", "gzip"},
			{"413 ", "POST /topics/t", lines, strings.Repeat("1\n", 100_001)},
			{"413 ", "POST /topics/t?key=" + strings.Repeat("k", 10_000), lines, strings.Repeat("1\n", 400)},
			{"Line 3: The value is not JSON", "POST /topics/t", lines, "1\n\n{\"a\":"},
			{"Line 1: The line goes on", "POST /topics/t", lines, `{"a":1}{"a":2}`},
			{"Line 2: key-field needs", "POST /topics/t?key-field=a", lines, "{\"a\":1}\n{\"a\":null}"},
			{"has no records", "POST /topics/t", lines, "\n"},
			{"has no records", "POST /topics/t", proxyJSON, `{"records":[]}`},
			{"(/records/1/headers): the field is unknown", "POST /topics/t", proxyJSON, `{"records":[{"value":1},{"headers":[]}]}`},
			{"not a string in base64", "POST /topics/t", proxyBinary, `{"records":[{"value":1234}]}`},
			{"not that in the path", "POST /topics/t/partitions/0", proxyJSON, `{"records":[{"partition":1}]}`},
			{"duplicate", "POST /topics/t", proxyJSON, `{"records":[{"value":1,"value":2}]}`},
			{"more follows", "POST /topics/t", proxyJSON, `{"records":[{"value":1}]} {"records":[{"value":2}]}`},
			{"422 ", "POST /topics/t", proxyJSON, `{"records":[{"value":1}`},
		} {
			c.expect(c.post(test[1], test[2], test[3], test[4:]...), test[0])
		}
		conn, err := c.network.Dialer("web")(c.t.Context(), "tcp", "n1:8082")
		c.must(err)
		_, err = io.WriteString(conn, "POST /topics/t HTTP/1.1\r\nHost: n1\r\nContent-Length: 9\r\n\r\nhalf")
		response, readErr := io.ReadAll(conn)
		c.must(errors.Join(err, readErr, conn.Close()))
		c.expect(string(response), "408 ")
		c.expectStored("t")
	})
}

func TestRefusedRecords(t *testing.T) {
	inCluster(t, nil, func(c *cluster) {
		c.createTopic("small", map[string]string{"max.message.bytes": "300"})
		c.createTopic("keyed", map[string]string{"cleanup.policy": "compact"})
		c.createTopic("typed", map[string]string{"confluent.value.schema.validation": "true"})
		value := `"` + strings.Repeat("x", 100) + `"`
		var want []string
		for p := range 2 {
			path := fmt.Sprint("/partitions/", p)
			c.expect(c.post("POST /topics/small"+path, lines, strings.Repeat(value+"\n", 5)+strings.Repeat("1", 300)+"\n2"),
				`413 {"error_code":50002,"message":"MESSAGE_TOO_LARGE`, `"offset":4},{"partition":null,"offset":null,"error_code":50002,"error":"MESSAGE_TOO_LARGE`, "because another one")
			c.expect(c.post("POST /topics/small"+path, plain, "next"), `"offset":5}`)
			for offset := range 5 {
				want = append(want, fmt.Sprintf("%d/%d <null>=%s", p, offset, value))
			}
			want = append(want, fmt.Sprint(p, "/5 <null>=next"))
			c.expect(c.post("POST /topics/typed"+path, plain, "no schema id"), `422 {"error_code":50002,"message":"INVALID_RECORD`)
		}
		c.expectStored("small", want...)
		c.expect(c.post("POST /topics/keyed", proxyJSON, `{"records":[{"key":1,"partition":1},{"partition":1},{"key":3,"partition":0}]}`),
			`422 {"error_code":50002,"message":"INVALID_RECORD`, `for its partition is refused."},{"partition":null,"offset":null,"error_code":50002,"error":"INVALID_RECORD`, `{"partition":0,"offset":0,`)
		c.expectStored("keyed", "0/0 3=<null>")
		c.expectStored("typed")
	})
}

// TestUsers: the nodes are super users, so a leader must not take a relayed batch for theirs. The
// user n1 is a super user only at the first broker.
func TestUsers(t *testing.T) {
	ca, roots := authority.New(t), x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(ca.PEM))
	settings := ca.Settings(authority.Subject{Name: "node", Hosts: []string{"n1", "n2"}})
	maps.Copy(settings, map[string]string{
		"listeners": "$LISTENERS,S://$HOST:9094", "listener.security.protocol.map": "A:PLAINTEXT,S:SASL_SSL,CONTROLLER:PLAINTEXT", "sasl.enabled.mechanisms": "PLAIN",
		"listener.name.s.plain.sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required user_n1="p" user_alice="p";`,
		"authorizer.class.name":                  "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS;User:$HOST",
	})
	inCluster(t, settings, func(c *cluster) {
		c.http.Transport.(*http.Transport).TLSClientConfig = &tls.Config{RootCAs: roots}
		_, err := c.admin.CreateACLs(c.t.Context(), kadm.NewACLs().Allow("User:alice").Topics("t").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpWrite))
		c.must(err)
		c.pass(time.Second)
		for _, test := range [][3]string{
			{"", "t", `401 {"error_code":40101`}, {"alice:wrong@", "t", "401 "},
			{"alice:p@", "unknown", `403 {"error_code":40301,"message":"User:alice may not write`},
			{"alice:p@", "t/partitions/1", "200 "}, {"n1:p@", "t/partitions/0", "200 "},
			{"n1:p@", "t/partitions/1", `403 {"error_code":40301,"message":"TOPIC_AUTHORIZATION_FAILED`},
		} {
			c.url = "https://" + test[0] + "n1:8082"
			c.expect(c.post("POST /topics/"+test[1], plain, test[0]), test[2])
		}
		c.expect(c.post("POST /topics/t", plain, "with a password that the browser remembers", "Origin", "https://site"), "403 ")

		alice := c.client(kgo.SeedBrokers("n1:9094"), kgo.SASL(byPassword.Auth{User: "alice", Pass: "p"}.AsMechanism()),
			kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := c.network.Dialer("alice")(ctx, network, address)
				return tls.Client(conn, &tls.Config{RootCAs: roots, ServerName: "n1"}), err
			}))
		req := testnode.ProduceRequest(c.nodes[0].View().Image().TopicByName("t").ID, 0, testnode.Batch(10))
		relay.Set(req, &auth.Session{Principal: auth.Principal{Type: auth.UserType, Name: "n1"}})
		resp, err := req.RequestWith(c.t.Context(), alice.SeedBrokers()[0])
		if c.must(err); resp.Topics[0].Partitions[0].ErrorCode != kerr.ClusterAuthorizationFailed.Code {
			c.t.Errorf("a client that acts for another: %+v", resp)
		}
		c.expectStored("t", "0/0 <null>=n1:p@", "1/0 <null>=alice:p@")
	})
}

func TestQuota(t *testing.T) {
	for partition := range 2 {
		inCluster(t, nil, func(c *cluster) {
			const rate, size = 10_000, 2_000
			_, err := c.admin.AlterClientQuotas(c.t.Context(), []kadm.AlterClientQuotaEntry{{
				Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: new("http")}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: rate}},
			}})
			c.must(err)
			c.pass(time.Second)
			path, began := fmt.Sprint("POST /topics/t/partitions/", partition), time.Now()
			for range 150 {
				if got := c.post(path, plain, strings.Repeat("x", size)); !strings.HasPrefix(got, "200 ") {
					c.expect(got, "429 ")
					c.pass(time.Second)
				}
			}
			if took := time.Since(began); took < 15*time.Second {
				c.t.Errorf("partition %d: 30 seconds of quota are used in %s", partition, took)
			}
			c.pass(time.Minute)
			c.expect(c.post(path, plain, strings.Repeat("x", 50*rate)), "200 ")
			c.expect(c.post(path, plain, "x"), "429 ", "exceeded its quota")
		})
	}
}

func TestAbsentLeader(t *testing.T) {
	inCluster(t, nil, func(c *cluster) {
		c.must(c.nodes[1].Close())
		began := time.Now()
		c.expect(c.post("POST /topics/t", proxyJSON, `{"records":[{"partition":1},{"partition":0}]}`),
			`503 {"error_code":50003,"message":"Partition 1 has not acknowledged the record in time: it has no leader`, `{"partition":0,"offset":0,`)
		if took := time.Since(began); took > 26*time.Second {
			c.t.Errorf("it took %s", took)
		}
		for range 4 {
			c.expect(c.post("POST /topics/t", plain, "without a key"), `200 {"offsets":[{"partition":0,`)
		}
	})
}

// TestRefusedRetry: the leader stores a batch, its response is lost, and it refuses the retry.
func TestRefusedRetry(t *testing.T) {
	inCluster(t, nil, func(c *cluster) {
		const path = "POST /topics/t/partitions/1"
		c.expect(c.post(path, plain, "first"), "200")
		c.network.CutOneWay("n2", "n1")
		response, value := make(chan string), strings.Repeat("x", 300)
		go func() { response <- c.post(path, plain, value) }()
		c.pass(20 * time.Second) // the leader is fenced, so the next attempt waits until it is up to date
		_, err := c.admin.AlterTopicConfigs(c.t.Context(), []kadm.AlterConfig{{Name: "max.message.bytes", Value: new("200")}}, "t")
		c.must(err)
		c.network.Heal("n2", "n1")
		c.expect(<-response, "503", "MESSAGE_TOO_LARGE", "It may have been stored.")
		c.expectStored("t", "1/0 <null>=first", "1/1 <null>="+value)
	})
}

// TestBackpressure: many times the memory arrives at once. All wait for their turn.
func TestBackpressure(t *testing.T) {
	inCluster(t, map[string]string{"queued.max.request.bytes": "4000000", "socket.request.max.bytes": "4000000"}, func(c *cluster) {
		var all sync.WaitGroup
		for range 16 {
			all.Go(func() { c.expect(c.post("POST /topics/t", plain, strings.Repeat("x", 400_000)), "200 ") })
		}
		all.Wait()

		// Senders that stop halfway hold all memory, until their time is over.
		for range 4 {
			conn, err := c.network.Dialer("web")(c.t.Context(), "tcp", "n1:8082")
			c.must(err)
			all.Go(func() {
				_, _ = io.WriteString(conn, "POST /topics/t HTTP/1.1\r\nHost: n1\r\nContent-Length: 3000000\r\n\r\n"+strings.Repeat("x", 600_000))
				_, _ = io.Copy(io.Discard, conn)
				_ = conn.Close()
			})
		}
		c.pass(5 * time.Second)
		began := time.Now()
		c.must(c.client().ProduceSync(c.t.Context(), &kgo.Record{Topic: "t", Value: make([]byte, 400_000)}).FirstErr())
		if took := time.Since(began); took > time.Second {
			c.t.Errorf("a Kafka client has waited for %s", took)
		}
		c.expect(c.post("POST /topics/t", plain, strings.Repeat("x", 400_000)), "200 ")
		if took := time.Since(began); took < 10*time.Second {
			c.t.Errorf("a large body has got memory after %s", took)
		}
		all.Wait()
	})
}
