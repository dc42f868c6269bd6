package history

import (
	"slices"
	"testing"
)

func TestTranscript(t *testing.T) {
	type records = []Record
	a, b, c := Record{0, 0, 1}, Record{0, 2, 2}, Record{1, 0, 0}
	for name, test := range map[string]struct {
		acknowledged, read, log records
		want                    []Kind
	}{
		"unacknowledged and read twice": {records{a, c}, records{a, b, b, c}, records{a, b, c}, nil},
		"lost tail":                     {records{a, b}, records{a}, records{a}, []Kind{Lost}},
		"other offset":                  {records{{0, 1, 2}}, records{b}, records{b}, []Kind{Moved}},
		"written twice":                 {nil, records{a, {0, 1, 1}}, records{a, {0, 1, 1}}, []Kind{Doubled}},
		"out of order":                  {nil, records{a, {0, 1, 0}}, records{a, {0, 1, 0}}, []Kind{Reordered}},
		"offset used again":             {nil, records{a}, records{{0, 0, 7}}, []Kind{Vanished, Skipped}},
		"idle group":                    {records{a}, nil, records{a}, []Kind{Skipped}},
	} {
		transcript := Transcript{test.acknowledged, map[string][]Record{"g": test.read}, test.log}
		var got []Kind
		for _, anomaly := range transcript.Check() {
			got = append(got, anomaly.Kind)
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}
