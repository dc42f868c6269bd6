// Command ottla is the broker and its command line in one binary; see `ottla --help`.
package main

import (
	"os"

	// Mozilla's root certificates, for a system that has none, such as the container image.
	_ "golang.org/x/crypto/x509roots/fallback"

	"ottla/internal/cli"
)

func main() { os.Exit(cli.Main()) }
