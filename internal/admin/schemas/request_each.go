package schemas

import (
	"context"

	"golang.org/x/sync/errgroup"
)

// RequestEach returns the results of request for all keys, in their order, or the first error and
// no results. At most limit requests are in flight.
func RequestEach[K, T any](ctx context.Context, limit int, keys []K, request func(context.Context, K) (T, error)) ([]T, error) {
	results := make([]T, len(keys))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(limit)
	for i, key := range keys {
		group.Go(func() (err error) {
			results[i], err = request(ctx, key)
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	return results, nil
}
