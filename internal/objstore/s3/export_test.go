package s3

import (
	"context"
	"testing"
	"time"

	"ottla/internal/objstore"
)

// SetMaxSilence sets maxSilence for the stores that a test opens.
func SetMaxSilence(t *testing.T, d time.Duration) {
	was := maxSilence
	maxSilence = d
	t.Cleanup(func() { maxSilence = was })
}

// HostOf returns the host to which an S3 store would send requests. It sends none, provided that
// the store's URL names a region.
func HostOf(ctx context.Context, store objstore.Store) (string, error) {
	s := store.(*bucketStore)
	client, err := s.connect(ctx)
	if err != nil {
		return "", err
	}
	u, err := client.PresignedGetObject(ctx, s.bucket, "a", time.Minute, nil)
	if err != nil {
		return "", err
	}
	return u.Host, nil
}
