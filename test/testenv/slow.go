package testenv

import "testing"

// Slow skips a test that takes a second or more, unless the build tag slow is set.
func Slow(t *testing.T) {
	t.Helper()
	if !slow {
		t.Skip("slow tests need -tags slow")
	}
}

// Long is [Slow], and also skips the test with -short, which CI gives the race detector. It is for
// a test that has no goroutines, or whose goroutines a faster test runs too.
func Long(t *testing.T) {
	t.Helper()
	if Sampled() {
		t.Skip("long tests need -tags slow, without -short")
	}
}

// Sampled reports whether an exhaustive test runs only a sample of its cases. It runs all with the
// build tag slow, unless -short is set.
func Sampled() bool { return !slow || testing.Short() }

// Stride returns the step from one case of an exhaustive test to the next: n if [Sampled], else 1.
func Stride(n int) int {
	if Sampled() {
		return n
	}
	return 1
}
