package s3_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

const roleARN = "arn:aws:iam::123456789012:role/broker"

// A mockIssuer is STS and the metadata services of EC2 and ECS. Its keys name the way by which they
// were obtained. They expire so soon that the SDK refreshes them at each use.
type mockIssuer struct {
	url      string
	refusing atomic.Bool
	requests atomic.Int32
}

// startIssuer removes the keys that isolate has set, and points the SDK at a new mockIssuer.
func startIssuer(t *testing.T) *mockIssuer {
	m := &mockIssuer{}
	server := httptest.NewServer(m)
	t.Cleanup(server.Close)
	m.url = server.URL
	setenv(t, "AWS_ENDPOINT_URL_STS="+m.url, "AWS_EC2_METADATA_SERVICE_ENDPOINT="+m.url, "AWS_EC2_METADATA_DISABLED=",
		"AWS_ACCESS_KEY_ID=", "AWS_SECRET_ACCESS_KEY=")
	return m
}

func (m *mockIssuer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	m.requests.Add(1)
	expires := time.Now().Add(3 * time.Minute).UTC().Format(time.RFC3339)
	switch action := r.FormValue("Action"); {
	case r.URL.Path == "/latest/api/token":
		w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "300")
		fmt.Fprint(w, "token")
	case m.refusing.Load():
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, "<ErrorResponse><Error><Code>Refused</Code><Message>see the trust policy</Message></Error></ErrorResponse>")
	case action != "":
		fmt.Fprintf(w, "<%[1]sResponse><%[1]sResult><Credentials><AccessKeyId>%[1]s</AccessKeyId><SecretAccessKey>s</SecretAccessKey>"+
			"<SessionToken>session</SessionToken><Expiration>%[2]s</Expiration></Credentials></%[1]sResult></%[1]sResponse>", action, expires)
	case strings.HasSuffix(r.URL.Path, "/"):
		fmt.Fprint(w, "machine")
	default:
		fmt.Fprintf(w, `{"Code":"Success","AccessKeyId":%q,"SecretAccessKey":"s","Token":"session","Expiration":%q}`, path.Base(r.URL.Path), expires)
	}
}

func useWebIdentity(t *testing.T) {
	t.Setenv("AWS_ROLE_ARN", roleARN)
	setFile(t, "AWS_WEB_IDENTITY_TOKEN_FILE", "jwt")
}

func TestRoles(t *testing.T) {
	for key, configure := range map[string]func(*testing.T, *mockIssuer){
		"machine":                   func(*testing.T, *mockIssuer) {},
		"container":                 func(t *testing.T, m *mockIssuer) { t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", m.url+"/container") },
		"AssumeRoleWithWebIdentity": func(t *testing.T, _ *mockIssuer) { useWebIdentity(t) },
		"AssumeRole": func(t *testing.T, _ *mockIssuer) {
			t.Setenv("AWS_PROFILE", "broker")
			setFile(t, "AWS_CONFIG_FILE", "[profile broker]\nsource_profile = base\nrole_arn = "+roleARN)
			setFile(t, "AWS_SHARED_CREDENTIALS_FILE", "[base]\naws_access_key_id = base\naws_secret_access_key = s\n")
		},
	} {
		t.Run(key, func(t *testing.T) {
			m := startS3(t, nil)
			configure(t, startIssuer(t))
			if r := m.wantSigned(t, m.open(t, ""), "="+key+"/"); r.Header.Get("X-Amz-Security-Token") != "session" {
				t.Error("the session token is missing")
			}
		})
	}
}

func TestRefusedRoleShowsItsCause(t *testing.T) {
	m := startS3(t, nil)
	startIssuer(t).refusing.Store(true)
	useWebIdentity(t)
	wantError(t, write(t, m.open(t, ""), 1), "AssumeRoleWithWebIdentity", "see the trust policy")
}

func TestFailedRefreshKeepsTheKeys(t *testing.T) {
	var expired atomic.Bool
	m := startS3(t, func(w http.ResponseWriter, r *http.Request) bool {
		return expired.Load() && refuse(w, r, 400, "ExpiredToken")
	})
	issuer := startIssuer(t)
	useWebIdentity(t)
	s := m.open(t, "")
	m.wantSigned(t, s, "=AssumeRoleWithWebIdentity/")
	issuer.refusing.Store(true)
	m.wantSigned(t, s, "=AssumeRoleWithWebIdentity/")
	expired.Store(true)
	wantError(t, write(t, s, 1), "ExpiredToken", "see the trust policy")
}

func denyAnonymous(w http.ResponseWriter, r *http.Request) bool {
	return r.Header.Get("Authorization") == "" && refuse(w, r, 403, "AccessDenied")
}

func TestMetadataServiceDisabled(t *testing.T) {
	m := startS3(t, denyAnonymous)
	issuer := startIssuer(t)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	wantError(t, write(t, m.open(t, ""), 1), "no credentials were found", "AWS_EC2_METADATA_DISABLED")
	if n := issuer.requests.Load(); n != 0 {
		t.Errorf("the metadata service got %d requests", n)
	}
}

func TestAnonymousUntilDenied(t *testing.T) {
	var private atomic.Bool
	m := startS3(t, func(w http.ResponseWriter, r *http.Request) bool { return private.Load() && denyAnonymous(w, r) })
	issuer := startIssuer(t)
	issuer.refusing.Store(true)
	s := m.open(t, "")
	if err := write(t, s, 1); err != nil {
		t.Fatal(err)
	}
	issuer.refusing.Store(false)
	private.Store(true)
	wantError(t, write(t, s, 1), "no credentials were found")
	m.wantSigned(t, s, "=machine/")
}

func TestKeysAreRotatedInTheFile(t *testing.T) {
	m := startS3(t, nil)
	startIssuer(t)
	s := m.open(t, "")
	for _, key := range []string{"old", "rotated"} {
		if err := os.WriteFile(os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), []byte("[default]\naws_secret_access_key = s\naws_access_key_id = "+key), 0o600); err != nil {
			t.Fatal(err)
		}
		m.wantSigned(t, s, "="+key+"/")
	}
}

func TestMissingProfile(t *testing.T) {
	m := startS3(t, nil)
	startIssuer(t)
	t.Setenv("AWS_PROFILE", "misspelt")
	wantError(t, write(t, m.open(t, ""), 1), "profile", "misspelt")
	setenv(t, "AWS_ACCESS_KEY=legacy", "AWS_SECRET_KEY=s")
	m.wantSigned(t, m.open(t, ""), "=legacy/")
}
