//go:build slow && !race

package acceptance

// raceFactor is by how much the race detector multiplies memory; see race_on_test.go.
const raceFactor = 1
