package clientconfig

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"ottla/internal/auth/mskiam"
)

func init() { RegisterMSK(mskiam.LogIn) }

const (
	mskHost   = "b-1.us-east-1.abc123.c2.kafka.eu-west-1.amazonaws.com" // of a cluster named us-east-1
	iamModule = "sasl.jaas.config=software.amazon.msk.auth.iam.IAMLoginModule required "
)

// iamVariants has the two forms of the properties in Amazon's documentation, without TLS.
var iamVariants = map[string][]string{
	"AWS_MSK_IAM": {
		"security.protocol=SASL_PLAINTEXT", "sasl.mechanism=AWS_MSK_IAM", iamModule + ";",
		"sasl.client.callback.handler.class=software.amazon.msk.auth.iam.IAMClientCallbackHandler",
	},
	"OAUTHBEARER": {
		"security.protocol=SASL_PLAINTEXT", "sasl.mechanism=OAUTHBEARER",
		"sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;",
		"sasl.login.callback.handler.class=software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler",
		"sasl.client.callback.handler.class=software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler",
	},
}

// isolateAWS replaces the machine's AWS configuration by keys in the environment, and a mock of
// STS. It returns the path of the credentials file, and the number of calls to STS.
func isolateAWS(t *testing.T) (credentialsFile string, calls *atomic.Int32) {
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	calls = new(atomic.Int32)
	// The role's key id says who asked for what.
	sts := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		calls.Add(1)
		_, credential, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
		scope := strings.Split(credential, "/")
		if r.FormValue("RoleArn") != "arn:aws:iam::123456789012:role/reader" {
			http.Error(w, "<ErrorResponse><Error><Code>AccessDenied</Code></Error></ErrorResponse>", http.StatusForbidden)
			return
		}
		id := strings.Join([]string{"role", scope[0], scope[2], r.FormValue("RoleSessionName"), r.FormValue("ExternalId")}, ",")
		if _, err := fmt.Fprintf(w, `<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>%s</AccessKeyId><SecretAccessKey>secret-%[1]s</SecretAccessKey>
			<SessionToken>a+b/c=</SessionToken><Expiration>2999-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleResult></AssumeRoleResponse>`, id); err != nil {
			t.Error(err)
		}
	}))
	t.Cleanup(sts.Close)
	credentialsFile = *file(t, "[ops]", "aws_access_key_id=ops", "aws_secret_access_key=secret-ops")
	for name, value := range map[string]string{
		"AWS_EC2_METADATA_DISABLED": "true", "AWS_ENDPOINT_URL": sts.URL, "AWS_ACCESS_KEY_ID": "env", "AWS_SECRET_ACCESS_KEY": "secret-env",
		"AWS_SHARED_CREDENTIALS_FILE": credentialsFile, "AWS_CONFIG_FILE": filepath.Join(t.TempDir(), "missing"),
	} {
		t.Setenv(name, value)
	}
	return credentialsFile, calls
}

// A mockMSK authenticates clients as a broker of MSK in eu-west-1 does. The secret key of ID is
// secret-ID.
type mockMSK struct {
	host, address string
	keyID         atomic.Value // of the last client that it accepted
}

func startMSK(t *testing.T, host string) *mockMSK {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	m := &mockMSK{host: host, address: listener.Addr().String()}
	var served sync.WaitGroup
	t.Cleanup(func() {
		if err := listener.Close(); err != nil {
			t.Error(err)
		}
		served.Wait()
	})
	served.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			served.Go(func() {
				var ended error
				for ended == nil {
					ended = m.respond(conn)
				}
				if err := conn.Close(); err != nil {
					t.Error(err)
				}
			})
		}
	})
	return m
}

// respond handles one request of Kafka 2.1, which has no tagged fields.
func (m *mockMSK) respond(conn net.Conn) error {
	var header struct {
		Size          int32
		Key, Version  int16
		CorrelationID uint32
		ClientIDBytes int16
	}
	if err := binary.Read(conn, binary.BigEndian, &header); err != nil {
		return err
	}
	body := make([]byte, header.Size-10)
	if _, err := io.ReadFull(conn, body); err != nil {
		return err
	}
	req := kmsg.RequestForKey(header.Key)
	req.SetVersion(header.Version)
	resp := req.ResponseKind()
	switch resp := resp.(type) {
	case *kmsg.ApiVersionsResponse:
		kversion.V2_1_0().EachMaxKeyVersion(func(key, version int16) {
			resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key, MaxVersion: version})
		})
	case *kmsg.SASLAuthenticateResponse:
		if err := req.ReadFrom(body[header.ClientIDBytes:]); err != nil {
			return err
		}
		var err error
		if resp.SASLAuthBytes, err = m.authenticate(string(req.(*kmsg.SASLAuthenticateRequest).SASLAuthBytes)); err != nil {
			resp.ErrorCode, resp.ErrorMessage = kerr.SaslAuthenticationFailed.Code, new(err.Error())
		}
	}
	out := resp.AppendTo(binary.BigEndian.AppendUint32(nil, header.CorrelationID))
	_, err := conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(out))), out...))
	return err
}

func (m *mockMSK) authenticate(message string) (response []byte, err error) {
	if _, token, isToken := strings.Cut(strings.TrimRight(message, "\x01"), "auth=Bearer "); isToken {
		text, err := base64.RawURLEncoding.DecodeString(token)
		if err != nil {
			return nil, err
		}
		rawQuery, _ := strings.CutPrefix(string(text), "https://kafka.eu-west-1.amazonaws.com/?")
		query, err := url.ParseQuery(rawQuery)
		if err != nil {
			return nil, err
		}
		return nil, m.verify("kafka.eu-west-1.amazonaws.com", query.Get)
	}
	var fields map[string]string
	if err := json.Unmarshal([]byte(message), &fields); err != nil {
		return nil, err
	}
	return []byte(`{"version":"2020_10_22"}`), m.verify(m.host, func(name string) string { return fields[strings.ToLower(name)] })
}

// verify computes the signature by the steps in the README of aws/aws-msk-iam-auth.
func (m *mockMSK) verify(host string, parameter func(name string) string) error {
	query := url.Values{"Action": {"kafka-cluster:Connect"}, "X-Amz-Algorithm": {"AWS4-HMAC-SHA256"}, "X-Amz-Expires": {"900"}, "X-Amz-SignedHeaders": {"host"}}
	for _, name := range []string{"X-Amz-Credential", "X-Amz-Date", "X-Amz-Security-Token"} {
		if value := parameter(name); value != "" {
			query.Set(name, value)
		}
	}
	keyID, _, _ := strings.Cut(parameter("X-Amz-Credential"), "/")
	day, _, _ := strings.Cut(parameter("X-Amz-Date"), "T")
	scope := day + "/eu-west-1/kafka-cluster/aws4_request"
	request := fmt.Appendf(nil, "GET\n/\n%s\nhost:%s\n\nhost\n%x", query.Encode(), host, sha256.Sum256(nil))
	signed := fmt.Sprintf("AWS4-HMAC-SHA256\n%s\n%s\n%x", parameter("X-Amz-Date"), scope, sha256.Sum256(request))
	key := []byte("AWS4secret-" + keyID)
	for _, text := range append(strings.Split(scope, "/"), signed) {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(text))
		key = mac.Sum(nil)
	}
	if fmt.Sprintf("%x", key) != parameter("X-Amz-Signature") || strings.HasPrefix(keyID, "role") != query.Has("X-Amz-Security-Token") {
		return errors.New("access denied")
	}
	m.keyID.Store(keyID)
	return nil
}

// ping authenticates a new client, and closes it.
func (m *mockMSK) ping(t *testing.T, opts []kgo.Opt) error {
	t.Helper()
	_, port, _ := strings.Cut(m.address, ":")
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(m.host+":"+port), kgo.MaxVersions(kversion.V2_1_0()))...)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	return cl.Ping(t.Context())
}

func (m *mockMSK) wantLogin(t *testing.T, opts []kgo.Opt, keyID string) {
	t.Helper()
	m.keyID.Store("")
	if err := m.ping(t, opts); err != nil || m.keyID.Load() != keyID {
		t.Errorf("authenticated as %q, %v; want %q", m.keyID.Load(), err, keyID)
	}
}

func commandOptions(t *testing.T, lines []string, flags ...string) []kgo.Opt {
	t.Helper()
	c := load(t, Sources{File: file(t, lines...), Properties: flags})
	if warnings := c.Warnings(); len(warnings) > 0 {
		t.Error(warnings)
	}
	opts, err := c.Options()
	if err != nil {
		t.Fatal(err)
	}
	return opts
}

func TestIAMForAMirror(t *testing.T) {
	const role = `awsRoleArn="arn:aws:iam::123456789012:role/reader" `
	for name, lines := range iamVariants {
		t.Run(name, func(t *testing.T) {
			_, calls := isolateAWS(t)
			t.Setenv("AWS_REGION", "us-west-2") // the broker's own, which is not the source's
			msk := startMSK(t, mskHost)
			options := func(module string) []kgo.Opt {
				properties := portable(t, Sources{File: file(t, lines...), Properties: []string{iamModule + module + ";"}})
				_, opts, err := Connect(mskHost, properties, dialTo(msk.address))
				if err != nil {
					t.Fatal(err)
				}
				return opts
			}
			msk.wantLogin(t, options(""), "env")
			assumed := options(role)
			msk.wantLogin(t, assumed, "role,env,us-west-2,ottla,")
			msk.wantLogin(t, assumed, "role,env,us-west-2,ottla,")
			if calls.Load() != 1 {
				t.Errorf("%d calls to STS for two connections, want 1", calls.Load())
			}
			msk.wantLogin(t, options(role+`awsRoleSessionName="dr" awsRoleExternalId="7" awsStsRegion="eu-north-1" awsRoleAccessKeyId="own" awsRoleSecretAccessKey="s"`), "role,own,eu-north-1,dr,7")
			wantError(t, msk.ping(t, options(`awsRoleArn="arn:aws:iam::123456789012:role/other"`)), "AccessDenied")
			t.Setenv("AWS_SECRET_ACCESS_KEY", "wrong")
			wantError(t, msk.ping(t, options("")), "access denied")
		})
	}
}

func TestIAMForACommand(t *testing.T) {
	for name, lines := range iamVariants {
		t.Run(name, func(t *testing.T) {
			credentialsFile, _ := isolateAWS(t)
			msk := startMSK(t, "127.0.0.1")
			wantError(t, msk.ping(t, commandOptions(t, lines)), "set AWS_REGION")
			t.Setenv("AWS_REGION", "eu-west-1")
			msk.wantLogin(t, commandOptions(t, lines), "env")
			wantError(t, msk.ping(t, commandOptions(t, lines, iamModule+`awsProfileName="typo";`)), "typo")
			byProfile := commandOptions(t, lines, iamModule+`awsProfileName="ops";`)
			msk.wantLogin(t, byProfile, "ops")
			if err := os.WriteFile(credentialsFile, []byte("[ops]\naws_access_key_id=rotated\naws_secret_access_key=secret-rotated\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			msk.wantLogin(t, byProfile, "rotated")
		})
	}
}

// TestIAMOfAMirrorIsBoundToItsHost: what a broker sends to one address does not authenticate at
// another, in either form of the properties.
func TestIAMOfAMirrorIsBoundToItsHost(t *testing.T) {
	for name, lines := range iamVariants {
		t.Run(name, func(t *testing.T) {
			isolateAWS(t)
			t.Setenv("AWS_REGION", "eu-west-1")
			msk, other := startMSK(t, mskHost), mockMSK{host: "other.example", address: ":9098"}
			_, opts, err := Connect(other.host, portable(t, Sources{File: file(t, lines...)}), dialTo(msk.address))
			if err != nil {
				t.Fatal(err)
			}
			wantError(t, other.ping(t, opts), "access denied")
		})
	}
}
