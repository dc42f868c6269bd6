package cli

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/admin/query"
)

// consumeQuery prints the records of the query, without a group.
func (a *app) consumeQuery(ctx context.Context, c consumeFlags, out *recordOutput) error {
	p, err := a.planConsume(ctx, c)
	if err != nil {
		return err
	}
	defer p.client.Close()
	a.noteNoRecords(c, p.ranges)
	tail := p.reader.NewTail(ctx, p.topics, p.ranges, query.TailOptions{Follow: !c.toEnd, Notify: func(e query.Event) { a.note("%s", e) }})
	defer tail.Close()
	var unwritten error
	visit := func(m *query.Match) bool {
		unwritten = out.take(m)
		return unwritten == nil && !out.isFull()
	}
	var unread []error // a range goes on without a partition that fails
	for !tail.Done() {
		if err := cmp.Or(tail.Poll(visit), unwritten, a.out.Flush()); err != nil || out.isFull() {
			return errors.Join(append(unread, err)...)
		}
		for _, f := range tail.Failures() {
			if isWorthRetrying(f, a.retryTimeout(), !c.toEnd) {
				continue
			}
			err := admin.Failed("fetch "+f.String(), f.Err, "", "")
			if !c.toEnd {
				return err
			}
			tail.Drop(f.ByName)
			unread = append(unread, err)
		}
	}
	a.noteOpenTransactions(p.ranges)
	return errors.Join(unread...)
}

// isWorthRetrying reports whether a partition may become readable again. A tail outlasts a restart
// of all brokers, however long that takes.
func isWorthRetrying(f query.Failure, patience time.Duration, follows bool) bool {
	inTime := time.Since(f.Since) < patience
	if errors.As(f.Err, new(*kerr.Error)) {
		return inTime && kerr.IsRetriable(f.Err)
	}
	return (inTime || follows) && (admin.IsUnavailable(f.Err) || kgo.IsRetryableBrokerErr(f.Err))
}

// noteNoRecords tells a person why nothing is printed yet.
func (a *app) noteNoRecords(c consumeFlags, ranges query.Ranges) {
	for _, r := range ranges {
		if r.From < r.To {
			return
		}
	}
	if a.Terminal && !c.toEnd {
		a.note("no records yet; waiting for new ones (Ctrl-C stops)")
	}
}
