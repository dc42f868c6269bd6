package runner_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/capacity"
	"ottla/internal/config"
	"ottla/internal/coordinator/runner"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
	"ottla/internal/record"
)

// A register counts the records of its log. An operation is the id of a record to write, or empty
// to only read the count.
type register struct {
	txnMachine
	count int
}

func (r *register) Replay(runner.Record) { r.count++ }

func (r *register) Step(_ time.Time, t runner.Ticket, op any) runner.Output {
	var out runner.Output
	if id := op.(string); id != "" {
		out.Records = []runner.Record{{Key: &records.TransactionLogKey{TransactionalID: id}, Value: &records.TransactionLogValue{}}}
		r.Replay(out.Records[0])
	}
	out.Answers = []runner.Answer{{Ticket: t, Response: r.count}}
	return out
}

// A history is what clients of a register have seen.
type history struct {
	mu        sync.Mutex
	asked     int
	answered  int
	confirmed map[string]bool // the records that were written, by their clients' knowledge
	most      int             // the highest count that a client has seen
}

// TestFaults: many clients work on a partition that moves to other brokers, cannot be written, or
// is not replicated for a while. Whatever happens, each operation is answered once, no answer
// knows more than is replicated, none knows less than an earlier one, and a confirmed record is
// never lost.
func TestFaults(t *testing.T) {
	for seed := range uint64(100) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { underFaults(t, seed) }) })
	}
}

func underFaults(t *testing.T, seed uint64) {
	n := newNode(t, "__transaction_state", func(*metadata.Image, *config.Config, *capacity.Account) runner.Machine[any] { return &register{} }, records.DecodeTransaction)
	h := &history{confirmed: map[string]bool{}}
	var clients sync.WaitGroup
	for c := range 4 {
		random := rand.New(rand.NewPCG(seed, uint64(c)))
		clients.Go(func() {
			for i := range 100 {
				id := ""
				if random.IntN(3) > 0 {
					id = fmt.Sprint(c, "-", i)
				}
				n.askRegister(h, id)
				time.Sleep(time.Duration(random.IntN(200)) * time.Millisecond)
			}
		})
	}
	random := rand.New(rand.NewPCG(seed, 99))
	for range 30 {
		n.disturb(random)
		time.Sleep(time.Duration(random.IntN(1000)) * time.Millisecond)
	}
	n.heal()
	clients.Wait()
	time.Sleep(time.Minute) // longer than the pause before a partition is loaded again
	n.log.HoldHW = true
	for i := range 2 {
		answer := n.do(fmt.Sprint("last-", i))
		n.want("an operation that is not replicated", answer(), "waits")
		_, end := n.log.Bounds()
		n.log.Set(func() { n.log.HW = end })
		n.want("records that the machine knows", answer(), fmt.Sprint(end))
	}
	if h.asked != h.answered {
		t.Errorf("%d operations have %d answers", h.asked, h.answered)
	}
	written := n.written()
	for id := range h.confirmed {
		if written[id] != 1 {
			t.Errorf("record %s was confirmed, and the log has it %d times", id, written[id])
		}
	}
	if len(h.confirmed) < 50 {
		t.Errorf("only %d records were written: the test shows little", len(h.confirmed))
	}
}

// askRegister performs an operation and checks its answer.
func (n *node) askRegister(h *history, id string) {
	h.mu.Lock()
	h.asked++
	before := h.most
	h.mu.Unlock()
	n.runner.Submit(0, id, func(response any, err error) {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.answered++
		if err != nil {
			return
		}
		count := response.(int)
		if hw := int(n.log.Acknowledged()); count > hw {
			n.t.Errorf("an answer knows %d records, and %d are replicated", count, hw)
		}
		if count < before {
			n.t.Errorf("an answer knows %d records, and one before had %d", count, before)
		}
		h.most = max(h.most, count)
		if id != "" {
			h.confirmed[id] = true
		}
	})
}

// disturb has something happen to the partition.
func (n *node) disturb(random *rand.Rand) {
	switch random.IntN(7) {
	case 0:
		n.log.Set(func() { n.log.Fail = errors.New("the disk is full") })
	case 1:
		n.log.Set(func() { n.log.HoldHW = true })
	case 2: // another broker leads, which has only what was replicated
		n.leader(2)
		n.log.Set(func() {
			for len(n.log.Batches) > 0 && n.log.Batches[len(n.log.Batches)-1].End > n.log.HW {
				n.log.Batches = n.log.Batches[:len(n.log.Batches)-1]
			}
		})
		n.leader(1)
	case 3: // the disk is slow, so other operations come meanwhile
		hang := make(chan struct{})
		n.log.Set(func() { n.log.Hang = hang })
		time.Sleep(time.Duration(random.IntN(500)) * time.Millisecond)
		n.log.Set(func() { n.log.Hang = nil })
		close(hang)
	default:
		n.heal()
	}
}

// heal ends the faults of the log. Clients may append meanwhile, and the high watermark never
// falls.
func (n *node) heal() {
	_, end := n.log.Bounds()
	n.log.Set(func() { n.log.Fail, n.log.HoldHW, n.log.HW = nil, false, max(n.log.HW, end) })
}

// written counts the records in the log by their ids.
func (n *node) written() map[string]int {
	out := map[string]int{}
	for _, b := range n.log.Batches {
		err := record.Iterate(b.Bytes, func(r record.Record) error {
			k, _, err := records.DecodeTransaction(r.Key, r.Value)
			if err == nil {
				out[k.(*records.TransactionLogKey).TransactionalID]++
			}
			return err
		})
		if err != nil {
			n.t.Fatal(err)
		}
	}
	return out
}
