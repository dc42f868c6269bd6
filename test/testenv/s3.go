package testenv

import "context"

// Versitygw returns the path of an S3 server that keeps its objects in a directory.
func Versitygw(ctx context.Context) (string, error) {
	return GoProgram(ctx, "github.com/versity/versitygw/cmd/versitygw@v1.8.0")
}
