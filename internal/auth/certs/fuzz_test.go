package certs

import (
	"encoding/hex"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"
)

// FuzzDistinguishedName has what a stranger's certificate can bring.
func FuzzDistinguishedName(f *testing.F) {
	names, err := os.ReadFile("testdata/names.txt")
	if err != nil {
		f.Fatal(err)
	}
	for line := range strings.Lines(string(names)) {
		der, _, _ := strings.Cut(line, "\t")
		b, err := hex.DecodeString(der)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	rules, err := parseRules("RULE:^CN=(.*?),O=(.*?)$/$2@$1/L,RULE:^.*UID=([^,]*).*$/$1/,DEFAULT")
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, der []byte) {
		name, err := DistinguishedName(der)
		if err != nil {
			return
		}
		if !utf8.ValidString(name) || strings.ContainsRune(name, 0) {
			t.Errorf("%x is printed as %q", der, name)
		}
		if _, err := mapName(rules, name); err != nil {
			t.Error(err)
		}
	})
}

// FuzzStores has files that are damaged, or something else.
func FuzzStores(f *testing.F) {
	files, err := filepath.Glob("testdata/*.[jp][ke1][sm2]")
	if err != nil || len(files) < 5 {
		f.Fatal(files, err)
	}
	for _, file := range files {
		b, err := os.ReadFile(file)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		kind, err := formatOf(data, "store")
		if err != nil {
			return
		}
		if private, found, err := kind.keys(data, password, password); err == nil {
			_, _ = new(Store).own(private, found)
		}
		_, _, _ = kind.trusted(data, password)
	})
}

func FuzzRules(f *testing.F) {
	for _, rules := range []string{"DEFAULT", "RULE:^CN=(.*?),OU=(.*)$/$1@$2/L, DEFAULT", `RULE:\/(a)/$12\$/U`} {
		f.Add(rules, "CN=a,OU=b")
	}
	f.Fuzz(func(t *testing.T, text, name string) {
		if rules, err := parseRules(text); err == nil {
			_, _ = mapName(rules, name)
		}
	})
}
