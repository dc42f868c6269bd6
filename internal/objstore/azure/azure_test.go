package azure

// These tests use mocks for what Azurite cannot show. test/stores runs the acceptance test.

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"

	"ottla/internal/objstore"
	"ottla/internal/objstore/transfer"
)

const key = "AZURE_STORAGE_KEY=dGVzdA=="

// open opens a store with env as the only AZURE_* variables.
func open(t *testing.T, address string, env ...string) (objstore.Store, error) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AZURE_") {
			t.Setenv(name, "")
		}
	}
	for _, variable := range env {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
	u, err := url.Parse(address)
	if err != nil {
		t.Fatal(err)
	}
	return Open(u)
}

// openMock opens a store on an HTTPS server with the handler. ENDPOINT in query and env stands for
// the server's URL.
func openMock(t *testing.T, handler http.HandlerFunc, query string, env ...string) objstore.Store {
	server := httptest.NewTLSServer(handler)
	t.Cleanup(server.Close)
	roots := filepath.Join(t.TempDir(), "roots.pem")
	if err := os.WriteFile(roots, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("SSL_CERT_FILE", roots)
	for i := range env {
		env[i] = strings.ReplaceAll(env[i], "=ENDPOINT", "="+server.URL)
	}
	s, err := open(t, "azblob://cold/p?"+strings.ReplaceAll(query, "ENDPOINT", server.URL), env...)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

const mockQuery = "account=shop&endpoint=ENDPOINT/shop"

func TestOpenRefuses(t *testing.T) {
	for _, test := range []struct{ address, env, want string }{
		{"azblob:///p", key, "names no container"},
		{"azblob://cold", key, "add account="},
		{"azblob://cold?account=a/b", key, "lower-case letters"},
		{"azblob://cold?region=x", key, "no parameter region"},
		{"azblob://cold?endpoint=ftp://x", key, "the endpoint is"},
		{"azblob://cold?account=shop", "AZURE_STORAGE_KEY=hush!", "AZURE_STORAGE_KEY"},
		{"azblob://cold", "AZURE_STORAGE_CONNECTION_STRING=hush", "AZURE_STORAGE_CONNECTION_STRING"},
		{"azblob://cold?account=shop", "AZURE_STORAGE_CONNECTION_STRING=AccountName=other;AccountKey=hush", "both the URL and"},
	} {
		if _, err := open(t, test.address, test.env); err == nil || !strings.Contains(err.Error(), test.want) || strings.Contains(err.Error(), "hush") {
			t.Errorf("%+v: %v", test, err)
		}
	}
}

func TestDefaultEndpoint(t *testing.T) {
	if got, err := containerURL("cold", "shop", ""); got != "https://shop.blob.core.windows.net/cold" {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestCredentials(t *testing.T) {
	identity := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"access_token":"managed","expires_on":"%d","token_type":"Bearer"}`, time.Now().Add(time.Hour).Unix())
	}))
	defer identity.Close()
	// With these variables the library asks the mock instead of the metadata service.
	t.Setenv("IDENTITY_ENDPOINT", identity.URL)
	t.Setenv("IDENTITY_HEADER", "test")
	for _, test := range []struct{ query, env, want string }{
		{mockQuery, key, "SharedKey shop:"},
		{"endpoint=ENDPOINT/shop", key + " AZURE_STORAGE_ACCOUNT=shop", "SharedKey shop:"},
		{"", "AZURE_STORAGE_CONNECTION_STRING=AccountName=shop;AccountKey=dGVzdA==;BlobEndpoint=ENDPOINT/shop", "SharedKey shop:"},
		{mockQuery, "AZURE_STORAGE_SAS_TOKEN=?sig=signed&sv=1", "signed"},
		{mockQuery, "AZURE_TOKEN_CREDENTIALS=ManagedIdentityCredential", "Bearer managed"},
	} {
		s := openMock(t, func(w http.ResponseWriter, r *http.Request) {
			if got := r.Header.Get("Authorization") + r.URL.Query().Get("sig"); !strings.HasPrefix(got, test.want) || r.URL.Path != "/shop/cold/p/a" {
				t.Errorf("%+v: %s with %q", test, r.URL, got)
			}
			w.WriteHeader(http.StatusAccepted)
		}, test.query, strings.Fields(test.env)...)
		if err := s.Delete(t.Context(), "a"); err != nil {
			t.Errorf("%+v: %v", test, err)
		}
	}
}

func TestUploadsHaveChecksumAndEncryptionScope(t *testing.T) {
	s := openMock(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if sum := md5.Sum(body); r.URL.Query().Get("comp") != "blocklist" && r.Header.Get("Content-MD5") != base64.StdEncoding.EncodeToString(sum[:]) {
			t.Errorf("%s has Content-MD5 %q", r.URL, r.Header.Get("Content-MD5"))
		}
		if scope := r.Header.Get("X-Ms-Encryption-Scope"); scope != "logs" {
			t.Errorf("%s has the encryption scope %q", r.URL, scope)
		}
		w.WriteHeader(http.StatusCreated)
	}, mockQuery+"&encryption-scope=logs", key)
	for _, size := range []int64{0, 1, transfer.PartBytes + 1} {
		if err := s.Put(t.Context(), "a", bytes.NewReader(make([]byte, size)), size); err != nil {
			t.Error(err)
		}
	}
}

func TestListFollowsPagesAndSkipsDirectories(t *testing.T) {
	s := openMock(t, func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "<EnumerationResults>%s</EnumerationResults>", map[string]string{
			"":  "<Blobs><Blob><Name>p/a</Name><Metadata><hdi_isfolder>true</hdi_isfolder></Metadata></Blob></Blobs><NextMarker>2</NextMarker>",
			"2": "<Blobs/><NextMarker>3</NextMarker>",
			"3": "<Blobs><Blob><Name>p/a/b</Name></Blob></Blobs><NextMarker/>",
		}[r.URL.Query().Get("marker")])
	}, mockQuery, key)
	var names []string
	for o, err := range s.List(t.Context(), "") {
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, o.Name)
	}
	if !slices.Equal(names, []string{"a/b"}) {
		t.Errorf("listed %q", names)
	}
}

func TestVersioned(t *testing.T) {
	for _, id := range []string{"", "2026-01-01T00:00:00Z"} {
		s := openMock(t, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("X-Ms-Version-Id", id) }, mockQuery, key)
		if got, err := s.(objstore.Versioner).Versioned(t.Context(), "a"); got != (id != "") || err != nil {
			t.Errorf("version id %q: %v, %v", id, got, err)
		}
	}
}

func TestErrorsNameTheCauseButNotTheToken(t *testing.T) {
	for code, want := range map[string]string{
		"ContainerNotFound": "there is no container cold", "AuthorizationFailure": "AuthorizationFailure: Not allowed. RequestId:1", "": "EOF",
		"SnapshotsPresent": "p/a has snapshots, which ottla does not delete",
	} {
		s := openMock(t, func(w http.ResponseWriter, _ *http.Request) {
			if code == "" {
				panic(http.ErrAbortHandler)
			}
			w.Header().Set("X-Ms-Error-Code", code)
			w.WriteHeader(http.StatusNotFound)
			fmt.Fprint(w, "\ufeff<Error><Message>Not allowed.\nRequestId:1</Message></Error>")
		}, mockQuery, "AZURE_STORAGE_SAS_TOKEN=sig=hush")
		err := s.Delete(policy.WithRetryOptions(t.Context(), policy.RetryOptions{MaxRetries: -1}), "a")
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hush") {
			t.Errorf("%q: %v", code, err)
		}
	}
}
