package admin

import (
	"testing"

	"ottla/internal/base/uuid"
)

func TestRestartEvidence(t *testing.T) {
	first, second := uuid.UUID{1}, uuid.UUID{2}
	for _, test := range []struct {
		name string
		seen observation
		want string
	}{
		{"a restart", observation{before: first, now: second}, ByIncarnation},
		{"no restart", observation{before: first, now: first, final: true}, ""},
		{"an upgrade from 0.9.0", observation{now: second, held: true, closed: true}, ByIncarnation},
		{"a broker goes back to 0.9.0", observation{before: first}, ByIncarnation},
		{"a restart of 0.9.0", observation{held: true, closed: true}, ByConnection},
		{"no restart of 0.9.0", observation{held: true, final: true}, ""},
		{"a controller of 0.9.0 out of reach", observation{}, ByNothing},
		{"a controller is yet to register", observation{before: first, now: first, held: true, closed: true}, ""},
		{"a controller goes back to 0.9.0", observation{before: first, now: first, held: true, closed: true, final: true}, ByConnection},
		{"no restart of a controller", observation{before: first, now: first, held: true, final: true}, ""},
	} {
		if got := test.seen.evidence(); got != test.want {
			t.Errorf("%s: evidence %q, want %q", test.name, got, test.want)
		}
	}
}
