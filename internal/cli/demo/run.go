package demo

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"ottla"
)

// Run lets the shop write and the groups read until ctx ends, and tells what happens in sentences.
//
// Each line of in is the id of a node to stop, or to start again if it is stopped. A read of in
// must end when ctx does. Run goes on behind the end of in. It returns an error if a client or a
// node cannot go on.
func (d *Demo) Run(ctx context.Context, in io.Reader, tell func(sentence string)) error {
	all, ctx := errgroup.WithContext(ctx)
	typed := make(chan string)
	all.Go(func() error {
		for lines := bufio.NewScanner(in); lines.Scan(); {
			select {
			case typed <- strings.TrimSpace(lines.Text()):
			case <-ctx.Done():
			}
		}
		return nil
	})
	all.Go(func() error { return d.runShop(ctx) })
	all.Go(func() error { return d.runFast(ctx) })
	all.Go(func() error { return d.runSlow(ctx) })
	all.Go(func() error { return d.runMailer(ctx) })
	all.Go(func() error { return d.steer(ctx, typed, tell) })
	return all.Wait()
}

// steer stops and starts nodes as somebody types, and watches the cluster. No other goroutine of
// Run touches the nodes.
func (d *Demo) steer(ctx context.Context, typed <-chan string, tell func(string)) error {
	w, err := d.watch(ctx, tell)
	if err != nil {
		return err
	}
	defer w.close()
	ticks := time.NewTicker(lookEvery)
	defer ticks.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case line := <-typed:
			if err := d.toggle(ctx, line, tell); err != nil && ctx.Err() == nil {
				return err
			}
		case <-ticks.C:
			for id, b := range d.nodes {
				if b != nil && b.Err() != nil {
					return fmt.Errorf("node %d failed: %w", id+1, b.Err())
				}
			}
		}
		w.look(ctx)
	}
}

// toggle stops the node whose id was typed, or starts it again.
func (d *Demo) toggle(ctx context.Context, line string, tell func(string)) error {
	id, err := strconv.Atoi(line)
	if err != nil || id < 1 || id > Nodes {
		tell(fmt.Sprintf("type a node's number, 1 to %d, and Enter to stop or restart that node", Nodes))
		return nil
	}
	b := d.nodes[id-1]
	switch {
	case b == nil:
		tell(fmt.Sprintf("node %d starts", id))
		if err := d.start(ctx, id-1); err != nil {
			return err
		}
		tell(fmt.Sprintf("node %d serves clients again, and its replicas are catching up", id))
	case d.running() == 1:
		tell(fmt.Sprintf("node %d is the only running node; start another one first", id))
	default:
		tell(fmt.Sprintf("node %d stops, and transfers its partition leadership", id))
		d.nodes[id-1] = nil
		if err := b.Close(); err != nil {
			return fmt.Errorf("stop node %d: %w", id, err)
		}
		other := 1 + slices.IndexFunc(d.nodes[:], func(b *ottla.Broker) bool { return b != nil })
		tell(fmt.Sprintf("node %d is stopped, and so is its console; the console of node %d is at %s", id, other, d.ConsoleURL(other)))
	}
	return nil
}
