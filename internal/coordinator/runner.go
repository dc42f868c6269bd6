package coordinator

import (
	"ottla/internal/coordinator/runner"
	"ottla/internal/metadata"
)

// A partitionRunner is a *[runner.Runner]. As a field of that generic type, its methods would be
// compiled again in each package that uses a coordinator.
type partitionRunner[Op any] interface {
	Configure(s runner.Settings)
	Apply(delta *metadata.Delta, img *metadata.Image)
	Image() *metadata.Image
	Submit(partition int32, op Op, done func(response any, err error))
	Enqueue(partition int32, op Op, done func(response any, err error))
	Partitions() []int32
	Close()
}
