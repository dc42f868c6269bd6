// Package configtest makes configurations for tests.
package configtest

import (
	"testing"

	"ottla/internal/config"
)

// Parse returns the configuration of a node with these properties. It ends the test if they are
// invalid.
func Parse(t testing.TB, properties map[string]string) *config.Config {
	t.Helper()
	c, err := config.Parse(config.Sources{Properties: properties})
	if err != nil {
		t.Fatal(err)
	}
	return c
}
