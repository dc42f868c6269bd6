//go:build linux

// Package rig has what the benchmarks of single features share: processes and their resource usage,
// brokers, parts that can be selected, and a table of results.
package rig

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
)

// A Part is a measurement that can be selected.
type Part struct {
	Name    string
	Measure func(context.Context) error
	// Background is for a part that mostly waits. It runs beside the parts that follow it.
	Background bool
}

// Select returns the named parts, in the order of all. An unknown name is an error.
func Select(names []string, all []Part) ([]Part, error) {
	for _, name := range names {
		if !slices.ContainsFunc(all, func(p Part) bool { return p.Name == name }) {
			return nil, fmt.Errorf("there is no part %q; -help lists them", name)
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(p Part) bool { return !slices.Contains(names, p.Name) }), nil
}

// Measure runs parts until one fails, and prints their durations to standard error.
func Measure(ctx context.Context, parts []Part) error {
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		for _, p := range parts {
			if p.Background {
				group.Go(func() error { return p.run(ctx) })
			} else if err := p.run(ctx); err != nil {
				return err
			}
		}
		return nil
	})
	return group.Wait()
}

func (p Part) run(ctx context.Context) error {
	began := time.Now()
	if err := p.Measure(ctx); err != nil {
		return fmt.Errorf("%s: %w", p.Name, err)
	}
	fmt.Fprintf(os.Stderr, "%s took %.0f s\n", p.Name, time.Since(began).Seconds())
	return nil
}
