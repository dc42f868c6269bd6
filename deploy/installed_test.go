//go:build kubernetes

package deploy

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// upgradeOf returns what the chart renders with values for a release that has these objects, or why
// it refuses. installed is a JSON object: what Helm's lookup returns, by the name that it is given.
// helm template looks nothing up, so a copy of the chart reads the objects from the value global.
func upgradeOf(t *testing.T, installed string, values ...string) ([]byte, error) {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("helm/ottla")); err != nil {
		t.Fatal(err)
	}
	fromValues := strings.NewReplacer(
		`lookup "apps/v1" "StatefulSet" $.Release.Namespace`, "get $.Values.global",
		`lookup "apps/v1" "StatefulSet" .Release.Namespace`, "index $.Values.global",
		`lookup "v1" "Pod" .Release.Namespace ""`, "$.Values.global.pods")
	for _, name := range []string{"storage.yaml", "brokers.yaml"} {
		file := filepath.Join(dir, "templates", name)
		putFile(t, file, fromValues.Replace(fileText(t, file)), 0o644)
	}
	return helm(t, append([]string{"template", "ottla", dir, "--namespace", "kafka", "--set-json", "global=" + installed}, set(values...)...)...).CombinedOutput()
}

// TestValuesOfStorage: the chart refuses another size than the installed one, and names the steps.
// It accepts the same size in the spelling that Kubernetes has stored.
func TestValuesOfStorage(t *testing.T) {
	for _, c := range []struct{ role, installed, wanted, refusal string }{
		{"broker", "100Gi", "100Gi", ""},
		{"broker", "1536Gi", "1.5Ti", ""},
		{"broker", "1288490188800m", "1.2Gi", ""},
		{"broker", "2T", "2000G", ""},
		{"broker", "100G", "100Gi", "kubectl -n kafka delete statefulset ottla-broker --cascade=orphan"},
		{"broker", "100Gi", "99Gi", "Volumes cannot shrink: set brokers.storage=100Gi"},
		{"controller", "10Gi", "1Ti", `instance=ottla,app.kubernetes.io/component=controller) -p '{"spec": {"resources": {"requests": {"storage": "1Ti"}}}}'`},
	} {
		installed := fmt.Sprintf(`{"ottla-%s": {"spec": {"volumeClaimTemplates": [{"spec": {"resources": {"requests": {"storage": %q}}}}]}}}`, c.role, c.installed)
		out, err := upgradeOf(t, installed, c.role+"s.storage="+c.wanted)
		if (err != nil) != (c.refusal != "") || !bytes.Contains(out, []byte(c.refusal)) {
			t.Errorf("from %s to %s: error %v, want %q\n%.700s", c.installed, c.wanted, err, c.refusal, out)
		}
	}
}

// TestValuesOfOrphanedPods: with an autoscaler, a StatefulSet that is created again keeps all
// brokers, also if a pod among them is missing.
func TestValuesOfOrphanedPods(t *testing.T) {
	for pods, want := range map[string]int{
		"ottla-broker-0 ottla-broker-10 ottla-broker-2 other-ottla-broker-11 ottla-broker-11-debug": 11,
		"ottla-broker-0 ottla-controller-5": 3,
	} {
		var items []string
		for name := range strings.FieldsSeq(pods) {
			items = append(items, fmt.Sprintf(`{"metadata": {"name": %q}}`, name))
		}
		out, err := upgradeOf(t, `{"ottla-broker": {}, "pods": {"items": [`+strings.Join(items, ",")+`]}}`, "autoscale.by=keda")
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		if got := objects(t, out)["StatefulSet/ottla-broker"].Spec.Replicas; got == nil || *got != want {
			t.Errorf("with the pods %s, the StatefulSet does not have %d replicas", pods, want)
		}
	}
}
