package protocol

import (
	"bytes"
	"reflect"
	"slices"
	"testing"
)

// Each of three releases reads the messages of the others, as far as it knows their fields.
func TestAddedFields(t *testing.T) {
	type first struct {
		Items []struct{ A, Z int16 }
	}
	type secondItem struct {
		A int16
		B []string `json:"b" own:"added"`
		Z int16
	}
	type second struct{ Items []secondItem }
	type third struct {
		C     bool `own:"added"`
		Items []secondItem
	}
	released := appendOwn(nil, &first{[]struct{ A, Z int16 }{{1, 2}, {3, 4}}})
	items := []secondItem{{1, nil, 2}, {3, nil, 4}}
	if got := appendOwn(nil, &third{Items: items}); !bytes.Equal(got, released) {
		t.Errorf("without added fields the message is %x, want %x", got, released)
	}
	items[1].B = []string{"b"}
	extended := appendOwn(nil, &third{true, items})
	for _, want := range []any{&first{[]struct{ A, Z int16 }{{1, 2}, {3, 4}}}, &second{items}, &third{true, items}} {
		got := reflect.New(reflect.TypeOf(want).Elem()).Interface()
		if err := readOwn(extended, got); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
	}
	for n := len(released) + 1; n < len(extended); n++ {
		if readOwn(extended[:n], new(third)) == nil {
			t.Errorf("%d of %d bytes are taken for the whole", n, len(extended))
		}
	}
}

func TestAddedFieldFollowsOptionalArray(t *testing.T) {
	type message struct {
		A int64   `own:"added"`
		B []int16 `own:"optional"`
	}
	for _, want := range []message{{A: 1}, {B: []int16{2}}, {1, []int16{2}}} {
		var got message
		if err := readOwn(appendOwn(nil, &want), &got); err != nil || got.A != want.A || !slices.Equal(got.B, want.B) {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
	}
}
