package runner_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/capacity"
	"ottla/internal/config"
	"ottla/internal/coordinator/runner"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
)

// A sweeper is a txnMachine whose operation sweep begins so many transactions, one in each part.
type sweeper struct {
	*txnMachine
	beforePart func()
}

type sweep int

func (s sweeper) Step(now time.Time, t runner.Ticket, op any) runner.Output {
	left, ok := op.(sweep)
	if !ok {
		return s.txnMachine.Step(now, t, op)
	}
	s.beforePart()
	if left == 1 {
		return s.txnMachine.Step(now, t, begin{"last"})
	}
	s.now = now
	s.become(fmt.Sprint(left), ongoing)
	s.out.Rest = func() runner.Output { return s.Step(now, t, left-1) }
	return s.take()
}

func TestEachPartIsAppendedBeforeTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var n *node
		var ends []int64
		n = newNode(t, "__transaction_state", func(*metadata.Image, *config.Config, *capacity.Account) runner.Machine[any] {
			return sweeper{newTxnMachine(nil, nil, nil).(*txnMachine), func() {
				_, end := n.log.Bounds()
				ends = append(ends, end)
			}}
		}, records.DecodeTransaction)
		n.want("answer", n.do(sweep(3))(), "1")
		n.want("the log's end before each part", ends, []int64{0, 1, 2})
	})
}
