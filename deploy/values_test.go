//go:build kubernetes

package deploy

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"ottla/internal/config"
)

// An object has the fields of the chart's manifests that tests look at.
type object struct {
	Kind     string
	Metadata struct{ Name string }
	Spec     struct {
		Replicas  *int
		Type      string
		Selector  map[string]any
		Hostnames []string
		Rules     []struct {
			BackendRefs []struct {
				Name string
				Port int
			} `yaml:"backendRefs"`
		}
		Ports []struct {
			Port       int
			TargetPort any `yaml:"targetPort"`
		}
		Template struct {
			Spec struct {
				SecurityContext map[string]any `yaml:"securityContext"`
				Containers      []struct {
					Args  []string
					Env   []struct{ Name, Value string }
					Ports []struct {
						Name          string
						ContainerPort int `yaml:"containerPort"`
					}
				}
				Volumes []struct{ Name string }
			}
		}
	}
}

// objects parses manifests, and returns them by kind/name. A key that appears twice is an error.
func objects(t *testing.T, manifests []byte) map[string]object {
	t.Helper()
	all := map[string]object{}
	for decoder := yaml.NewDecoder(bytes.NewReader(manifests)); ; {
		var o object
		if err := decoder.Decode(&o); errors.Is(err, io.EOF) {
			return all
		} else if err != nil {
			t.Fatal(err)
		}
		all[o.Kind+"/"+o.Metadata.Name] = o
	}
}

// TestSettings shows that ottla takes the settings of its pods, knows and uses each of them, and
// advertises the intended address outside.
func TestSettings(t *testing.T) {
	for _, c := range []struct {
		name     string
		flags    []string
		external string // of broker 2
	}{
		{"autoscaler", set(`config.log\.segment\.bytes=1073741824`, "autoscale.by=hpa"), ""},
		{"TLS alone", set("tls.secret=a"), ""},
		{"the manual's values", documentedValues(t), "kafka-2.example.com:9094"},
		{"node ports", set("external.type=NodePort", "external.allowUnauthenticated=true"), "192.0.2.1:30103"},
		{"listed hosts", set("external.type=NodePort", "external.nodePort=31000", "external.hosts={a,b,c}", "tls.secret=a", "auth.secret=b", "auth.acls=false"), "c:31003"},
	} {
		t.Run(c.name, func(t *testing.T) {
			all := objects(t, renderWith(t, chart, c.flags...))
			checkSettings(t, all, "controller")
			if got := externalAddress(t, all); got != c.external {
				t.Errorf("broker 2 advertises %q outside, want %q", got, c.external)
			}
		})
	}
}

// externalAddress checks the settings of broker 2, and returns the host:port that it advertises
// outside.
func externalAddress(t *testing.T, all map[string]object) string {
	t.Helper()
	_, address, _ := strings.Cut(checkSettings(t, all, "broker")["advertised.listeners"], "EXTERNAL://")
	return address
}

// checkSettings checks the settings of the pod with ordinal 2, and returns their values by key.
func checkSettings(t *testing.T, all map[string]object, role string) map[string]string {
	t.Helper()
	mounted := t.TempDir()
	for _, name := range []string{"admin-password", "node-password"} {
		if err := os.WriteFile(filepath.Join(mounted, name), []byte("secret"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	inPod := strings.NewReplacer("$(ORDINAL)", "2", "$(POD)", "pod-2", "$(NAMESPACE)", "default", "$(ZONE)", "", "$(HOST_IP)", "192.0.2.1",
		"$(CPU_REQUEST)", "1000", "/etc/ottla/auth", mounted)
	container := all["StatefulSet/ottla-"+role].Spec.Template.Spec.Containers[0]
	var settings []string
	env := []string{"OIDC_CLIENT_SECRET=secret", "SESSION_SECRET=" + strings.Repeat("s", 32)} // of the manual's envFrom
	for _, v := range container.Env {
		env = append(env, v.Name+"="+inPod.Replace(v.Value))
	}
	for _, arg := range container.Args {
		if setting, ok := strings.CutPrefix(arg, "--set="); ok {
			settings = append(settings, inPod.Replace(setting))
		}
	}
	return checkSources(t, role, config.Sources{Env: env, Set: settings})
}

// TestSettingsOfCompose does the same for the nodes of the Compose file.
func TestSettingsOfCompose(t *testing.T) {
	var file struct {
		Services map[string]struct{ Environment map[string]string }
	}
	if err := yaml.Unmarshal([]byte(fileText(t, "compose.yaml")), &file); err != nil {
		t.Fatal(err)
	}
	for _, id := range []string{"1", "2", "3"} {
		var env []string
		for key, value := range file.Services["ottla-"+id].Environment {
			env = append(env, key+"="+value)
		}
		if got := checkSources(t, "ottla-"+id, config.Sources{Env: env})["node.id"]; got != id {
			t.Errorf("ottla-%s has the id %q", id, got)
		}
	}
}

// checkSources checks that a node accepts and uses all its settings, and returns their values by
// key.
func checkSources(t *testing.T, node string, sources config.Sources) map[string]string {
	t.Helper()
	report, err := config.Check(sources)
	if err != nil {
		t.Fatal(err)
	}
	for _, problem := range report.Errors {
		t.Errorf("%s: %v", node, problem)
	}
	values := map[string]string{}
	for _, f := range report.Findings {
		if values[f.Key] = f.Value; !strings.HasPrefix(f.Verdict, "used") {
			t.Errorf("%s: %s=%s is %s: %s", node, f.Key, f.Value, f.Verdict, f.Why)
		}
	}
	return values
}

// TestValuesRefused: values that cannot work end the installation, with the remedy.
func TestValuesRefused(t *testing.T) {
	const routes = "external.type=TLSRoute,tls.secret=a,external.parentRefs[0].name=b,external."
	for values, want := range map[string]string{
		"auth.secret=a":                                      "auth.secret needs tls.secret",
		"auth.superUsers={User:alice}":                       "auth.superUsers needs auth.secret",
		"external.tlsSecret=a":                               "external.tlsSecret needs tls.secret",
		"tls.trustBundle=a":                                  "tls.trustBundle needs tls.secret",
		"console.host=a":                                     "console.host needs auth.secret",
		"tls.secret=a,auth.secret=b,console.host=a":          "needs console.trustedProxies",
		"external.type=NodePort":                             "external.type needs auth.secret",
		"external.type=NodePort,tls.secret=a":                "external.type needs auth.secret",
		"tls.secretName=a":                                   "secretName",
		"external.type=LoadBalancer,external.host=kafka":     "set external.host to a name with $(ORDINAL)",
		"external.host=a,external.hosts={a,b,c}":             "remove one",
		"external.hosts={a,b,c},autoscale.by=hpa":            "there can be 12 brokers",
		"tls.secret=a,auth.secret=b,podMonitor.enabled=true": "set podMonitor.secret",

		"external.type=TLSRoute":                                  "TLSRoute needs tls.secret",
		"external.type=TLSRoute,tls.secret=a":                     "needs external.parentRefs",
		routes + "host=kafka":                                     "set external.host to a name with $(ORDINAL)",
		routes + "host=$(NODE)-$(ORDINAL)":                        "must be a DNS name",
		routes + "hosts={a,b,c}":                                  "needs external.bootstrapHost",
		routes + "hosts={a,b}":                                    "there can be 3 brokers",
		routes + "hosts={a,b,192.0.2.1},external.bootstrapHost=d": "must be a DNS name",
		routes + "hosts={a,b,c},external.bootstrapHost=c":         "also a broker's host",
	} {
		if out, err := helm(t, "template", "ottla", chart, "--set", values).CombinedOutput(); err == nil || !bytes.Contains(out, []byte(want)) {
			t.Errorf("%s: error %v, want %q\n%.300s", values, err, want, out)
		}
	}
}

// TestValuesOfPod: a field of the value pod replaces the chart's, but volumes are added.
func TestValuesOfPod(t *testing.T) {
	all := objects(t, render(t, "pod.securityContext.runAsNonRoot=true", "tls.secret=a", "volumes[0].name=one", "pod.volumes[0].name=two"))
	spec := all["StatefulSet/ottla-broker"].Spec.Template.Spec
	if got, want := fmt.Sprint(spec.SecurityContext, spec.Volumes), "map[runAsNonRoot:true] [{ottla-config} {ottla-tls} {one} {two}]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// TestValuesOfCommands: commands in a pod bootstrap from the Service first. `user create` prints
// their address for clients, which must not depend on one broker.
func TestValuesOfCommands(t *testing.T) {
	env := objects(t, render(t, "tls.secret=a"))["StatefulSet/ottla-broker"].Spec.Template.Spec.Containers[0].Env
	if want := "{OTTLA_BOOTSTRAP_SERVER ottla.$(NAMESPACE).svc:9092,$(POD)."; !strings.Contains(fmt.Sprint(env), want) {
		t.Errorf("the environment lacks %s: %v", want, env)
	}
}

// TestValuesOfNotes: Helm prints the warning about the APIService whenever it installs one, and the
// address of the Gateway.
func TestValuesOfNotes(t *testing.T) {
	notes := func(flags ...string) string {
		out, err := helm(t, append([]string{"install", "ottla", chart, "--dry-run=client"}, flags...)...).CombinedOutput()
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return string(out)
	}
	for _, by := range []string{"", "hpa", "keda"} {
		out := notes(set("autoscale.by=" + by)...)
		if warns := strings.Contains(out, "kubectl delete apiservice"); warns != strings.Contains(out, "kind: APIService") {
			t.Errorf("autoscale.by=%s: the notes warn: %t", by, warns)
		}
	}
	if want := "connect to kafka-bootstrap.example.com:443."; !strings.Contains(notes(documentedFiles(t, "gateway-values.yaml")...), want) {
		t.Errorf("the notes lack %q", want)
	}
}

// TestValuesOfTrustBundle: nodes, commands in their pods and Prometheus all trust the bundle, and
// none the CA beside the certificate.
func TestValuesOfTrustBundle(t *testing.T) {
	manifests := render(t, "tls.secret=a", "tls.trustBundle=cas", "podMonitor.enabled=true")
	for text, want := range map[string]int{
		"ssl.truststore.location=/etc/ottla/trust/ca.crt":  3,
		"{name: ottla-trust, mountPath: /etc/ottla/trust,": 2,
		"name: cas\n": 2,
		`ca: {configMap: {name: "cas", key: ca.crt}}`: 1,
		"ca.crt": 4,
	} {
		if got := bytes.Count(manifests, []byte(text)); got != want {
			t.Errorf("the manifests have %q %d times, want %d", text, got, want)
		}
	}
}

// TestValuesOfSchemaRegistry: port 8081 of the Service leads to the port on which the brokers
// serve the registry. Controllers serve none.
func TestValuesOfSchemaRegistry(t *testing.T) {
	const key = "ottla.schema.registry.listener"
	all := objects(t, render(t, "schemaRegistry.enabled=true", "tls.secret=a", "auth.secret=b"))
	var target any
	for _, p := range all["Service/ottla"].Spec.Ports {
		if p.Port == 8081 {
			target = p.TargetPort
		}
	}
	for role, want := range map[string]string{"broker": ":8081", "controller": ""} {
		reached := ""
		for _, p := range all["StatefulSet/ottla-"+role].Spec.Template.Spec.Containers[0].Ports {
			if p.Name == target {
				reached = fmt.Sprint(":", p.ContainerPort)
			}
		}
		if listener := checkSettings(t, all, role)[key]; listener != want || reached != want {
			t.Errorf("%s: %s is %q, and the Service's target port is %q; want %q", role, key, listener, reached, want)
		}
	}
	if bytes.Contains(render(t), []byte("8081")) {
		t.Error("the registry is on by default")
	}
}

// TestValuesOfEarlierRelease: helm upgrade --reuse-values gives the chart no defaults for values
// that the release lacked. It must render the same without them.
func TestValuesOfEarlierRelease(t *testing.T) {
	var absent []string
	for _, name := range strings.Fields("tls auth external tieredStorage schemaRegistry env envFrom volumes volumeMounts podLabels podAnnotations serviceAccount podMonitor admissionPolicies") {
		absent = append(absent, name+"=null")
	}
	if got, want := render(t, absent...), render(t); !bytes.Equal(got, want) {
		t.Errorf("without the newer values the chart renders\n%s", got)
	}
}

// TestValuesOfAutoscaler: with an autoscaler the manifests leave the number of brokers alone. Where
// its tolerance cannot be switched off, it still takes each step that the cluster asks for.
func TestValuesOfAutoscaler(t *testing.T) {
	for _, most := range []int{4, 9, 10, 12, 18} {
		manifests := renderWith(t, chart, append(set("autoscale.by=hpa", fmt.Sprint("autoscale.max=", most)), "--kube-version", versions[0])...)
		if replicas := objects(t, manifests)["StatefulSet/ottla-broker"].Spec.Replicas; replicas != nil {
			t.Errorf("the manifest has replicas: %d", *replicas)
		}
		target, err := strconv.ParseFloat(string(regexp.MustCompile(`averageValue: "(.*)"`).FindSubmatch(manifests)[1]), 64)
		if err != nil {
			t.Fatal(err)
		}
		for current := 3; current <= most; current++ {
			up := int(math.Ceil(float64(current) * 0.70 / 0.55)) // the planner's smallest step
			for _, wanted := range []int{current - 1, current, up} {
				if got := autoscaled(current, wanted, target); min(got, most) != min(wanted, most) {
					t.Errorf("with at most %d brokers, %d become %d, want %d", most, current, got, wanted)
				}
			}
		}
	}
}

// autoscaled returns the number of pods that a HorizontalPodAutoscaler with the default tolerance
// chooses. Source: GetExternalPerPodMetricReplicas of Kubernetes.
func autoscaled(current, metric int, target float64) int {
	if math.Abs(1-float64(metric)/(target*float64(current))) <= 0.1 {
		return current
	}
	return int(math.Ceil(float64(metric) / target))
}
