//go:build slow && race

package acceptance

// raceFactor is large because the race detector keeps five to ten shadow bytes for each byte that
// is used (go.dev/doc/articles/race_detector).
const raceFactor = 10
