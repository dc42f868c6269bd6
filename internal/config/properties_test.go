package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestUTF8WithoutMark checks that such a value is read as Kafka reads it, or is refused.
func TestUTF8WithoutMark(t *testing.T) {
	t.Chdir(t.TempDir())
	const file = "server.properties"
	write := func(name, text string) {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, key := range []string{"log.dirs", "ssl.keystore.location", "sasl.password"} {
		write(file, key+"=münchen\n")
		if _, err := ReadProperties(file); err == nil || !strings.Contains(err.Error(), "line 1: "+key+" has UTF-8") {
			t.Errorf("%s: got %v", key, err)
		}
	}
	write(file, "log.dirs=m\\u00fcnchen,k\\u00c3\\u00b6ln\nssl.key.password=ä\nbroker.rack=${file:racks:own}\n")
	write("racks", "own=zürich\n")
	got, err := ReadProperties(file)
	if err != nil || got["log.dirs"] != "münchen,kÃ¶ln" || got["ssl.key.password"] != "Ã¤" {
		t.Errorf("got %q, %v", got, err)
	}
	c, err := Parse(Sources{File: file})
	if err != nil {
		t.Fatal(err)
	}
	if rack := c.String("broker.rack"); rack != "zürich" {
		t.Errorf("the provider gives %q", rack)
	}
	var ambiguous []string
	for _, w := range c.Warnings() {
		if strings.Contains(w.String(), "has UTF-8") {
			ambiguous = append(ambiguous, w.String())
		}
	}
	if len(ambiguous) != 1 || !strings.Contains(ambiguous[0], "ssl.key.password: has UTF-8 on line 2") || !strings.Contains(ambiguous[0], file) {
		t.Errorf("warnings: %q", ambiguous)
	}
}

// TestAuthorizerInAnyEncoding checks that the first key of a file takes effect.
func TestAuthorizerInAnyEncoding(t *testing.T) {
	const class = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	const text = "authorizer.class.name=" + class + " \r\n"
	file := filepath.Join(t.TempDir(), "server.properties")
	for _, data := range []string{"\ufeff" + text, "\xff\xfe" + strings.Join(strings.Split(text, ""), "\x00") + "\x00"} {
		if err := os.WriteFile(file, []byte(data), 0o600); err != nil {
			t.Fatal(err)
		}
		c, err := Parse(Sources{File: file})
		if err != nil {
			t.Fatal(err)
		}
		if got := c.String("authorizer.class.name"); got != class {
			t.Errorf("%q: got %q", data, got)
		}
	}
}

func TestLoginOptionMustBeText(t *testing.T) {
	_, err := ParseLoginFile("// f\xfcr Kafka\nKafkaServer {\nM required user_a=\"p\xe4ss\";\n};")
	if err == nil || !strings.HasPrefix(err.Error(), "line 3: an option is not valid UTF-8") {
		t.Errorf("got %v", err)
	}
}
