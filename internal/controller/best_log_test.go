package controller

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

// TestBestLog: three replicas with min.insync.replicas=2, of which 2 and 3 are members. A log is
// written as its epochs with their start offsets and then its end, such as "0@0 4@7 ..9".
func TestBestLog(t *testing.T) {
	const timeout, waits = 20 * time.Second, -1
	skips1 := &metadata.Lineage{LeaderEpoch: 2, Epochs: []int32{0}}
	for _, test := range []struct {
		name     string
		logs     [3]string // of brokers 1 to 3; empty if there is no report
		waited   time.Duration
		volatile bool // acks are not durable
		reverses bool // a mirror has the replicas truncated
		lineage  *metadata.Lineage
		want     int32
	}{
		{name: "the longest", logs: [3]string{"", "0@0 ..9", "0@0 ..5"}, want: 2},
		{name: "the later epoch before the length", logs: [3]string{"", "0@0 ..9", "0@0 1@4 ..5"}, want: 3},
		{name: "of equals the first", logs: [3]string{"0@0 ..9", "0@0 ..9", "0@0 ..9"}, want: 2},
		{name: "all records deleted, but the furthest", logs: [3]string{"", "3@0 ..5", "..9"}, want: 3},

		{name: "a member is absent", logs: [3]string{"0@0 ..9", "0@0 ..9", ""}, waited: timeout - 1, want: waits},
		{name: "a member stays absent", logs: [3]string{"0@0 ..9", "0@0 ..9", ""}, waited: timeout, want: 2},
		{name: "a member stays absent, without durable acks", logs: [3]string{"0@0 ..9", "0@0 ..9", ""}, waited: time.Hour, volatile: true, want: waits},
		{name: "all members, without durable acks", logs: [3]string{"", "0@0 ..8", "0@0 ..9"}, volatile: true, want: 3},
		{name: "one report alone", logs: [3]string{"", "0@0 ..9", ""}, waited: 5*time.Minute - 1, want: waits},
		{name: "one report alone, for long", logs: [3]string{"", "0@0 ..9", ""}, waited: 5 * time.Minute, want: 2},

		{name: "only an outsider", logs: [3]string{"0@0 ..9", "", ""}, waited: time.Hour, want: waits},
		{name: "an outsider that has diverged", logs: [3]string{"0@0 1@4 ..20", "0@0 ..9", "0@0 ..9"}, want: 2},
		{name: "a replica that contains an old copy", logs: [3]string{"0@0 1@7 ..9", "0@0 ..5", ""}, waited: timeout, want: 1},
		{name: "a replica that has deleted all of an old copy", logs: [3]string{"1@5 ..9", "0@0 ..5", ""}, waited: timeout, want: 1},
		{name: "an outsider that has diverged after its log start", logs: [3]string{"1@4 ..9", "0@0 ..5", ""}, waited: timeout, want: 2},
		{name: "an outsider against empty logs", logs: [3]string{"0@0 ..9", "..0", "..0"}, want: 1},
		{name: "the same, if a reversal has emptied them", logs: [3]string{"0@0 ..9", "..0", "..0"}, reverses: true, want: 2},

		{name: "an old copy whose tail was truncated", logs: [3]string{"", "0@0 1@4 ..6", "0@0 ..9"}, lineage: skips1, want: 3},
		{name: "a tail that is yet to be truncated, and an old copy", logs: [3]string{"", "0@0 ..2", "0@0 1@4 ..6"}, lineage: skips1, want: 3},
		{name: "a batch after the lineage", logs: [3]string{"", "0@0 ..9", "0@0 1@4 3@6 ..7"}, lineage: skips1, want: 3},

		{name: "an old copy with a doubted batch", logs: [3]string{"", "0@0 ..4 doubted", "0@0 ..5"}, want: 3},
		{name: "a doubted batch breaks a tie", logs: [3]string{"", "0@0 ..4", "0@0 ..4 doubted"}, want: 3},
		{name: "an outsider against a doubted batch", logs: [3]string{"0@0 ..9", "0@0 ..4 doubted", ""}, waited: timeout, want: 1},
		{name: "the same, without durable acks", logs: [3]string{"0@0 ..9", "0@0 ..4 doubted", "0@0 ..4"}, volatile: true, want: 2},

		{name: "intact before incomplete", logs: [3]string{"", "0@0 ..9 incomplete", "0@0 ..9"}, want: 3},
		{name: "incomplete, but the longest", logs: [3]string{"", "0@0 ..9 incomplete", "0@0 ..5"}, want: 2},
		{name: "the longest has a hole", logs: [3]string{"", "0@0 ..9 corrupt", "0@0 ..5"}, want: 3},
		{name: "the longest has a hole, without durable acks", logs: [3]string{"", "0@0 ..9 corrupt", "0@0 ..5"}, volatile: true, want: 2},
		{name: "incomplete, and a member is absent", logs: [3]string{"0@0 ..1", "0@0 ..9 incomplete", ""}, waited: time.Hour, want: waits},
		{name: "all incomplete", logs: [3]string{"0@0 ..1", "0@0 ..4 incomplete", "0@0 ..5 incomplete"}, want: 3},
		{name: "all incomplete, and an outsider is absent", logs: [3]string{"", "0@0 ..4 incomplete", "0@0 ..5 incomplete"}, waited: time.Hour, want: waits},
		{name: "all incomplete, and an outsider has more", logs: [3]string{"0@0 ..9", "0@0 ..4 incomplete", "0@0 ..5 incomplete"}, waited: time.Hour, want: waits},
		{name: "a member has no log", logs: [3]string{"", "0@0 ..9", "..-1 incomplete"}, want: 2},
		{name: "no member has a log", logs: [3]string{"..-1 incomplete", "..-1 incomplete", "..-1 incomplete"}, waited: time.Hour, want: waits},
	} {
		b := ballot{replicas: []int32{1, 2, 3}, members: []int32{2, 3}, minISR: 2, waited: test.waited, timeout: timeout, reversing: test.reverses}
		for i, log := range test.logs {
			if log != "" {
				r := report{broker: int32(i + 1), LogEnd: parseLogEnd(t, log)}
				r.DurableAcks = !test.volatile
				b.reports = append(b.reports, r.within(test.lineage))
			}
		}
		got := int32(waits)
		if winner, ok := b.winner(); ok {
			got = winner.broker
		}
		if got != test.want {
			t.Errorf("%s: elected %d, want %d", test.name, got, test.want)
		}
	}
}

func parseLogEnd(t *testing.T, text string) (log protocol.LogEnd) {
	integer := func(s string) int64 {
		n, err := strconv.ParseInt(s, 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	for word := range strings.FieldsSeq(text) {
		if epoch, start, ok := strings.Cut(word, "@"); ok {
			log.Epochs = append(log.Epochs, protocol.LogEndEpoch{Epoch: int32(integer(epoch)), StartOffset: integer(start)})
		} else if end, ok := strings.CutPrefix(word, ".."); ok {
			log.EndOffset = integer(end)
		} else if word == "doubted" {
			log.Doubted = true
		} else {
			log.Incomplete, log.Corrupt = true, word == "corrupt"
		}
	}
	log.StartOffset = log.EndOffset
	if len(log.Epochs) > 0 {
		log.StartOffset = log.Epochs[0].StartOffset
	}
	return log
}
