package main

import (
	"bytes"
	"os"
	"reflect"
	"testing"

	"ottla/internal/auth/certs"
)

// Only a main package can make crypto/x509 accept such a certificate.
func TestNegativeSerialNumber(t *testing.T) {
	if _, err := certs.Load(certs.Settings{"ssl.truststore.location": "../../internal/auth/certs/testdata/negative-serial.pem"}); err != nil {
		t.Error(err)
	}
}

type probe struct{}

func (probe) NeverCalled() {}

// If any code of the command finds methods by reflection, as text/template does, the linker keeps
// all exported methods, and the binary grows by a fifth. To find that code, build with
// -ldflags=-dumpdep and search for ReflectMethod.
func TestLinkerRemovesUnusedMethods(t *testing.T) {
	t.Logf("main is at %p", main) // links the whole command into the test
	path, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	binary, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	// The name is put together here, so that only the table of functions can have it.
	if method := reflect.ValueOf(probe{}).Type().Name() + ".NeverCalled"; bytes.Contains(binary, []byte(method)) {
		t.Errorf("the binary has %s, which nothing calls", method)
	}
}
