package main

import (
	"archive/tar"
	"bytes"
	"crypto/x509"
	"io"
	"os"
	"path/filepath"
	"testing"
)

func TestImageHasRootCertificates(t *testing.T) {
	program := filepath.Join(t.TempDir(), "ottla")
	if err := os.WriteFile(program, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	files, err := root(program)
	if err != nil {
		t.Fatal(err)
	}
	for r := tar.NewReader(bytes.NewReader(files)); ; {
		h, err := r.Next()
		if err != nil {
			t.Fatalf("no %s: %v", rootsFile, err)
		}
		if h.Name != rootsFile {
			continue
		}
		text, err := io.ReadAll(r)
		if n := bytes.Count(text, []byte("BEGIN CERTIFICATE")); err != nil || n < 100 || !x509.NewCertPool().AppendCertsFromPEM(text) {
			t.Errorf("%d certificates, %v", n, err)
		}
		return
	}
}
