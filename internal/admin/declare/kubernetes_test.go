package declare

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const kafkaTopic = "apiVersion: kafka.strimzi.io/v1\nkind: KafkaTopic\nmetadata: {name: '1e3'}\n"

func TestKubernetesScalars(t *testing.T) {
	for written, want := range map[string]string{
		"8.64e+07": "86400000", "1e+06": "1000000", "-1.0": "-1", "0.50": "0.5", "0x10": "16", "010": "8", "1_000": "1000",
		"9223372036854775807": "9223372036854775807", "yes": "true", "Off": "false", "TRUE": "true",
		"'8.64e+07'": "8.64e+07", `"no"`: "no", "!!str on": "on", "compact": "compact",
	} {
		f, err := load(kafkaTopic + "spec: {partitions: 1.2e+01, config: {<<: {key: " + written + "}}}")
		if err != nil {
			t.Fatal(err)
		}
		if got := f.sections[topicsKey].(topics)["1e3"]; got.partitions != 12 || got.settings["key"].text != want {
			t.Errorf("%s: got %q and %d partitions, want %q and 12", written, got.settings["key"].text, got.partitions, want)
		}
	}
	for spec, want := range map[string]string{"partitions: 1.5": "line 5: partitions must be a whole", "config: {retention.ms: .inf}": "line 5: retention.ms"} {
		if _, err := load(kafkaTopic + "spec:\n  " + spec); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", spec, err, want)
		}
	}
}

func TestKustomization(t *testing.T) {
	for _, text := range []string{
		"resources: [topic.yaml, ../base]",
		"kind: Kustomization\nnamePrefix: prod-",
		"apiVersion: kustomize.config.k8s.io/v1beta1\nnameSuffix: -a",
	} {
		dir := t.TempDir()
		for name, text := range map[string]string{"kustomization.yaml": text, "topic.yaml": kafkaTopic, "patch.yaml": "- {op: remove, path: /spec/config}"} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		f, err := Load([]string{dir}, nil)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		err = (&planner{files: f, opts: Options{Prune: true}}).checkFiles(t.Context())
		if err == nil || !strings.Contains(err.Error(), kustomizeRemedy) || !strings.Contains(strings.Join(f.Notes, "\n"), kustomizeRemedy) {
			t.Errorf("%s: the notes are %q, and pruning gets %v", text, f.Notes, err)
		}
	}
}

// A Secret is known by its namespace and name, and is checked only if a user needs it.
func TestKubernetesSecrets(t *testing.T) {
	secret := func(namespace, rest string) string {
		return "---\nkind: Secret\nmetadata: {name: shop, namespace: '" + namespace + "'}\n" + rest + "\n"
	}
	a, b, anywhere := secret("a", "stringData: {password: of-a}"), secret("b", "stringData: {password: of-b}"), secret("", "stringData: {password: of-any}")
	plain, encrypted := secret("c", "data: {password: hunter2}"), secret("c", "sops: {version: 3}\ndata: {password: 'ENC[…]'}")
	for _, c := range []struct{ namespace, secrets, password, refusal string }{
		{"a", a + b + anywhere + plain + encrypted + "---\nkind: Secret\nmetadata: 7\n", "of-a", ""},
		{"b", a + b, "of-b", ""},
		{"b", a + anywhere, "of-any", ""},
		{"b", a, "", ""},
		{"", a, "of-a", ""},
		{"", a + b, "", "also in the namespace a"},
		{"a", a + a, "", "already declared at"},
		{"c", plain, "", "not base64"},
		{"c", encrypted, "", "SOPS"},
	} {
		f, err := load("kind: KafkaUser\nmetadata: {name: shop, namespace: '" + c.namespace + "'}\nspec: {authentication: {type: scram-sha-512}}\n" + c.secrets)
		if err != nil {
			t.Fatal(err)
		}
		password, err := (&planner{files: f}).password("shop", f.sections[usersKey].(users)["shop"])
		if password != c.password || (err == nil) != (c.refusal == "") || err != nil && (!strings.Contains(err.Error(), c.refusal) || strings.Contains(err.Error(), "hunter2")) {
			t.Errorf("a user in %q with\n%sgets %q, %v; want %q, %q", c.namespace, c.secrets, password, err, c.password, c.refusal)
		}
	}
}
