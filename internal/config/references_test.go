package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// writeFile writes a file below dir, and returns its path.
func writeFile(t *testing.T, dir, name, text string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// wantError checks that err contains want, or is nil if want is empty.
func wantError(t *testing.T, what any, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("%v: the error is %v, want %q", what, err, want)
	}
}

func TestResolveReferences(t *testing.T) {
	dir := t.TempDir()
	file := writeFile(t, dir, "secrets.properties", "pw=from ${a:file}\n")
	writeFile(t, dir, "pw", "from a directory\n")
	const fileClass = "config.providers.s.class=org.apache.kafka.common.config.provider.FileConfigProvider"
	for _, test := range []struct{ text, setting, want, refusal string }{
		{text: "a${env:PW}b${env:PW}", want: "asecretbsecret"},
		{text: "${file:" + file + ":pw}", want: "from ${a:file}"},
		{text: "${dir:" + dir + ":pw}", want: "from a directory"},
		{text: "${s:" + file + ":pw}", setting: fileClass, want: "from ${a:file}"},
		{text: "$PW {x} ${", want: "$PW {x} ${"},
		{text: "${env:PW}", setting: "config.providers.env.param.allowlist.pattern=P.", want: "secret"},
		{text: "${dir:" + dir + ":pw}", setting: "config.providers.dir.param.allowed.paths=/other," + dir, want: "from a directory"},
		{text: "${PW}", refusal: "write ${env:PW}"},
		{text: "${PW:-default}", refusal: "there is no provider PW"},
		{text: "${vault:a:b}", refusal: "k: ${vault:a:b}: there is no provider vault"},
		{text: "${file:" + file + ":pw}", setting: "config.providers.file.class=a.Decrypt", refusal: "the Java class a.Decrypt"},
		{text: "${file:" + file + ":other}", refusal: "has no key other"},
		{text: "${env:OTTLA_NO_SUCH_VARIABLE}", refusal: "the environment has no OTTLA_NO_SUCH_VARIABLE"},
		{text: "${env:PW}", setting: "config.providers.env.param.allowlist.pattern=P", refusal: "does not allow PW"},
		{text: "${file:" + file + ":pw}", setting: "config.providers.file.param.allowed.paths=" + dir + "x", refusal: "does not allow " + file},
	} {
		name, value, _ := strings.Cut(test.setting, "=")
		got, err := ResolveReferences(map[string]string{"k": test.text, name: value}, []string{"PW=secret"})
		wantError(t, test.text, err, test.refusal)
		if got["k"] != test.want {
			t.Errorf("%s is %q, want %q", test.text, got["k"], test.want)
		}
	}
	const rule = "RULE:^CN=(?<name>.*)$/${name}/"
	if got := set(t, "ssl.principal.mapping.rules="+rule).String("ssl.principal.mapping.rules"); got != rule {
		t.Errorf("the rule is %q", got)
	}
}

func TestSystemPropertiesInLoginFile(t *testing.T) {
	dir := t.TempDir()
	writeFile(t, dir, "jaas.conf", `KafkaServer { a.PlainLoginModule required username="n" password="${PW}" user_n="<${PW}>"; };`)
	file := "-DDIR=" + dir + " -D" + loginFile + "=${DIR}${/}jaas.conf"
	for _, test := range []struct {
		env           []string
		want, refusal string
	}{
		{env: []string{"KAFKA_OPTS=-Xmx1g " + file + " -DPW=old -DPW=a=b"}, want: "a=b"},
		{env: []string{`KAFKA_OPTS="` + file + ` -DPW=a"`}, want: "a"},
		{env: []string{"EXTRA_ARGS=" + file, `JAVA_TOOL_OPTIONS=-DPW="a b"`}, want: "a b"},
		{env: []string{"KAFKA_OPTS=" + file + " -DPW=a", "JAVA_TOOL_OPTIONS=-DPW=b"}, want: "a"},
		{env: []string{"KAFKA_OPTS=-DPW=a -D" + loginFile + "==file:" + dir + "/jaas.conf"}, want: "a"},
		{env: []string{"KAFKA_OPTS=" + file, "PW=a"}, refusal: "entry KafkaServer, option password: ${PW} is not set as a system property; add -DPW=… to KAFKA_OPTS"},
		{env: []string{"KAFKA_OPTS=" + file + " -DPW="}, refusal: "${PW} is empty"},
		{env: []string{"KAFKA_OPTS=-D" + loginFile + "=${DIR}/jaas.conf"}, refusal: "${DIR} is not set as a system property"},
	} {
		c, err := Parse(Sources{Env: test.env, Set: []string{"listeners=SASL_PLAINTEXT://:1,CONTROLLER://:2", "security.inter.broker.protocol=SASL_PLAINTEXT",
			"listener.security.protocol.map=SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT", "sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.inter.broker.protocol=PLAIN"}})
		if wantError(t, test.env, err, test.refusal); err != nil {
			continue
		}
		got, err := c.WithDynamic(map[string]string{loginFile: "/other"}, nil).Login("SASL_PLAINTEXT", "PLAIN")
		want := map[string]string{"username": "n", "password": test.want, "user_n": "<" + test.want + ">"}
		if diff := cmp.Diff(want, got.Options); err != nil || diff != "" {
			t.Errorf("%q: %v\n%s", test.env, err, diff)
		}
	}
}

func TestDynamicReferenceIsNoPassword(t *testing.T) {
	const key = "listener.name.plaintext.plain.sasl.jaas.config"
	change := map[string]string{key: `a.PlainLoginModule required user_a="${env:PW}";`}
	wantError(t, change, Default().ValidateBroker(change, true), "is resolved only in the broker's file")
	if m, err := Default().WithDynamic(change, nil).Login("PLAINTEXT", "PLAIN"); err != nil || len(m.Options) > 0 {
		t.Errorf("a stored reference gives %v, %v", m, err)
	}
}

// FuzzSystemProperties: no options and no text make the readers panic.
func FuzzSystemProperties(f *testing.F) {
	f.Add(`"-Da=b" -Dc='d e'`, "${a}${/}${")
	f.Fuzz(func(_ *testing.T, options, text string) {
		_, _ = ReadSystemProperties([]string{"KAFKA_OPTS=" + options, "JAVA_TOOL_OPTIONS=" + options}).expand(text)
	})
}
