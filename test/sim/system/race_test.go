//go:build slow && race

package system

// The race detector makes a run several times slower.
func init() { runLimit *= 4 }
