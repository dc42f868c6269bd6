//go:build kubernetes

// Package deploy is made of tests: of the Helm chart's manifests, and of what becomes of them on
// Kubernetes and Podman.
package deploy

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"ottla"
	packaged "ottla/deploy/helm"
	"ottla/deploy/sandbox"
	"ottla/test/testenv"
)

const (
	chart       = "../helm/ottla"   // from the folder tools
	manifest    = "kubernetes.yaml" // the chart with its default values, for who has no Helm
	helmPackage = "kubernetes-helm=4.2.0"
	// validator has the schemas of the versions up to its own.
	validator = "kubernetes-validate==1.37.0"
)

// versions of Kubernetes that the chart promises, the oldest first.
var versions = []string{"1.32", "1.33", "1.34", "1.35", "1.36", "1.37"}

var update = flag.Bool("update", false, "write "+manifest)

// conda installs a conda-forge package, and returns the directory of its programs.
func conda(t *testing.T, spec string) string {
	t.Helper()
	bin, err := testenv.Conda(t.Context(), spec)
	if err != nil {
		t.Fatalf("install %s with micromamba: %v", spec, err)
	}
	return bin
}

// helm returns a command that runs Helm, in the folder tools. A published build is installed in
// seconds. Without micromamba, Go compiles one in minutes.
func helm(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", append([]string{"tool", "helm"}, args...)...)
	if sandbox.Inside() {
		cmd = exec.CommandContext(t.Context(), "helm", args...)
	} else if _, err := exec.LookPath("micromamba"); err == nil {
		cmd = exec.CommandContext(t.Context(), filepath.Join(conda(t, helmPackage), "helm"), args...)
	}
	cmd.Dir = "tools"
	return cmd
}

// set returns Helm's flags for values, each name=value.
func set(values ...string) (flags []string) {
	for _, v := range values {
		flags = append(flags, "--set", v)
	}
	return flags
}

// render returns the chart's manifests with values, each name=value.
func render(t *testing.T, values ...string) []byte {
	t.Helper()
	return renderWith(t, chart, set(values...)...)
}

// renderWith returns the manifests of a chart, given flags of helm template. It drops empty lines,
// in which the releases of Helm differ.
func renderWith(t *testing.T, chart string, flags ...string) []byte {
	t.Helper()
	cmd := helm(t, append([]string{"template", "ottla", chart, "--namespace", "default"}, flags...)...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("render the chart with %v: %v\n%s", flags, err, &stderr)
	}
	return regexp.MustCompile(`\n\n+`).ReplaceAll(out, []byte("\n"))
}

// documentedValues returns Helm's flags for all examples of values in the manual.
func documentedValues(t *testing.T) (flags []string) {
	t.Helper()
	return documentedFiles(t, "values.yaml")
}

// documentedFiles saves the manual's blocks of YAML whose first line is a comment with this name.
// It returns the path of each, after the flag --values.
func documentedFiles(t *testing.T, name string) (flags []string) {
	t.Helper()
	guides, err := filepath.Glob("../docs/howto/kubernetes*.md")
	if err != nil {
		t.Fatal(err)
	}
	var pages []byte
	for _, path := range append(guides, "../docs/reference/helm-chart.md") {
		page, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		pages = append(pages, page...)
	}
	for _, block := range regexp.MustCompile("(?s)```yaml\n# "+regexp.QuoteMeta(name)+"\n(.*?)```").FindAllSubmatch(pages, -1) {
		file := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(file, block[1], 0o644); err != nil {
			t.Fatal(err)
		}
		flags = append(flags, "--values", file)
	}
	if flags == nil {
		t.Fatalf("the manual has no %s", name)
	}
	return flags
}

// TestManifest shows that the committed manifest is the chart's. It is made by
//
//	make manifests UPDATE=-update
func TestManifest(t *testing.T) {
	got := render(t)
	if *update {
		if err := os.WriteFile(manifest, got, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(manifest)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, want) {
		t.Errorf("%s is not what the chart renders: make manifests UPDATE=-update writes it", manifest)
	}
	if image := "ottla:" + ottla.Version; !bytes.Contains(got, []byte(`image: "`+image+`"`)) {
		t.Errorf("the default image is not %s, which this release is", image)
	}
}

// TestPackage: Helm takes what `ottla generate helm` prints, and renders the same.
func TestPackage(t *testing.T) {
	file := filepath.Join(t.TempDir(), "ottla.tgz")
	var chart bytes.Buffer
	if err := packaged.Write(&chart); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, chart.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
	if got, want := renderWith(t, file), render(t); !bytes.Equal(got, want) {
		t.Errorf("the package renders\n%s\nand the folder\n%s", got, want)
	}
}

// validatorDir returns a Python environment that has the validator.
func validatorDir(t *testing.T) string { return pythonEnv(t, "kubernetes-validate", validator) }

// pythonEnv returns a Python environment in which pip install has run with these arguments.
func pythonEnv(t *testing.T, name string, install ...string) string {
	venv, err := testenv.Dir(name, []byte(strings.Join(install, " ")), func(dir string) error {
		if err := testenv.Debian(t.Context(), "python3-venv"); err != nil {
			return err
		}
		if err := testenv.Run(exec.CommandContext(t.Context(), "python3", "-m", "venv", dir)); err != nil {
			return err
		}
		return testenv.Run(exec.CommandContext(t.Context(), filepath.Join(dir, "bin", "pip"), append([]string{"install", "-q"}, install...)...))
	})
	if err != nil {
		t.Fatal(err)
	}
	return venv
}

// TestSchemas holds the manifests against the schemas of Kubernetes, in which no field is unknown.
func TestSchemas(t *testing.T) {
	venv := validatorDir(t)
	validate := func(version string, manifests []byte) ([]byte, error) {
		file := filepath.Join(t.TempDir(), "manifests.yaml")
		if err := os.WriteFile(file, manifests, 0o644); err != nil {
			t.Fatal(err)
		}
		return exec.CommandContext(t.Context(), filepath.Join(venv, "bin", "kubernetes-validate"), "--strict", "--quiet", "-k", version, file).CombinedOutput()
	}
	var all []byte
	for _, version := range versions {
		flags := set("autoscale.by=hpa", "storageClass=fast", `config.log\.retention\.hours=24`, "pod.priorityClassName=high", "podMonitor.enabled=false")
		all = renderWith(t, chart, slices.Concat(documentedValues(t), flags, []string{"--kube-version", version})...)
		if out, err := validate(version, all); err != nil {
			t.Errorf("Kubernetes %s: %v\n%s", version, err, out)
		}
	}
	misspelt := bytes.Replace(all, []byte("maxUnavailable:"), []byte("maxUnavailabel:"), 1)
	if out, err := validate(versions[0], misspelt); err == nil {
		t.Errorf("a misspelt field is valid, so this test shows nothing\n%s", out)
	}
}

// The Go modules that have the resource definitions of KEDA and of the Prometheus Operator.
const (
	keda               = "github.com/kedacore/keda/v2@v2.20.0"
	prometheusOperator = "github.com/prometheus-operator/prometheus-operator@v0.85.0"
)

// againstCRD is a Python program that holds the custom resources on its input against their
// definition. Kubernetes would drop a field that is unknown; here that is an error.
const againstCRD = `
import sys, jsonschema, yaml
def strict(s):
    if "properties" in s:
        s["additionalProperties"] = False
    for inner in [*s.get("properties", {}).values(), *([s["items"]] if "items" in s else [])]:
        strict(inner)
    return s
crd = yaml.safe_load(open(sys.argv[1]))["spec"]
found = [o for o in yaml.safe_load_all(sys.stdin) if o and o["kind"] == crd["names"]["kind"]]
assert found
for it in found:
    [version] = [v for v in crd["versions"] if v["served"] and it["apiVersion"] == crd["group"] + "/" + v["name"]]
    jsonschema.validate(it, strict(version["schema"]["openAPIV3Schema"]))
`

// downloadModule returns the directory with the source of a Go module.
func downloadModule(t *testing.T, module string) string {
	t.Helper()
	download := exec.CommandContext(t.Context(), "go", "mod", "download", "-json", module)
	download.Dir = t.TempDir()
	out, err := download.Output()
	var downloaded struct{ Dir string }
	if err = errors.Join(err, json.Unmarshal(out, &downloaded)); err != nil {
		t.Fatalf("download %s: %v\n%s", module, err, out)
	}
	return downloaded.Dir
}

// checkCustomResource holds the manifests of one kind against the resource definition in a file of
// a Go module. field is one that the resource has.
func checkCustomResource(t *testing.T, manifests []byte, module, file, field string) {
	t.Helper()
	dir := downloadModule(t, module)
	validate := func(manifests []byte) ([]byte, error) {
		cmd := exec.CommandContext(t.Context(), filepath.Join(validatorDir(t), "bin", "python"), "-c", againstCRD, filepath.Join(dir, file))
		cmd.Stdin = bytes.NewReader(manifests)
		return cmd.CombinedOutput()
	}
	if out, err := validate(manifests); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	if _, err := validate(bytes.Replace(manifests, []byte(field+":"), []byte(field+"x:"), 1)); err == nil {
		t.Error("a misspelt field is valid, so this test shows nothing")
	}
}

// TestSchemasOfKEDA holds the chart's ScaledObject against the schema of KEDA.
func TestSchemasOfKEDA(t *testing.T) {
	all := render(t, "autoscale.by=keda")
	checkCustomResource(t, all, keda, "config/crd/bases/keda.sh_scaledobjects.yaml", "pollingInterval")
	if bytes.Contains(all, []byte("kind: APIService")) {
		t.Error("the brokers would answer external.metrics.k8s.io in the place of KEDA")
	}
}

// TestSchemasOfPrometheus holds the chart's PodMonitor against the schema of the Prometheus
// Operator.
func TestSchemasOfPrometheus(t *testing.T) {
	all := renderWith(t, chart, documentedValues(t)...)
	checkCustomResource(t, all, prometheusOperator, "example/prometheus-operator-crd/monitoring.coreos.com_podmonitors.yaml", "serverName")
}
