// Java accepts certificates with a negative serial number, so Kafka's clients may have them.
//go:debug x509negativeserial=1

// Command ottla is the broker and its command line in one binary; see `ottla --help`.
package main

import (
	"os"

	"ottla/internal/cli"
	"ottla/internal/objstore"
	"ottla/internal/objstore/azure"
	"ottla/internal/table"
	"ottla/internal/table/writer"
)

func main() {
	objstore.Register("azblob", azure.Open)
	table.Register(writer.New)
	os.Exit(cli.Main())
}
