//go:build kubernetes

// Package deploy is made of tests: of the Helm chart's manifests, and of what becomes of them on a
// Kubernetes control plane.
package deploy

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"ottla"
	packaged "ottla/deploy/helm"
	"ottla/internal/config"
	"ottla/test/testenv"
)

const (
	chart    = "../helm/ottla"   // from the folder tools
	manifest = "kubernetes.yaml" // the chart with its default values, for who has no Helm
	// validator has the schemas of the versions up to its own.
	validator = "kubernetes-validate==1.37.0"
)

// versions of Kubernetes that get fixes, and the one before them.
var versions = []string{"1.34", "1.35", "1.36", "1.37"}

var update = flag.Bool("update", false, "write "+manifest)

// helm returns a command that runs Helm, in the folder tools.
func helm(ctx context.Context, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, "go", append([]string{"-C", "tools", "tool", "helm"}, args...)...)
}

// render returns the chart's manifests with values, each name=value.
func render(t *testing.T, values ...string) []byte {
	t.Helper()
	return renderChart(t, chart, values...)
}

func renderChart(t *testing.T, chart string, values ...string) []byte {
	t.Helper()
	cmd := helm(t.Context(), "template", "ottla", chart)
	for _, v := range values {
		cmd.Args = append(cmd.Args, "--set", v)
	}
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("render the chart with %v: %v\n%s", values, err, &stderr)
	}
	return out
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
	if got, want := renderChart(t, file), render(t); !bytes.Equal(got, want) {
		t.Errorf("the package renders\n%s\nand the folder\n%s", got, want)
	}
}

// validatorDir returns a Python environment that has the validator.
func validatorDir(t *testing.T) string {
	venv, err := testenv.Dir("kubernetes-validate", []byte(validator), func(dir string) error {
		if err := testenv.Debian(t.Context(), "python3-venv"); err != nil {
			return err
		}
		if err := testenv.Run(exec.CommandContext(t.Context(), "python3", "-m", "venv", dir)); err != nil {
			return err
		}
		return testenv.Run(exec.CommandContext(t.Context(), filepath.Join(dir, "bin", "pip"), "install", "-q", validator))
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
	all := render(t, "autoscale.by=hpa", "storageClass=fast", "config.log\\.retention\\.hours=24", "pod.priorityClassName=high")
	for _, version := range versions {
		if out, err := validate(version, all); err != nil {
			t.Errorf("Kubernetes %s: %v\n%s", version, err, out)
		}
	}
	misspelt := bytes.Replace(all, []byte("maxUnavailable:"), []byte("maxUnavailabel:"), 1)
	if out, err := validate(versions[0], misspelt); err == nil {
		t.Errorf("a misspelt field is valid, so this test shows nothing\n%s", out)
	}
}

// keda is the Go module that has KEDA's resource definitions.
const keda = "github.com/kedacore/keda/v2@v2.20.0"

// againstCRD is a Python program that holds the ScaledObject on its input against a resource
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
[it] = [o for o in yaml.safe_load_all(sys.stdin) if o and o["kind"] == crd["names"]["kind"]]
[version] = [v for v in crd["versions"] if it["apiVersion"] == crd["group"] + "/" + v["name"]]
jsonschema.validate(it, strict(version["schema"]["openAPIV3Schema"]))
`

// TestSchemasOfKEDA holds the chart's ScaledObject against the schema of KEDA.
func TestSchemasOfKEDA(t *testing.T) {
	download := exec.CommandContext(t.Context(), "go", "mod", "download", "-json", keda)
	download.Dir = t.TempDir()
	out, err := download.Output()
	var module struct{ Dir string }
	if err = errors.Join(err, json.Unmarshal(out, &module)); err != nil {
		t.Fatalf("download %s: %v\n%s", keda, err, out)
	}
	python, crd := filepath.Join(validatorDir(t), "bin", "python"), filepath.Join(module.Dir, "config", "crd", "bases", "keda.sh_scaledobjects.yaml")
	validate := func(manifests []byte) ([]byte, error) {
		cmd := exec.CommandContext(t.Context(), python, "-c", againstCRD, crd)
		cmd.Stdin = bytes.NewReader(manifests)
		return cmd.CombinedOutput()
	}
	all := render(t, "autoscale.by=keda")
	if out, err := validate(all); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	if _, err := validate(bytes.Replace(all, []byte("pollingInterval:"), []byte("pollInterval:"), 1)); err == nil {
		t.Error("a misspelt field is valid, so this test shows nothing")
	}
	if bytes.Contains(all, []byte("kind: APIService")) {
		t.Error("the brokers would answer external.metrics.k8s.io in the place of KEDA")
	}
}

var (
	setting   = regexp.MustCompile(`(?m)^ +- "?--set=([^"\n]*)`)
	reference = regexp.MustCompile(`\$\([A-Z_]+\)`)
)

// TestSettings shows that ottla takes the settings of its pods, and knows and uses each of them.
func TestSettings(t *testing.T) {
	sets := 0
	for object := range strings.SplitSeq(string(render(t, "config.log\\.segment\\.bytes=1073741824", "autoscale.by=hpa")), "\n---\n") {
		var settings []string
		for _, found := range setting.FindAllStringSubmatch(object, -1) {
			settings = append(settings, reference.ReplaceAllStringFunc(found[1], func(name string) string {
				return map[string]string{"$(ORDINAL)": "2", "$(POD)": "pod-2", "$(NAMESPACE)": "default", "$(ZONE)": ""}[name]
			}))
		}
		if settings == nil {
			continue
		}
		sets++
		report, err := config.Check(config.Sources{Set: settings})
		if err != nil {
			t.Fatal(err)
		}
		for _, problem := range report.Errors {
			t.Error(problem)
		}
		for _, f := range report.Findings {
			if f.Verdict != "used" {
				t.Errorf("%s=%s is %s: %s", f.Key, f.Value, f.Verdict, f.Why)
			}
		}
	}
	if sets != 2 {
		t.Errorf("%d objects have settings, want those of the controllers and of the brokers", sets)
	}
}
