// Package rapidseed gives property tests a fixed seed, so that go test draws the same cases in each
// run. Every package whose tests use rapid imports it for that effect, and test/lint checks that.
//
// RAPID_SEED and the flag -rapid.seed override the seed. With 0, which `make hunt` sets, rapid
// draws a new one for each test.
package rapidseed

import (
	"flag"
	"os"

	_ "pgregory.net/rapid" // defines the flag
)

func init() {
	if _, set := os.LookupEnv("RAPID_SEED"); set {
		return
	}
	if err := flag.Set("rapid.seed", "1"); err != nil {
		panic(err)
	}
}
