package debugbundle

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla"
	"ottla/internal/admin"
	"ottla/test/testenv"
)

// planted stands wherever there may be a secret.
const planted = "hunter2"

// TestMain shortens the profiles of the CPU.
func TestMain(m *testing.M) {
	pages["cpu.pprof"] += "?seconds=1"
	m.Run()
}

// start starts a node with secrets in its settings, and returns it with its client.
func start(t *testing.T) (*ottla.Broker, *kgo.Client) {
	t.Helper()
	broker, err := ottla.Start(t.Context(), ottla.Config{Dir: filepath.Join(t.TempDir(), "data"), Properties: map[string]string{
		"ottla.console.listener": "127.0.0.1:0",
		"ssl.keystore.password":  planted, "ssl.key.password": planted, "delegation.token.secret.key": planted,
		"sasl.oauthbearer.client.credentials.client.secret": planted, "sasl.oauthbearer.client.credentials.client.id": planted,
		"our.own.plugin": planted, "ottla.remote.url": "s3://me:" + planted + "@bucket/prefix?token=" + planted,
	}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := broker.Close(); err != nil {
			t.Error(err)
		}
	})
	client, err := kgo.NewClient(append(admin.ClientOptions(ottla.Version), kgo.SeedBrokers(broker.Addr()), kgo.AllowAutoTopicCreation())...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return broker, client
}

// TestNoSecrets: secrets are planted in settings, records, offsets and files. The bundle has all
// that a maintainer looks for, and none of them.
func TestNoSecrets(t *testing.T) {
	testenv.Slow(t)
	broker, client := start(t)
	secret := []byte(planted)
	record := &kgo.Record{Topic: "hello", Key: secret, Value: secret, Headers: []kgo.RecordHeader{{Key: planted, Value: secret}}}
	if err := client.ProduceSync(t.Context(), record).FirstErr(); err != nil {
		t.Fatal(err)
	}
	admin := kadm.NewClient(client)
	if err := admin.CommitAllOffsets(t.Context(), "readers", kadm.OffsetsFromRecords(*record)); err != nil {
		t.Fatal(err)
	}
	offsets := kadm.Offsets{}
	offsets.Add(kadm.Offset{Topic: "hello", At: 1, LeaderEpoch: -1, Metadata: planted})
	if err := admin.CommitAllOffsets(t.Context(), "readers", offsets); err != nil {
		t.Fatal(err)
	}
	value := planted
	if _, err := admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: "some.other.plugin", Value: &value}}); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	logs := filepath.Join(dir, "logs")
	properties := "log.dirs=" + logs + "\nssl.truststore.password=" + planted + "\nour.plugin=" + planted + "\nssl.keystore.key=" + planted +
		"\nlistener.name.a.plain.sasl.jaas.config=PlainLoginModule required username=\"u\" password=\"" + planted + "\";\n" +
		"sasl.jaas.config=PlainLoginModule required username=\"u\" password=\"" + planted + "\";\nsasl.kerberos.service.name=" + planted + "\n"
	file := filepath.Join(dir, "server.properties")
	if err := errors.Join(os.WriteFile(file, []byte(properties), 0o600), os.Mkdir(logs, 0o700), os.WriteFile(filepath.Join(logs, "keystore.jks"), secret, 0o600)); err != nil {
		t.Fatal(err)
	}
	b := Collect(t.Context(), Options{Version: "ottla 1", Client: client, Consoles: []string{strings.TrimPrefix(broker.ConsoleURL(), "http://")}, Paths: []string{file, logs}})
	files := read(t, b)
	for name, text := range files {
		if strings.Contains(text, planted) {
			at := strings.Index(text, planted)
			t.Errorf("%s has a secret: %s", name, text[max(0, at-200):at+len(planted)])
		}
	}
	for name, want := range map[string]string{
		"version.txt": "ottla 1", "README.txt": "node-1/heap.pprof", "cluster/health.json": `"healthy"`, "cluster/quorum.json": `"leader`,
		"cluster/events.jsonl":     `"kind":"node_started"`,
		"cluster/partitions.jsonl": `"topic":"hello"`, "cluster/groups.jsonl": `"readers"`, "cluster/log-dirs.jsonl": `"hello"`,
		"cluster/settings.jsonl": `"some.other.plugin","value":null`, "cluster/brokers.jsonl": `"id":1`, "cluster/status.json": `"cluster_id"`,
		"node-1/settings.jsonl": `"ssl.keystore.password","value":null,"source":"file"`, "node-1/log-levels.jsonl": `"storage"`,
		"node-1/features.json": "metadata.version", "node-1/metrics.txt": "ottla_build_info", "node-1/ready.txt": "ok", "node-1/live.txt": "ok",
		"node-1/recent-warnings.jsonl": "", "node-1/goroutines.txt": "goroutine ", "node-1/cpu.pprof": "", "node-1/heap.pprof": "",
		"node-1/partition-metrics.txt": "hello", "node-1/machine.json": "",
		"files-1/settings.json": `"our.plugin"`, "files-2/files.txt": "keystore.jks",
	} {
		if text, there := files[name]; !there || !strings.Contains(text, want) {
			t.Errorf("%s lacks %q: %.1000s", name, want, text)
		}
	}
}

// TestWithoutBroker: what still answers is there, and the rest is named.
func TestWithoutBroker(t *testing.T) {
	testenv.Slow(t)
	broker, _ := start(t)
	console := strings.TrimPrefix(broker.ConsoleURL(), "http://")
	b := Collect(t.Context(), Options{NoClient: errors.New("nobody answers"), Consoles: []string{console, "127.0.0.1:1"}})
	files := read(t, b)
	if !strings.Contains(files["node-1/goroutines.txt"], "goroutine") {
		t.Errorf("no goroutines in %v", b.Parts)
	}
	for _, want := range []string{"the cluster: nobody answers", "the console at 127.0.0.1:1: "} {
		if !strings.Contains(files["README.txt"], want) {
			t.Errorf("the README does not say %q:\n%s", want, files["README.txt"])
		}
	}
}

// TestBounds: a part that is too long is cut, and one that hangs is left out.
func TestBounds(t *testing.T) {
	b := &Bundle{}
	b.read(t.Context(), source{"long", func(context.Context) ([]byte, error) {
		return bytes.Repeat(append(make([]byte, 1023), 10), 2*maxPartBytes/1024), nil
	}})
	ctx, cancel := context.WithCancel(t.Context())
	hangs := make(chan struct{})
	defer close(hangs)
	b.read(ctx, source{"hanging", func(context.Context) ([]byte, error) { cancel(); <-hangs; return nil, nil }})
	if len(b.Parts) != 1 || b.Parts[0].Bytes > maxPartBytes || len(b.LeftOut) != 2 {
		t.Errorf("parts %v, left out %v", b.Parts, b.LeftOut)
	}
}

func TestScrub(t *testing.T) {
	for text, want := range map[string]string{
		`GET https://me:hunter2@host/a?b=hunter2 HTTP`:            `GET https://****@host/a?**** HTTP`,
		`{"password":"hunter2 too","topic":"a"}`:                  `{"password":****,"topic":"a"}`,
		`sasl.jaas.config=Plain required password="hunter2 too";`: `sasl.jaas.config=**** required password=****;`,
		`AWS_SECRET_ACCESS_KEY=hunter2 next`:                      `AWS_SECRET_ACCESS_KEY=**** next`,
		`{"msg":"x token=\"hunter2\" y"}`:                         `{"msg":"x token=**** y"}`,
		`ottla_requests{api="DescribeDelegationToken"} 3`:         `ottla_requests{api="DescribeDelegationToken"} 3`,
	} {
		if got := string(scrub([]byte(text))); got != want {
			t.Errorf("%s\nbecomes %s\nwant    %s", text, got, want)
		}
	}
}

// read returns the files of a bundle by name. Profiles are unpacked.
func read(t *testing.T, b *Bundle) map[string]string {
	t.Helper()
	var out bytes.Buffer
	if err := b.Write(&out, "bundle"); err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	for in := tar.NewReader(bytes.NewReader(unzip(t, out.Bytes()))); ; {
		h, err := in.Next()
		if err == io.EOF {
			return files
		}
		if err != nil {
			t.Fatal(err)
		}
		data, err := io.ReadAll(in)
		if err != nil {
			t.Fatal(err)
		}
		if isProfile(h.Name) {
			data = unzip(t, data)
		}
		files[strings.TrimPrefix(h.Name, "bundle/")] = string(data)
	}
}

func unzip(t *testing.T, data []byte) []byte {
	t.Helper()
	in, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	plain, err := io.ReadAll(in)
	if err != nil {
		t.Fatal(err)
	}
	return plain
}

// TestSecretOnLineOfItsOwn: a key in PEM whose lines lack their backslashes is read as so many
// names of settings. Such a node does not start, which is when people make a bundle.
func TestSecretOnLineOfItsOwn(t *testing.T) {
	path := filepath.Join(t.TempDir(), "server.properties")
	if err := os.WriteFile(path, []byte("ssl.keystore.key=-----BEGIN\nMIG"+planted+"\nnum.partitons=3\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	text, err := checked(path)
	if text = scrub(text); err != nil || bytes.Contains(text, []byte(planted)) || !bytes.Contains(text, []byte("num.partitons")) {
		t.Errorf("%v: %s", err, text)
	}
}
