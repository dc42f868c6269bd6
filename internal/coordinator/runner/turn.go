package runner

import "time"

// work is one turn: it performs all operations in the inbox and what is due, appends the records
// that come of them in as few batches as they fit into, and lets go of the answers that are
// replicated.
func (p *partition[Op]) work(now time.Time) error {
	writable := p.log.Writable()
	var deleted []DeletedTopic
	p.mu.Lock()
	inbox := p.mu.inbox
	p.mu.inbox = nil
	if writable { // the machine deletes what it has of them
		deleted, p.mu.deleted = p.mu.deleted, nil
	}
	p.mu.Unlock()
	p.machine.SetWritable(writable)
	if err := p.drive(now, inbox, deleted, writable); err != nil {
		p.mu.Lock()
		p.mu.deleted = append(deleted, p.mu.deleted...) // the next machine has to hear of them as well
		p.mu.Unlock()
		return err
	}
	p.release(now)
	if len(p.answers) > 0 || len(p.tasks) > 0 {
		p.sub.Arm()
		p.release(now) // more may have been acknowledged before the subscription was armed
	}
	p.setTimer(now)
	return nil
}

// drive makes a turn's calls of the machine, and appends their records. After an error, the
// operations that it has not performed are parked, and fail with the others.
func (p *partition[Op]) drive(now time.Time, inbox []call[Op], deleted []DeletedTopic, writable bool) error {
	err := p.update(now, deleted)
	for _, c := range inbox {
		if !writable && p.runner.options.Writes(c.op) {
			c.done(nil, ErrNotWritten)
			continue
		}
		p.tickets++
		p.parked[p.tickets] = c.done
		if err == nil {
			err = p.holdAll(now, p.machine.Step(now, p.tickets, c.op))
		}
	}
	if due, ok := p.machine.Due(); err == nil && ok && !due.After(now) {
		err = p.holdAll(now, p.machine.Tick(now))
	}
	if err != nil {
		return err
	}
	return p.appendPending(now)
}

// update tells the machine what changed around it. The inbox was emptied before, so the machine
// knows at least the image that each operation was submitted with.
func (p *partition[Op]) update(now time.Time, deleted []DeletedTopic) error {
	current := p.runner.current.Load()
	if current == p.known && len(deleted) == 0 {
		return nil
	}
	if current.Config != p.known.Config {
		p.machine.Configure(current.Config)
	}
	p.known = current
	return p.holdAll(now, p.machine.SetImage(now, current.image, deleted))
}

// holdAll is hold for all parts of an output. It appends each part before it asks for the next.
func (p *partition[Op]) holdAll(now time.Time, out Output) error {
	for p.hold(out); out.Rest != nil; p.hold(out) {
		if err := p.appendPending(now); err != nil {
			return err
		}
		out = out.Rest()
	}
	return nil
}

// hold keeps an output until its records are replicated.
func (p *partition[Op]) hold(out Output) {
	p.pending = append(p.pending, out.Records...)
	for _, a := range out.Answers {
		p.answers = append(p.answers, heldAnswer{done: p.parked[a.Ticket], response: a.Response, end: notAppended})
		delete(p.parked, a.Ticket)
	}
	for _, t := range out.Tasks {
		if refusal, ok := t.(Refusal); !ok {
			p.tasks = append(p.tasks, heldTask{task: t, end: notAppended})
		} else if log := p.runner.options.LogRefusal; log != nil {
			log(refusal)
		}
	}
	if out.Checkpoint {
		p.tasks = append(p.tasks, heldTask{task: checkpoint(p.end), end: notAppended})
	}
}

// A checkpoint is an offset from which on the log holds the whole state. It is held like a task.
type checkpoint int64

// perform starts a task whose records are replicated. A checkpoint may not be on the disks yet, if
// acks=all does not wait for them. So the log is cut at the one before.
func (p *partition[Op]) perform(task any) {
	o := &p.runner.options
	next, ok := task.(checkpoint)
	if !ok {
		o.Perform(p.id, p.leaderEpoch.Load(), task)
		return
	}
	if err := p.log.DeleteBefore(int64(p.checkpoint)); err != nil {
		o.Logger.Warn("outdated records stay until the next checkpoint", "topic", o.Topic, "partition", p.id, "error", err)
	}
	p.checkpoint = next
}

// release lets go of answers and tasks whose records are replicated, and refuses answers that
// waited too long.
func (p *partition[Op]) release(now time.Time) {
	acknowledged := p.log.Acknowledged()
	n := 0
	for ; n < len(p.answers); n++ {
		a := &p.answers[n]
		if a.end <= acknowledged && a.confirm {
			p.confirmLater(*a)
		} else if a.end <= acknowledged {
			a.done(a.response, nil)
		} else if !now.Before(a.deadline) {
			a.done(nil, ErrNotReplicated)
		} else {
			break
		}
	}
	p.answers = withoutFirst(p.answers, n)
	for n = 0; n < len(p.tasks) && p.tasks[n].end <= acknowledged; n++ {
		p.perform(p.tasks[n].task)
	}
	p.tasks = withoutFirst(p.tasks, n)
}

// withoutFirst drops the first n elements, and the memory of all if none is left.
func withoutFirst[T any](s []T, n int) []T {
	clear(s[:n])
	if n == len(s) {
		return nil
	}
	return s[n:]
}

// idle is how often run takes a turn when nothing is due.
const idle = time.Hour

// setTimer has run take a turn when the next thing is due. A timer that fires earlier is left as it
// is: most deadlines move before they come, and a turn with nothing to do is cheap.
func (p *partition[Op]) setTimer(now time.Time) {
	next, ok := p.machine.Due()
	if len(p.answers) > 0 && (!ok || p.answers[0].deadline.Before(next)) {
		next, ok = p.answers[0].deadline, true
	}
	if !ok || !next.Before(p.armed) && p.armed.After(now) {
		return
	}
	p.armed = next
	if wait := time.Until(next); wait > 0 {
		p.timer.Reset(wait)
	} else {
		p.wake()
	}
}
