package controller

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

func TestTableOptionsNeedLevel3(t *testing.T) {
	for level, want := range map[protocol.OttlaVersion]int16{protocol.OttlaVersion2: kerr.UnsupportedVersion.Code, protocol.OttlaVersion3: 0} {
		delta := metadata.NewDelta(metadata.Empty)
		if err := delta.Replay(metadata.OttlaVersionRecord(level)); err != nil {
			t.Fatal(err)
		}
		img := delta.Apply(1, 1)
		for _, spec := range []protocol.TableSpec{{Values: protocol.JSONValues}, {RetentionMs: dayMs}, {HistoryMs: 60_000}} {
			spec.Mode, spec.Upkeep = protocol.TableAppend, true
			if code, _ := codeOf(checkTableOptions(img, spec)); code != want {
				t.Errorf("at level %d, %+v gets the error code %d, want %d", level, spec, code, want)
			}
		}
	}
}
