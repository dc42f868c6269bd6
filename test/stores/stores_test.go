//go:build stores && linux

package stores

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"ottla/internal/objstore"
	"ottla/internal/objstore/azure"
	"ottla/internal/objstore/s3"
	"ottla/test/testenv"
)

func TestMain(m *testing.M) {
	objstore.Register("s3", s3.Open)
	objstore.Register("azblob", azure.Open)
	m.Run()
}

func TestServers(t *testing.T) {
	ottla := filepath.Join(t.TempDir(), "ottla")
	must(t, testenv.Run(exec.CommandContext(t.Context(), "go", "build", "-o", ottla, "ottla/cmd/ottla")))
	useTestKeys(t)
	for _, kind := range servers {
		t.Run(kind.name, func(t *testing.T) {
			s := kind.start(t)
			store := Open(t, s.url)
			t.Run("acceptance", func(t *testing.T) { Acceptance(t, store) })
			t.Run("check", func(t *testing.T) {
				testCheck(t, ottla, s.url, false)
				if left := List(t, store, ""); left != nil {
					t.Errorf("tier check left %v", left)
				}
			})
			t.Run("broker", func(t *testing.T) { testBroker(t, ottla, s.url, store) })
			if !s.ignoresKeys {
				t.Run("wrong key", func(t *testing.T) { testWrongKey(t, ottla, s.url) })
			}
			if s.enableVersioning != nil {
				t.Run("versioning", func(t *testing.T) {
					must(t, s.enableVersioning())
					testCheck(t, ottla, s.url, true)
				})
			}
		})
	}
}

// TestOwnStore runs the acceptance test with the user's credentials on the empty store whose URL is
// in the environment variable STORE.
func TestOwnStore(t *testing.T) {
	if os.Getenv("STORE") == "" {
		t.Skip("STORE is not set")
	}
	store := Open(t, os.Getenv("STORE"))
	if found := List(t, store, ""); found != nil {
		t.Fatalf("the store has %d objects: give the test a prefix of its own", len(found))
	}
	Acceptance(t, store)
}

// useTestKeys replaces the user's configuration, for this process and its children.
func useTestKeys(t *testing.T) {
	ofUser := regexp.MustCompile(`^(AWS|AZURE|KAFKA|OTTLA)_`)
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); ofUser.MatchString(name) {
			t.Setenv(name, "") // restores it after the test
			must(t, os.Unsetenv(name))
		}
	}
	for name, value := range map[string]string{
		"AWS_ACCESS_KEY_ID": accessKey, "AWS_SECRET_ACCESS_KEY": secretKey, "AZURE_STORAGE_KEY": secretKey, "AWS_REGION": "us-east-1",
		"AWS_EC2_METADATA_DISABLED": "true", "AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull,
	} {
		t.Setenv(name, value)
	}
}

func testCheck(t *testing.T, ottla, url string, versioned bool) {
	_, stderr, err := run(t, "", ottla, "tier", "check", url)
	must(t, err)
	if !strings.Contains(stderr, "the store works") || strings.Contains(stderr, "versioning enabled") != versioned {
		t.Errorf("versioning is %v, and tier check says: %s", versioned, stderr)
	}
}

func testWrongKey(t *testing.T, ottla, url string) {
	t.Setenv("AWS_SECRET_ACCESS_KEY", "mistaken")
	t.Setenv("AZURE_STORAGE_KEY", "mistaken")
	if _, stderr, err := run(t, "", ottla, "tier", "check", url); err == nil || !strings.Contains(stderr, "signature") {
		t.Errorf("tier check does not blame the signature: %s", stderr)
	}
}
