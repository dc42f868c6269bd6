package cli_test

import (
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"testing"
	"time"

	"ottla/internal/cli"
	"ottla/test/testenv"
)

// Records may have the ids of excluded subjects.
func TestImportReservesIDs(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	from, to := startRegistry(t), startRegistry(t)
	for _, line := range [][2]string{{`"int"`, "kept"}, {`"long"`, "test-a"}, {`"int"`, ":.eu:test-b"}} {
		from.expect(line[0], "schema register "+line[1]+" - --type avro", cli.ExitDone)
	}
	from.expect(`"long"`, "schema register :.eu:purged - --type avro", cli.ExitDone)
	from.expect("", "schema delete :.eu:purged --permanent --yes", cli.ExitDone)
	from.expect("", "schema config :.eu:test-b --set alias=:.us:a", cli.ExitDone) // it does not lead to its own context
	line := "schema import " + from.broker.SchemaRegistryURL() + " --exclude *test-*"
	to.expect("", line, cli.ExitDone, "^the registry assigns no id up to 2", "^imported 1 version")
	to.expect("", line, cli.ExitDone, "^nothing to import")
	to.expect(`"float"`, "schema register next - --type avro -o json", cli.ExitDone, `"id": 3`)
	to.expect(`"float"`, "schema register :.eu:next - --type avro -o json", cli.ExitDone, `"id": 3`)
}

// The list of subjects lacks those that have only a config.
func TestImportOfSubjectsWithoutVersions(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	from, to := startRegistry(t), startRegistry(t)
	from.expect(`"int"`, "schema register :.eu:new - --type avro", cli.ExitDone)
	from.expect("", "schema config :.eu:old --set alias=new", cli.ExitDone)
	from.expect("", "schema config planned --set compatibilityLevel=FULL", cli.ExitDone)
	source := from.broker.SchemaRegistryURL()
	to.expect("", "schema import "+source+" --config-of missing", cli.ExitFailed, "it has no config for missing")
	to.expect("", "schema import "+source+" --config-of planned", cli.ExitDone, "^imported 1 version")
	to.expect("", "schema get :.eu:old", cli.ExitDone, "int")
	to.expect("", "schema config planned", cli.ExitDone, "=FULL$")
}

// An import changes the meaning of nothing that the destination has, or says so.
func TestImportBesideOwnSubjects(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	from, to := startRegistry(t), startRegistry(t)
	from.expect(`"string"`, "schema register other - --type avro", cli.ExitDone)
	from.expect("", "schema config orders --set alias=other", cli.ExitDone)
	to.expect(`"int"`, "schema register orders - --type avro", cli.ExitDone)
	line := "schema import " + from.broker.SchemaRegistryURL()
	to.expect("", line, cli.ExitFailed, "would hide orders version 1")
	to.expect("", line+" --exclude other", cli.ExitDone, "alias of the excluded other", "would be decoded by orders version 1")
	to.expect("", "schema get orders", cli.ExitDone, "int")
}

// Not every source has or allows the requests for aliases and for the highest id.
func TestImportWithoutOptionalRequests(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	from, to := startRegistry(t), startRegistry(t)
	from.expect(`"int"`, "schema register s - --type avro", cli.ExitDone)
	target, err := url.Parse(from.broker.SchemaRegistryURL())
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.Handle("/", &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) }})
	for _, path := range []string{"/schemas", "/schemas/"} {
		mux.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) })
	}
	source := httptest.NewServer(mux)
	defer source.Close()
	to.expect("", "schema import "+source.URL, cli.ExitDone, "does not list them", "may be assigned again", "^imported 1 version")
}

// The source's registry has a private CA.
func TestImportAndVerifyByAPI(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	from, to := startRegistry(t), startRegistry(t)
	from.fill()
	from.expect("", "topic create orders", cli.ExitDone)
	to.expect("", "mirror create old --topics orders --follow settings,offsets --source "+from.broker.Addr(), cli.ExitDone)
	target, err := url.Parse(from.broker.SchemaRegistryURL())
	if err != nil {
		t.Fatal(err)
	}
	source := httptest.NewTLSServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) }})
	defer source.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: source.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	to.expect("", "schema import "+source.URL, cli.ExitFailed, "--registry-ca")
	to.expect("", "schema import "+source.URL+" --registry-ca "+os.DevNull, cli.ExitUsage, "no certificate")
	to.expect("", "schema import "+target.String()+" --registry-ca "+ca, cli.ExitUsage, "needs an address with https")

	trusted := source.URL + " --registry-ca " + ca
	verify := "mirror verify old --source-registry " + trusted
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); { // until the partition is mirrored
		if code, _, _ := tryCommand(t, "", "mirror", "verify", "old", "-b", to.broker.Addr()); code == cli.ExitDone {
			break
		}
	}
	to.expect("", verify, cli.ExitCondition, "^differs: compared 6 schema versions", "z-money version 1, id 1, is missing here")
	to.expect("", verify+" -o json", cli.ExitCondition, `"verdict": "differs"`)
	to.expect("", "schema import "+trusted, cli.ExitDone, "^imported 6 versions")
	to.expect("", verify, cli.ExitDone, "^equal: compared 6 schema versions")
}
