//go:build slow

package acceptance

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/sleep"
)

// corruptionIncidents are those in which a disk loses or corrupts bytes.
var corruptionIncidents = []incident{
	{"power-failure", []string{journalFile, "data/t-0/ottla-journal.*.deleted", "data/ottla-ballast"},
		writePowerFailure, checks{"the journal is replayed": checkPowerFailure}},
	{"corrupt-journal", []string{"data/ottla-journal.*.quarantine", "data/t-0/ottla-incomplete"},
		writeCorruptJournal, checks{"the log is incomplete": checkIncomplete, "the journal expires": checkQuarantinedJournal}},
	{"corrupt-batches", []string{
		"data/torn-0/*.log.1-2.torn", "data/lost-0/*.log.1-2.torn", "data/tail-0/*.quarantine", "data/tail-0/ottla-truncated.*", "data/txn-0/ottla-unresolved-*",
	}, writeCorruptBatches, checks{
		"gaps":         func(t *testing.T, s site) { checkGaps(t, s, "torn", "lost") },
		"a truncation": checkTruncation, "an unresolved transaction": checkUnresolved,
	}},
	{"skipped-batch", []string{"data/t-0/ottla-skipped-1-2"}, writeSkipped, checks{"a retry is recognized": checkSkipped}},
	{"checksums", []string{
		"data/log-start-offset-checkpoint.tmp", "data/recovery-point-offset-checkpoint.tmp", "data/replication-offset-checkpoint.tmp",
		"data/cleaner-offset-checkpoint.tmp", "data/ottla-scrub-checkpoint", "data/ottla-scrub-checkpoint.tmp",
		"data/t-0/partition.metadata.tmp", "data/t-0/leader-epoch-checkpoint.tmp", "data/t-0/ottla-segments.deleted", "data/t-0/ottla-segments-copy.deleted",
		"data/txn-0/*.txncrc", "data/compacted-0/*.anchors", "data/compacted-0/ottla-compaction",
	}, writeChecksums, checks{
		"guards detect": checkGuardsDetect, "guards repair": checkGuardsRepair, "the transaction index": checkTxnChecksums,
		"anchors": checkAnchors, "compaction marks": checkCompactionMarks,
		"the segment list":        func(t *testing.T, s site) { checkSegmentList(t, s, "ottla-segments-copy.deleted") },
		"the segment list's copy": func(t *testing.T, s site) { checkSegmentList(t, s, "ottla-segments.deleted") },
	}},
	{"overlapping-commits", []string{journalFile}, writeOverlap, checks{"the journal is replayed": checkOverlap}},
	{"compressed-commit", []string{journalFile}, writeCompressedCommit, checks{"the journal is replayed": checkCompressedCommit}},
	{"losses", []string{
		"data/tail-0/ottla-loss-2", "data/gap-0/*.log.1-2.torn",
		"data/accepted-tail-0/ottla-loss-2", "data/accepted-tail-0/ottla-accepted-2-2", "data/accepted-gap-0/ottla-accepted-1-2",
	}, writeLosses, checks{"they are reported unless they were accepted": checkLosses}},
}

// segmentFile names a file of a segment of a topic's partition 0.
func segmentFile(topic string, base int, suffix string) string {
	return fmt.Sprintf("data/%s-0/%020d%s", topic, base, suffix)
}

// threeRecords is what writeThree writes, as readAll returns it.
const threeRecords = "0:a=first 1:b=second 2:c=third"

// writeThree creates a topic with three batches. With segment.ms=60000 each has its own segment.
func writeThree(t *testing.T, n *dataNode, topic string, settings ...string) {
	t.Helper()
	produceHourly(n.create(t, topic, settings...), topic, "a=first", "b=second", "c=third")
}

// checkThree checks that topic "t" has the records of writeThree, and takes another.
func checkThree(t *testing.T, s site) {
	n := s.eachStart(t, func(n *dataNode) { equal(t, "records", n.readAll(t, "t", 2), threeRecords) })
	equal(t, "the next record's offset", words(dial(t, n.address).produce("t", newBatch("d").bytes())), "3")
}

// missingRecords begins the pattern of the health problem incomplete_leader; partitions follow.
const missingRecords = `possibly missing acknowledged records.*\b`

// writePowerFailure leaves two acknowledged records and a group's offset that only the journal has.
// Their segments are as at their last fsync.
func writePowerFailure(t *testing.T, s site) {
	n := s.start(t)
	w := n.create(t, "t")
	produceHourly(w, "t", "a=first")
	coordinated(w, "g")
	n.stop(t)
	synced := map[string]int{}
	for _, topic := range []string{"t", "__consumer_offsets"} {
		file := s.path(segmentFile(topic, 0, ".log"))
		synced[file] = len(readText(t, file))
	}

	n = s.start(t)
	w = dial(t, n.address)
	w.awaitLeader("t")
	coordinated(w, "g")
	produceHourly(w, "t", "b=second", "c=third")
	commit := commitOf("g", "t", func(_ *kmsg.OffsetCommitRequest, p *kmsg.OffsetCommitRequestTopicPartition) { p.Offset = 2 })
	equal(t, "commit", outcome(w, commit, offsetCommitCode), none)
	n.kill()
	for file, size := range synced {
		must(t, os.Truncate(file, int64(size)))
	}
}

func checkPowerFailure(t *testing.T, s site) {
	if strings.Contains(readText(t, s.path(segmentFile("t", 0, ".log"))), "second") {
		t.Fatal("the recorded segment does not need the journal")
	}
	s.eachStart(t, func(n *dataNode) {
		equal(t, "records", n.readAll(t, "t", 2), threeRecords)
		awaitGroup(t, n, "g", "classic Empty [] [{t 2}]")
		if found := words(problems(t, n.address, "")); strings.Contains(found, "missing acknowledged") {
			t.Errorf("health reports a loss: %s", found)
		}
	})
}

// journalBlockBytes is the size of a block in ottla-journal. The first two have the header.
const journalBlockBytes = 4096

const journalFile = "data/ottla-journal"

// compressible is large enough for a compressed commit, and too small to bypass the journal.
var compressible = strings.Repeat("again ", 4000)

// startOnSlowDisk returns a node whose commits overlap and are compressed. Both begin once it has
// measured a small commit on an idle disk.
func (s site) startOnSlowDisk(t *testing.T) *dataNode {
	n := s.traced("-P", s.path(journalFile), "-e", "inject=/^pwrite:delay_enter=300ms").start(t)
	w := n.create(t, "measured")
	uncompressed := func() int { return strings.Count(readText(t, s.path(journalFile)), compressible) }
	await(t, "0", func() string {
		w.produce("measured", newBatch("a").bytes())
		before := uncompressed()
		w.produce("measured", newBatch(compressible).bytes())
		return words(uncompressed() - before)
	})
	return n
}

// writeOverlap leaves three acknowledged records that only the journal has, in commits that were in
// flight together.
func writeOverlap(t *testing.T, s site) {
	const inFlightPos = 12
	n := s.startOnSlowDisk(t)
	n.create(t, "t")
	segment := s.path(segmentFile("t", 0, ".log"))
	var waiting []*wire
	for _, value := range []string{"first", "second", "third"} {
		w := dial(t, n.address)
		w.send(produceOf("t", newBatch(value).bytes()))
		await(t, "true", func() string { return words(strings.Contains(readText(t, segment), value)) })
		waiting = append(waiting, w)
	}
	for _, w := range waiting {
		resp, err := w.receive(produceOf("t", nil))
		must(t, err)
		equal(t, "produce", errorName(produceCode(resp.(*kmsg.ProduceResponse))), none)
	}
	n.kill()
	must(t, os.Truncate(segment, 0))
	for block := range slices.Chunk([]byte(readText(t, s.path(journalFile)))[2*journalBlockBytes:], journalBlockBytes) {
		if block[inFlightPos] > 0 && bytes.Contains(block, []byte("third")) {
			return
		}
	}
	t.Fatal("the last commit has overlapped no other")
}

func checkOverlap(t *testing.T, s site) {
	equal(t, "the recorded segment", readText(t, s.path(segmentFile("t", 0, ".log"))), "")
	s.eachStart(t, func(n *dataNode) { equal(t, "records", n.readAll(t, "t", 2), "0:=first 1:=second 2:=third") })
}

// writeCompressedCommit leaves an acknowledged record that only a compressed commit has.
func writeCompressedCommit(t *testing.T, s site) {
	n := s.startOnSlowDisk(t)
	n.create(t, "t").produce("t", newBatch(compressible+"last").bytes())
	n.kill()
	must(t, os.Truncate(s.path(segmentFile("t", 0, ".log")), 0))
	if strings.Contains(readText(t, s.path(journalFile)), compressible+"last") {
		t.Fatal("the commit is not compressed")
	}
}

func checkCompressedCommit(t *testing.T, s site) {
	equal(t, "the recorded segment", readText(t, s.path(segmentFile("t", 0, ".log"))), "")
	s.eachStart(t, func(n *dataNode) {
		equal(t, "records", strings.ReplaceAll(n.readAll(t, "t", 0), compressible, "… "), "0:=… last")
	})
}

// writeAborted creates a topic with one record of a transaction, and the marker that aborts it. It
// returns the marker's position in the segment.
func writeAborted(t *testing.T, n *dataNode, topic string) (markerPos int64) {
	t.Helper()
	w := n.create(t, topic, "segment.ms="+century)
	p := initProducer(t, w, &topic)
	records := newBatch("aborted").with(func(b *batch) {
		b.attributes, b.producerID, b.producerEpoch, b.baseSequence = 1<<4, p.ProducerID, p.ProducerEpoch, 0
	}).bytes()
	produce := produceOf(topic, records)
	produce.TransactionID = &topic
	equal(t, "produce", outcome(w, produce, produceCode), none)
	end := &kmsg.EndTxnRequest{Version: 5, TransactionalID: topic, ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch}
	equal(t, "abort", errorName(call[*kmsg.EndTxnResponse](w, end).ErrorCode), none)
	await(t, "CompleteAbort", func() string {
		return call[*kmsg.DescribeTransactionsResponse](w, &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{topic}}).TransactionStates[0].State
	})
	return int64(len(records))
}

// awaitCommitted waits until a read_committed fetch from offset 0 gets an error code and values.
func (n *dataNode) awaitCommitted(t *testing.T, topic, want string) {
	t.Helper()
	w, fetch := dial(t, n.address), fetchOf(topic, 0)
	fetch.IsolationLevel = 1
	await(t, want, func() string {
		p := call[*kmsg.FetchResponse](w, fetch).Topics[0].Partitions[0]
		return words(errorName(p.ErrorCode), committed(&p))
	})
}

// writeCorruptJournal loses a transaction marker with the journal. The start that finds that is
// killed before it opens the log, so only ottla-incomplete shows the loss.
func writeCorruptJournal(t *testing.T, s site) {
	n := s.start(t)
	markerPos := writeAborted(t, n, "t")
	n.kill()
	must(t, os.Truncate(s.path(segmentFile("t", 0, ".log")), markerPos))
	const crcPos = 4
	s.flip(t, "data/ottla-journal", crcPos) // of both headers
	s.flip(t, "data/ottla-journal", journalBlockBytes+crcPos)
	s.killedAt("open", "data/t-0/partition.metadata").launch(t).awaitKill(t)
}

func checkIncomplete(t *testing.T, s site) {
	n := s.start(t)
	n.awaitProblem(t, missingRecords+"t-0")
	n.awaitCommitted(t, "t", "CORRUPT_MESSAGE []")
	n.kill()
	s.start(t).awaitCommitted(t, "t", "CORRUPT_MESSAGE []")
}

func checkQuarantinedJournal(t *testing.T, s site) {
	kept := func() string { return words(len(s.find(t, "data/ottla-journal.*.quarantine"))) }
	s.start(t).stop(t)
	equal(t, "quarantined journals within their retention", kept(), "1")
	s.with("ottla.quarantine.retention.ms=1").start(t)
	await(t, "0", kept)
}

// forceRecovery removes the files by which a start would skip the recovery of the logs.
func forceRecovery(t *testing.T, s site) {
	t.Helper()
	s.lose(t, "data/.kafka_cleanshutdown", "data/recovery-point-offset-checkpoint*")
}

// corruptValue corrupts the batch with a value in a topic's first segment.
func corruptValue(t *testing.T, s site, topic, value string) {
	t.Helper()
	file := segmentFile(topic, 0, ".log")
	s.flip(t, file, s.endOf(t, file, value))
}

// writeCorruptBatches lets the release recover four logs: with a corrupt batch in the middle,
// without a segment, with a corrupt last batch, and without a transaction marker at the end.
func writeCorruptBatches(t *testing.T, s site) {
	n := s.start(t)
	writeThree(t, n, "torn")
	writeThree(t, n, "lost", "segment.ms=60000")
	writeThree(t, n, "tail")
	markerPos := writeAborted(t, n, "txn")
	n.stop(t)

	must(t, os.Truncate(s.path(segmentFile("txn", 0, ".log")), markerPos))
	s.lose(t, segmentFile("lost", 1, ".*"))
	n = s.start(t)
	n.awaitCommitted(t, "txn", "CORRUPT_MESSAGE []")
	dial(t, n.address).produce("txn", newBatch("later").bytes())
	n.stop(t)

	corruptValue(t, s, "torn", "second")
	corruptValue(t, s, "tail", "third")
	forceRecovery(t, s)
	n = s.start(t)
	await(t, "[]", func() string { return words(s.find(t, "data/*/ottla-incomplete")) }) // all are elected
	n.stop(t)
}

// checkGaps checks that readers skip the second record of each topic, and that each start counts
// the gap. Health reports it after a crash.
func checkGaps(t *testing.T, s site, topics ...string) {
	s.eachStart(t, func(n *dataNode) {
		for _, topic := range topics {
			equal(t, topic, n.readAll(t, topic, 2), "0:a=first 2:c=third")
		}
		_, page := n.request(t, http.MethodGet, "/metrics")
		counter := regexp.MustCompile(`(?m)^ottla_log_rotten_batches_total.*`).FindString(page)
		if !strings.HasSuffix(counter, fmt.Sprint(" ", len(topics))) {
			t.Errorf("the metrics have %q, want %d corrupt batches", counter, len(topics))
		}
	}).kill()
	n := s.start(t)
	for _, topic := range topics {
		n.awaitProblem(t, missingRecords+topic+"-0")
	}
}

func checkTruncation(t *testing.T, s site) {
	const problem = "truncated committed records"
	n := s.eachStart(t, func(n *dataNode) {
		equal(t, "records", n.readAll(t, "tail", 1), "0:a=first 1:b=second")
		n.awaitProblem(t, problem+`.*tail-0 \(offsets 2 to 2\)`)
	})
	kept := s.require(t, "data/tail-0/*.quarantine")[0]
	if listed := runHere(t, "log", "quarantine", "list", s.path("data"), "-o", "json"); !strings.Contains(listed, kept) {
		t.Errorf("ottla log quarantine list lacks %s:\n%s", kept, listed)
	}
	runHere(t, "log", "quarantine", "discard", s.path("data"), "--yes")
	n.stop(t) // health would take seconds to notice
	n = s.start(t)
	await(t, "false", func() string { return words(strings.Contains(words(problems(t, n.address, "")), problem)) })
}

func checkUnresolved(t *testing.T, s site) {
	s.eachStart(t, func(n *dataNode) {
		n.awaitCommitted(t, "txn", "CORRUPT_MESSAGE []")
		equal(t, "records for read_uncommitted", n.readAll(t, "txn", 1), "0:=aborted 1:=later")
	})
}

// writeLosses leaves two logs that have lost their last record and have continued at its offset,
// and two that have lost their second segment. An operator has accepted one loss of each kind.
func writeLosses(t *testing.T, s site) {
	n := s.start(t)
	for _, topic := range []string{"tail", "gap", "accepted-tail", "accepted-gap"} {
		writeThree(t, n, topic, "segment.ms=60000")
	}
	n.stop(t)
	for _, prefix := range []string{"", "accepted-"} {
		must(t, os.Truncate(s.path(segmentFile(prefix+"tail", 2, ".log")), 0))
		s.lose(t, segmentFile(prefix+"gap", 1, ".*"))
	}
	n = s.start(t)
	w := dial(t, n.address)
	for _, topic := range []string{"tail", "accepted-tail"} {
		w.awaitLeader(topic)
		produceHourly(w, topic, "d=later")
	}
	await(t, "[]", func() string { return words(s.find(t, "data/*/ottla-incomplete")) }) // all are elected
	output(t, s.build(t.Context(), t, "log", "accept-loss", s.path("data/accepted-tail-0"), s.path("data/accepted-gap-0"), "--yes"))
	n.stop(t)
}

func checkLosses(t *testing.T, s site) {
	partition := regexp.MustCompile(`[a-z-]*(tail|gap)-0`)
	awaitReported := func(n *dataNode, want string) {
		await(t, want, func() string {
			named := partition.FindAllString(words(problems(t, n.address, "")), -1)
			slices.Sort(named)
			return words(slices.Compact(named))
		})
	}
	s.eachStart(t, func(n *dataNode) {
		for _, prefix := range []string{"", "accepted-"} {
			equal(t, prefix+"tail", n.readAll(t, prefix+"tail", 2), "0:a=first 1:b=second 2:d=later")
			equal(t, prefix+"gap", n.readAll(t, prefix+"gap", 2), "0:a=first 2:c=third")
		}
		awaitReported(n, "[gap-0 tail-0]")
	}).stop(t)
	runHere(t, "log", "accept-loss", s.path("data"), "--yes")
	awaitReported(s.start(t), "[]")
}

// writeSkipped leaves a producer snapshot that lacks the batch at offset 1, which was corrupt at
// the time. The batch is intact again, as after a repair.
func writeSkipped(t *testing.T, s site) {
	n := s.start(t)
	w := n.create(t, "t", "index.interval.bytes=1")
	for producer := range int64(4) {
		w.produce("t", idempotentBatch(producer, 0))
	}
	n.stop(t)
	magicPos := len(idempotentBatch(0, 0)) + 16
	s.flip(t, segmentFile("t", 0, ".log"), magicPos)
	s.lose(t, "data/t-0/*.snapshot")
	n = s.start(t)
	dial(t, n.address).awaitLeader("t")
	n.stop(t)
	s.flip(t, segmentFile("t", 0, ".log"), magicPos)
}

func checkSkipped(t *testing.T, s site) {
	s.eachStart(t, func(n *dataNode) {
		w := dial(t, n.address)
		w.awaitLeader("t")
		equal(t, "the offset of the retry", words(w.produce("t", idempotentBatch(1, 0))), "1")
	})
}

// writeChecksums leaves an intact directory. Its checks corrupt Kafka's files, which today's code
// must notice by the release's own. The scrub checkpoint only has to do no harm: its times have no
// effect after two days.
func writeChecksums(t *testing.T, s site) {
	n := s.with("log.cleaner.backoff.ms=100").start(t)
	writeThree(t, n, "t", "segment.ms=60000")
	writeTrimmed(t, n)
	writeAborted(t, n, "txn")
	produceHourly(dial(t, n.address), "txn", "k=later")
	w := n.create(t, "compacted", "segment.ms=60000", "min.cleanable.dirty.ratio=0")
	produceHourly(w, "compacted", "a=0", "a=1", "b=2", "a=3", "a=4", "c=5")
	n.run(t, "config", "set", "topic", "compacted", "cleanup.policy=compact", "--yes")
	await(t, betweenGaps, func() string { return n.readAll(t, "compacted", 5) })
	for len(s.find(t, "data/ottla-scrub-checkpoint")) == 0 { // a minute after the start
		must(t, sleep.For(t.Context(), time.Second))
	}
	n.stop(t)
}

// betweenGaps is a compacted log whose first batch would also fit at offset 3.
const betweenGaps = "2:b=2 4:a=4 5:c=5"

func checkGuardsDetect(t *testing.T, s site) {
	runHere(t, "log", "verify", s.path("data"))
	guarded := append(s.require(t, "data/*-offset-checkpoint"), "data/t-0/partition.metadata", "data/t-0/leader-epoch-checkpoint")
	for _, file := range guarded {
		s.flip(t, file, -2)
	}
	out, err := s.build(t.Context(), t, "log", "verify", s.path("data")).CombinedOutput()
	equal(t, "ottla log verify", words(err), "exit status 10")
	for _, file := range guarded {
		if !strings.Contains(string(out), file) {
			t.Errorf("ottla log verify does not name %s:\n%s", file, out)
		}
	}
}

func checkGuardsRepair(t *testing.T, s site) {
	const starts = "data/log-start-offset-checkpoint"
	s.flip(t, starts, s.endOf(t, starts, trimmedTopic+" 0 2"))
	s.flip(t, "data/"+trimmedTopic+"-0/leader-epoch-checkpoint", -2) // so that both name offset 3
	s.flip(t, "data/t-0/partition.metadata", -5)
	s.eachStart(t, func(n *dataNode) {
		equal(t, "records after a corrupt log start", n.readAll(t, trimmedTopic, 3), "2:=2 3:=3")
		equal(t, "records after a corrupt topic id", n.readAll(t, "t", 2), threeRecords)
	})
}

func checkTxnChecksums(t *testing.T, s site) {
	s.flip(t, segmentFile("txn", 0, ".txnindex"), 9) // the producer id
	s.eachStart(t, func(n *dataNode) { n.awaitCommitted(t, "txn", "NONE [| later]") })
}

func checkAnchors(t *testing.T, s site) {
	s.flip(t, segmentFile("compacted", 0, ".log"), 7) // the base offset
	s.eachStart(t, func(n *dataNode) { equal(t, "records", n.readAll(t, "compacted", 5), betweenGaps) })
}

// checkCompactionMarks reads the marks as a replica does that repairs its log. Without them the
// purged offset would be the compacted one, and followers below it would copy the log again.
func checkCompactionMarks(t *testing.T, s site) {
	const repairingReplica, marksTag = -2, 10003
	s.eachStart(t, func(n *dataNode) {
		w, fetch := dial(t, n.address), fetchOf("compacted", 0)
		w.awaitLeader("compacted")
		fetch.ReplicaID = repairingReplica
		marks := "none"
		call[*kmsg.FetchResponse](w, fetch).Topics[0].Partitions[0].UnknownTags.Each(func(tag uint32, field []byte) {
			if tag == marksTag {
				marks = words(binary.BigEndian.Uint64(field), binary.BigEndian.Uint64(field[8:]))
			}
		})
		equal(t, "compacted and purged", marks, "5 0")
	})
}

// checkSegmentList loses the first segment, and one of the two lists.
func checkSegmentList(t *testing.T, s site, lostList string) {
	s.lose(t, segmentFile("t", 0, ".*"), "data/t-0/"+lostList)
	n := s.start(t)
	n.awaitProblem(t, missingRecords+"t-0")
	equal(t, "records", n.readAll(t, "t", 2), "1:b=second 2:c=third")
}
