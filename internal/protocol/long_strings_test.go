package protocol

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestLongStrings(t *testing.T) {
	message := "no such topic: " + strings.Repeat("ü", maxString/2)
	for _, version := range []int16{1, 7} { // before and with compact strings
		req := &kmsg.CreateTopicsRequest{Version: version, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: message}}}
		if frame := AppendRequest([]byte("before"), req, 1, nil); frame != nil {
			t.Errorf("version %d: a request with a long string has %d bytes", version, len(frame))
		}
		resp := &kmsg.CreateTopicsResponse{Version: version, Topics: []kmsg.CreateTopicsResponseTopic{{Topic: "a", ErrorCode: 17, ErrorMessage: &message}, {Topic: "b"}}}
		_, parsed, err := ParseResponse(AppendResponse([]byte("before"), resp, 1)[len("before")+4:], req)
		if err != nil {
			t.Fatal(err)
		}
		got := parsed.(*kmsg.CreateTopicsResponse).Topics
		kept, isMarked := strings.CutSuffix(*got[0].ErrorMessage, "…")
		if !isMarked || !strings.HasPrefix(message, kept) || len(kept) < maxString-10 || got[0].ErrorCode != 17 || got[1].Topic != "b" {
			t.Errorf("version %d: the message has %d bytes, and the code is %d", version, len(*got[0].ErrorMessage), got[0].ErrorCode)
		}
		if len(message) <= maxString {
			t.Error("the source of the message was truncated")
		}
	}
}
