package console

import (
	"maps"
	"slices"
)

// ChangeRoutes returns the paths of all changes.
func ChangeRoutes() []string { return slices.Sorted(maps.Keys(changeRoutes(nil, nil))) }
