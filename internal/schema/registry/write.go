package registry

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/capacity"
	"ottla/internal/record"
	"ottla/internal/schema/budget"
	"ottla/internal/schema/registry/state"
)

// Execute carries out a command at the leader, and returns when this broker's state shows it. After
// an error with a code of 50001 or above, the command may take effect all the same.
func (r *Registry) Execute(ctx context.Context, c *state.Command) (state.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	var inDoubt error // of the last attempt whose outcome is unknown
	for {
		var result state.Result
		var err error
		if _, leads := r.log.Leadership(); leads {
			result, err = r.lead(ctx, c)
		} else {
			result, err = r.forward(ctx, c)
		}
		if _, decided := errors.AsType[*state.Error](err); decided || err == nil {
			result.Existed = result.Existed && inDoubt == nil
			return result, err
		}
		if !errors.Is(err, ErrNoLeader) {
			inDoubt = err
		}
		// A registration is idempotent, so it is also retried if its outcome is unknown.
		if inDoubt != nil && c.Op != state.Register || sleep.For(ctx, backoff) != nil {
			return result, unavailable("write", cmp.Or(inDoubt, err))
		}
	}
}

// lead carries out a command on this broker's own log. It waits for memory without the turn.
func (r *Registry) lead(ctx context.Context, c *state.Command) (result state.Result, err error) {
	err = r.memory.Budget.Parsing.Do(ctx, c.Principal, func(lease *budget.Lease) (err error) {
		c.Lease = lease
		result, err = r.decideAndAppend(ctx, c)
		return err
	})
	return result, ExplainBusy(err)
}

// ExplainBusy returns the *[state.Error] for [budget.ErrBusy], and any other error as it is.
func ExplainBusy(err error) error {
	if errors.Is(err, budget.ErrBusy) {
		return state.Errorf(state.Busy, "The registry is busy: %v. Try again.", budget.ErrBusy)
	}
	return err
}

func (r *Registry) decideAndAppend(ctx context.Context, c *state.Command) (result state.Result, err error) {
	if err := r.acquire(ctx); err != nil {
		return result, err
	}
	defer r.release()
	epoch, leads := r.log.Leadership()
	if !leads {
		return result, ErrNoLeader
	}
	if err := r.catchUp(ctx); err != nil {
		if now, leads := r.log.Leadership(); !leads || now != epoch {
			err = ErrNoLeader // nothing is written yet, so the command can be retried
		}
		return result, err
	}
	if r.log.EndsInFailover(r.cursor.writeEpoch) {
		if err := r.reserveLost(ctx, epoch); err != nil {
			return result, err
		}
	}
	if r.log.HasForeignIDs() {
		c.LeastID = state.ClockID(time.Now())
	}
	c.Done = ctx.Done()
	records, result, err := r.cursor.state.Decide(c, r.cache)
	if c.Lease.Release(); c.Lease.Err() != nil {
		return state.Result{}, c.Lease.Err()
	}
	if err == nil && len(records) > 0 {
		err = r.admit(c, result)
	}
	if err != nil || len(records) == 0 {
		if stale := r.confirmLeadership(ctx, epoch); stale != nil {
			return state.Result{}, stale
		}
		return result, err
	}
	if err := r.checkWritable(c.Op == state.Reserve && c.Force); err != nil {
		return result, err
	}
	return result, r.append(ctx, records, c.Principal, epoch)
}

// admit fails if a decided command would take its principal beyond its share of the stored schemas.
// The caller has the turn.
func (r *Registry) admit(c *state.Command, result state.Result) error {
	bytes, existing := r.cursor.state.Growth(c, result)
	if err := r.memory.Stored.Admit(capacity.Claim{Principal: c.Principal, Bytes: bytes, Existing: existing}); err != nil {
		return state.Errorf(state.NotPermitted, "Not permitted, since %v. Only a permanent deletion frees memory.", err)
	}
	return nil
}

// reserveLost skips the ids that a mirror's source may have assigned before a failover. The caller
// has the turn.
func (r *Registry) reserveLost(ctx context.Context, epoch int32) error {
	if err := r.checkWritable(false); err != nil {
		return err
	}
	if err := r.append(ctx, r.cursor.state.ReserveLost(r.cursor.state, state.LostIDs), capacity.Unowned, epoch); err != nil {
		return err
	}
	return r.catchUp(ctx) // the next decision needs the reservations
}

// append writes records as one batch at the cursor, and returns when they are durable. The caller
// has the turn.
func (r *Registry) append(ctx context.Context, records []state.Record, principal string, epoch int32) error {
	now, b := time.Now().UnixMilli(), record.NewBuilder(nil, record.BatchOptions{})
	for _, rec := range records {
		ownHeader := record.RecordHeader{Key: []byte(state.OwnHeader), Value: []byte(r.cursor.state.OwnerOf(rec, principal))}
		b.Append(record.Record{Timestamp: now, Key: rec.Key, Value: rec.Value, Headers: []record.RecordHeader{ownHeader}})
	}
	expected := r.cursor.Offset
	offset, err := r.log.Append(ctx, b.Bytes(), epoch)
	if errors.Is(err, ErrReadOnly) {
		return state.Errorf(state.NotPermitted, "Not permitted, since %v.", err)
	}
	if err != nil {
		return err
	}
	_ = r.catchUp(ctx) // the write is durable; if this fails, Run replays it
	if offset != expected {
		r.status.noteWriter(expected, true, r.logger)
		return r.checkWritable(false)
	}
	return nil
}

// confirmLeadership fails unless this broker still leads in an epoch. A decision without records
// needs that, since no append would show that it was made on the log of a replaced leader.
func (r *Registry) confirmLeadership(ctx context.Context, epoch int32) error {
	if err := r.log.ConfirmLeader(ctx); err != nil {
		return err
	}
	if now, leads := r.log.Leadership(); !leads || now != epoch {
		return ErrNoLeader
	}
	return nil
}

// checkWritable fails while it is not safe to write. With resume an administrator declares that the
// other registry has stopped.
func (r *Registry) checkWritable(resume bool) error {
	err := r.log.Check()
	if err == nil && !resume {
		err = r.status.foreignWrite()
	}
	if err != nil {
		return state.Errorf(state.StoreFailed, "The registry does not write: %v.", err)
	}
	return nil
}

// A forwardResponse is the leader's response to a forwarded command.
type forwardResponse struct {
	Result state.Result `json:"result"`
	// Error is the leader's decision. Failure is any other error, and NoLeader is set if that wraps
	// ErrNoLeader.
	Error    *state.Error `json:"error,omitempty"`
	Failure  string       `json:"failure,omitempty"`
	NoLeader bool         `json:"noLeader,omitempty"`
}

func (r *Registry) forward(ctx context.Context, c *state.Command) (state.Result, error) {
	var resp forwardResponse
	b, err := json.Marshal(c)
	if err == nil {
		b, err = r.log.Forward(ctx, b)
	}
	if err == nil {
		err = json.Unmarshal(b, &resp)
	}
	switch {
	case err != nil:
		return resp.Result, fmt.Errorf("forward to the leader: %w", err)
	case resp.Error != nil:
		return resp.Result, resp.Error
	case resp.NoLeader:
		return resp.Result, ErrNoLeader
	case resp.Failure != "":
		return resp.Result, errors.New(resp.Failure)
	}
	_ = r.refresh(ctx) // the write is durable; if this fails, Run replays it
	return resp.Result, nil
}

// ExecuteForwarded carries out a command that another broker has authorized and passed to
// [Log.Forward], and returns the response. It does not forward the command further. An error says
// that the command is malformed.
func (r *Registry) ExecuteForwarded(ctx context.Context, command []byte) ([]byte, error) {
	var c state.Command
	if err := json.Unmarshal(command, &c); err != nil {
		return nil, fmt.Errorf("decode a forwarded command: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	result, err := r.lead(ctx, &c)
	resp := forwardResponse{Result: result}
	if err != nil && !errors.As(err, &resp.Error) {
		resp.Failure, resp.NoLeader = err.Error(), errors.Is(err, ErrNoLeader)
	}
	return json.Marshal(resp)
}
