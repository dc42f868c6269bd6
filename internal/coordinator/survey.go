package coordinator

import "context"

// survey asks all partitions that this broker leads, without asking for permission. It leaves out
// those that are being loaded, and those that have not answered when ctx ends.
func survey[T, Op any](ctx context.Context, r partitionRunner[Op], op Op) (all []T) {
	partitions := r.Partitions()
	parts := make(chan any, len(partitions)) // with room for all, so that none waits
	for _, p := range partitions {
		r.Enqueue(p, op, func(response any, _ error) { parts <- response })
	}
	for range partitions {
		select {
		case part := <-parts:
			if status, ok := part.(T); ok {
				all = append(all, status)
			}
		case <-ctx.Done():
			return all
		}
	}
	return all
}
