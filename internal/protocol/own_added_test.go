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

// An empty array that would end its message is written if an added field follows.
func TestAddedFieldFollowsOmittedArray(t *testing.T) {
	for _, factors := range [][]int16{nil, {3}} {
		sent := &ReportMirrorRequest{Steps: []MirrorStep{{Flaws: MirrorFlaws{MissedBelow: 7}}}, ReplicationFactors: factors}
		req, err := Decode(RequestHeader{Key: ReportMirrorKey}, sent.AppendTo(nil))
		if err != nil {
			t.Fatal(err)
		}
		if got := req.(*ReportMirrorRequest); !slices.Equal(got.Steps, sent.Steps) || !slices.Equal(got.ReplicationFactors, factors) {
			t.Errorf("got %+v, want %+v", got, sent)
		}
	}
}

func TestOmittedArrayIsChecked(t *testing.T) {
	body := append(new(ReportMirrorRequest).AppendTo(nil), 0x7f, 0, 0, 0, 0, 3)
	if _, err := Decode(RequestHeader{Key: ReportMirrorKey}, body); err == nil {
		t.Error("an array that is longer than the request is accepted")
	}
}
