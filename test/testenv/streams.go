package testenv

import (
	"context"
	_ "embed"
)

//go:embed streams/pom.xml
var streamsPOM []byte

// StreamsTestJars returns the folder with Kafka Streams and the programs of its system tests.
func StreamsTestJars(ctx context.Context) (string, error) {
	return Jars(ctx, "streams-tests", streamsPOM)
}
