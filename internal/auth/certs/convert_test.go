package certs

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"ottla/test/testenv"
)

const (
	pkcs8Command   = "openssl pkcs8 -topk8"
	pkcs12Command  = "openssl pkcs12 -legacy"
	keytoolCommand = "keytool -importkeystore"
)

// A refusedStore is a file that ottla does not read, and the command that its error ends with.
type refusedStore struct{ file, store, keyPassword, command string }

var refusedStores = []refusedStore{
	{"sha1-3des.pem", "keystore", password, pkcs8Command},
	{"sha1-rc2-40.pem", "keystore", password, pkcs8Command},
	{"md5-des.pem", "keystore", password, pkcs8Command},
	{"scrypt.pem", "keystore", password, pkcs8Command},
	{"camellia.pem", "keystore", password, pkcs8Command},
	{"recipes/proc-type.pem", "keystore", password, pkcs8Command},
	{"nomac.p12", "keystore", password, pkcs12Command},
	{"nss.pfx", "keystore", password, pkcs12Command},
	{"recipes/key-password.p12", "keystore", "keypass", keytoolCommand},
	{"recipes/two-certificates.p12", "keystore", password, keytoolCommand},
	{"recipes/ed25519.p12", "truststore", password, keytoolCommand},
	{"recipes/two-keys.p12", "truststore", password, keytoolCommand},
	{"recipes/brainpool.p12", "truststore", password, keytoolCommand},
}

func (r refusedStore) settings(path string) Settings {
	return Settings{"ssl." + r.store + ".location": path, "ssl." + r.store + ".password": password, "ssl.key.password": r.keyPassword}
}

// remedy returns the path of the store, and the command that its error names.
func (r refusedStore) remedy(t *testing.T) (path, command string) {
	t.Helper()
	path, err := filepath.Abs("testdata/" + r.file)
	if err != nil {
		t.Fatal(err)
	}
	if _, err = Load(r.settings(path)); err == nil || !strings.Contains(err.Error(), r.command) {
		t.Fatalf("%s: got %v, want an error with %s", r.file, err, r.command)
	}
	_, arguments, _ := strings.Cut(err.Error(), r.command)
	return path, r.command + arguments
}

func TestRefusalsNameACommand(t *testing.T) {
	for _, r := range refusedStores {
		r.remedy(t)
	}
}

// TestConversions runs the command that each error names, and loads its result.
func TestConversions(t *testing.T) {
	testenv.Long(t)
	if err := testenv.Debian(t.Context(), "openssl", "default-jdk-headless"); err != nil {
		t.Fatal(err)
	}
	for _, r := range refusedStores {
		t.Run(r.store+"/"+r.file, func(t *testing.T) {
			path, command := r.remedy(t)
			// The additions give the passwords, and put a new key beside its certificate.
			const passwords = " -passin pass:" + password + " -passout pass:" + password
			result := "keystore.pem"
			switch r.command {
			case pkcs8Command:
				command = "{ " + strings.Replace(command, "FILE", `"$0"`, 1) + passwords + ` && openssl x509 -in "$0"; } > ` + result
			case pkcs12Command:
				command += passwords
			case keytoolCommand:
				command, result = "echo "+r.keyPassword+" | "+command+" -srcstorepass "+password+" -deststorepass "+password, "store.jks"
			}
			sh := exec.CommandContext(t.Context(), "sh", "-c", command, path)
			sh.Dir = t.TempDir()
			sh.Env = append(os.Environ(), "JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1")
			if out, err := sh.CombinedOutput(); err != nil {
				t.Fatalf("%s: %v\n%s", command, err, out)
			}
			load(t, r.settings(filepath.Join(sh.Dir, result)))
		})
	}
}
