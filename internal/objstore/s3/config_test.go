package s3_test

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ottla/internal/objstore/s3"
	"ottla/test/stores"
)

// setFile writes a file, and puts its path into an environment variable.
func setFile(t *testing.T, variable, text string) {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv(variable, path)
}

// This test only computes host names; it sends no request.
func TestEndpointSelection(t *testing.T) {
	const general = "[default]\nendpoint_url = http://127.0.0.1:4\n"
	const service = general + "services = own\n[services own]\ns3 =\n  endpoint_url = http://127.0.0.1:3\n"
	const both = "AWS_ENDPOINT_URL_S3=http://127.0.0.1:1 AWS_ENDPOINT_URL=http://127.0.0.1:2"
	for _, test := range []struct{ parameters, env, profile, want string }{
		{"&endpoint=127.0.0.1:5", both, service, "127.0.0.1:5"},
		{"", both, service, "127.0.0.1:1"},
		{"", "AWS_ENDPOINT_URL=http://127.0.0.1:2", service, "127.0.0.1:2"},
		{"", "", service, "127.0.0.1:3"},
		{"", "", general, "127.0.0.1:4"},
		{"", both + " AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=true", service, "cold.s3.us-west-2.amazonaws.com"},
		{"", "AWS_REGION=eu-west-1", "", "cold.s3.us-west-2.amazonaws.com"},
		{"&endpoint=s3.us-west-2.amazonaws.com", "", "", "cold.s3.us-west-2.amazonaws.com"},
		{"&endpoint=s3.dualstack.us-west-2.amazonaws.com", "", "", "cold.s3.dualstack.us-west-2.amazonaws.com"},
		{"", "AWS_USE_DUALSTACK_ENDPOINT=true", "", "cold.s3.dualstack.us-west-2.amazonaws.com"},
		{"", "AWS_USE_FIPS_ENDPOINT=true", "", "cold.s3-fips.us-west-2.amazonaws.com"},
	} {
		isolate(t)
		setenv(t, strings.Fields(test.env)...)
		setFile(t, "AWS_CONFIG_FILE", test.profile)
		if got, err := s3.HostOf(t.Context(), stores.Open(t, "s3://cold?region=us-west-2"+test.parameters)); got != test.want || err != nil {
			t.Errorf("%+v: got %s, %v", test, got, err)
		}
	}
}

func TestConfiguredEndpointWithAPath(t *testing.T) {
	t.Setenv("AWS_ENDPOINT_URL", startS3(t, nil).URL+"/v1")
	_, err := s3.HostOf(t.Context(), stores.Open(t, "s3://cold?region=us-west-2"))
	wantError(t, err, "AWS_ENDPOINT_URL", "has the path /v1")
}

func TestConfiguredRegion(t *testing.T) {
	m := startS3(t, nil)
	address := "s3://cold?endpoint=" + m.URL
	m.wantSigned(t, stores.Open(t, address), "/us-east-1/")
	setFile(t, "AWS_CONFIG_FILE", "[default]\nregion = eu-west-1\n")
	m.wantSigned(t, stores.Open(t, address), "/eu-west-1/")
	t.Setenv("AWS_REGION", "eu-west-2")
	m.wantSigned(t, stores.Open(t, address), "/eu-west-2/")
	m.wantSigned(t, stores.Open(t, address+"&region=eu-west-3"), "/eu-west-3/")
}

func TestBucketOutsideTheConfiguredRegion(t *testing.T) {
	for _, redirects := range []bool{true, false} {
		m := startS3(t, func(w http.ResponseWriter, r *http.Request) bool {
			switch {
			case strings.Contains(r.Header.Get("Authorization"), "/eu-north-1/"):
				return false
			case redirects:
				w.Header().Set("X-Amz-Bucket-Region", "eu-north-1")
				return refuse(w, r, 301, "PermanentRedirect")
			case r.URL.Query().Has("location"):
				fmt.Fprint(w, "<LocationConstraint>eu-north-1</LocationConstraint>")
				return true
			}
			return refuse(w, r, 403, "SignatureDoesNotMatch")
		})
		t.Setenv("AWS_REGION", "us-west-2")
		m.wantSigned(t, stores.Open(t, "s3://cold?endpoint="+m.URL), "/eu-north-1/")
		if redirects {
			wantError(t, write(t, m.open(t, ""), 1), "region=us-east-1, but the service names eu-north-1")
		}
	}
}

func TestCABundle(t *testing.T) {
	m := newS3(t, nil)
	m.StartTLS()
	wantError(t, write(t, m.open(t, ""), 1), "x509: ")

	s := m.open(t, "")
	setFile(t, "AWS_CA_BUNDLE", "text")
	wantError(t, write(t, s, 1), "AWS_CA_BUNDLE", "no PEM certificate")
	setFile(t, "AWS_CA_BUNDLE", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: m.Certificate().Raw})))
	m.wantSigned(t, s, "=test/")

	bundle := os.Getenv("AWS_CA_BUNDLE")
	isolate(t)
	setFile(t, "AWS_CONFIG_FILE", "[default]\nca_bundle = "+bundle)
	m.wantSigned(t, m.open(t, ""), "=test/")

	isolate(t)
	t.Setenv("SSL_CERT_FILE", bundle)
	m.wantSigned(t, m.open(t, ""), "=test/")
}

// This test only computes host names; it sends no request.
func TestUnknownRegion(t *testing.T) {
	isolate(t)
	const private = "bucket.vpce-1.s3.xx-new-1.vpce.amazonaws.com"
	for query, want := range map[string]string{
		"region=xx-new-1":                                     "does not know the region xx-new-1",
		"endpoint=s3.xx-new-1.amazonaws.com":                  "does not know the region xx-new-1",
		"region=xx-new-1&endpoint=" + private:                 private,
		"region=eusc-xx-1":                                    "add endpoint=s3.eusc-xx-1.amazonaws.eu",
		"region=eusc-xx-1&endpoint=s3.eusc-xx-1.amazonaws.eu": "s3.eusc-xx-1.amazonaws.eu <nil>",
		"region=us-east-1":                                    "cold.s3.us-east-1.amazonaws.com",
		"region=cn-north-1":                                   "cold.s3.cn-north-1.amazonaws.com.cn",
	} {
		if got := fmt.Sprintln(s3.HostOf(t.Context(), stores.Open(t, "s3://cold?"+query))); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", query, got, want)
		}
	}
}
