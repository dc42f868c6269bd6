package localcluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// StartProgress has the callbacks of [Cluster.Start]. All must be set. They run on the caller's
// goroutine.
type StartProgress struct {
	Starting func(nodes int) // so many nodes do not run yet; not called if all run
	Ready    func(*Node)     // a node that was started serves clients
	Slow     func(*Node)     // a node does not serve clients after three seconds
}

// Start starts the nodes that do not run, and waits until all serve clients. If that fails, or ctx
// ends first, it stops the nodes that it started. The nodes run this process's executable, with
// the environment env less the variables that configure a broker.
func (c *Cluster) Start(ctx context.Context, env []string, progress StartProgress) error {
	running, err := c.Running()
	if err != nil {
		return err
	}
	if missing := len(c.Nodes) - len(running); missing > 0 {
		progress.Starting(missing)
	}
	for {
		err = c.startMissing(env)
		if err == nil {
			err = c.await(ctx, progress)
		}
		ended := new(endedError)
		if !errors.As(err, &ended) || ended.node.Started {
			break
		}
		ended.node.PID = 0 // it was about to end, and is to be started as well
	}
	if err == nil {
		return nil
	}
	started := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *Node) bool { return !n.Started })
	return errors.Join(err, Stop(context.WithoutCancel(ctx), started))
}

func (c *Cluster) startMissing(env []string) error {
	for _, n := range c.Nodes {
		if n.PID != 0 {
			continue
		}
		if err := n.start(env); err != nil {
			return err
		}
	}
	return nil
}

// slowStart is after how long a start says for which nodes it waits.
const slowStart = 3 * time.Second

// await waits until all nodes serve clients. It fails as soon as one of them has ended.
func (c *Cluster) await(ctx context.Context, progress StartProgress) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	ready := make(chan *Node)
	for _, n := range c.Nodes {
		go func() {
			if err := n.await(ctx); err != nil {
				cancel(err) // the first one counts
				return
			}
			select {
			case ready <- n:
			case <-ctx.Done():
			}
		}()
	}
	slow := time.NewTimer(slowStart)
	defer slow.Stop()
	for waiting := slices.Clone(c.Nodes); len(waiting) > 0; {
		select {
		case n := <-ready:
			waiting = slices.DeleteFunc(waiting, func(w *Node) bool { return w == n })
			if n.Started && !n.ready {
				progress.Ready(n)
			}
			n.ready = true
		case <-slow.C:
			for _, n := range waiting {
				progress.Slow(n)
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// stopWait is how long a node may take to stop. It writes out what is in memory.
const stopWait = time.Minute

// Stop sends SIGTERM to running nodes, all at the same time, and waits up to a minute until they
// have ended. The error joins the errors of single nodes.
func Stop(ctx context.Context, nodes []*Node) error {
	ctx, cancel := context.WithTimeout(ctx, stopWait)
	defer cancel()
	var errs []error
	for _, n := range nodes {
		if err := terminate(n.PID); err != nil {
			errs = append(errs, fmt.Errorf("stop node %d, process %d: %w", n.ID, n.PID, err))
		}
	}
	for _, n := range nodes {
		if err := n.awaitEnd(ctx); err != nil {
			errs = append(errs, fmt.Errorf("node %d, process %d, has not exited; repeat ottla cluster stop to force it: %w", n.ID, n.PID, err))
		}
	}
	return errors.Join(errs...)
}
