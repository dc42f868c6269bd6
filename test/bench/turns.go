//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/bench/report"
)

// promptDeletion lets a deleted topic's files go before the next measurement, not during it.
var promptDeletion = []string{"log.segment.delete.delay.ms=200", "log.initial.task.delay.ms=0"}

// takeTurns measures all rounds of a workload's steps. A JVM needs minutes to get warm, so each
// party is one process throughout, and idles while another one is measured. Each is warmed up by
// the step that follows.
func (r *runner) takeTurns(ctx context.Context, w workload, parties []party) (lines report.Results, err error) {
	var serving []*session
	for _, p := range parties {
		s := &session{runner: r, ctx: ctx, w: w, round: 1}
		serves, openErr := s.open(p)
		if openErr != nil {
			return nil, openErr
		}
		defer func() { err, lines = errors.Join(err, s.close()), append(lines, s.lines...) }()
		if serves {
			serving = append(serving, s)
		}
	}
	for _, step := range w.steps {
		taking := slices.DeleteFunc(slices.Clone(serving), func(s *session) bool {
			return s.name == report.Probe && !step.probe || s.name == report.Apache && step.ottlaOnly
		})
		for _, s := range taking {
			s.warmUpBy(step)
		}
		for round := 1; round <= r.rounds && ctx.Err() == nil; round++ {
			r.log.Info("measuring", "workload", w.name, "step", step.name, "round", round)
			for _, s := range inOrderOf(round, taking) {
				if s.round = round; !s.stillCompiling {
					s.takeTurn(step)
				}
			}
		}
	}
	return nil, ctx.Err()
}

// inOrderOf returns the parties in the order of a round. Every other round reverses it, since each
// meets the caches and the memory as the one before has left them.
func inOrderOf[Party any](round int, parties []Party) []Party {
	if round%2 == 0 {
		parties = slices.Clone(parties)
		slices.Reverse(parties)
	}
	return parties
}

// warmUpBy warms the broker up with a step at a third of its size. Only failures are filed.
func (s *session) warmUpBy(step step) {
	whole, third := s.runner, *s.runner
	third.size, third.fraction, third.seconds = whole.size/3, whole.fraction/3, max(1, whole.seconds/3)
	s.runner, s.unmeasured, s.stillCompiling = &third, true, false
	defer func() { s.runner, s.unmeasured = whole, false }()
	s.warmUp(func() { s.takeTurn(step) })
}

// takeTurn runs a step, and deletes its topics. So the disk needs space for one turn only.
func (s *session) takeTurn(step step) {
	s.step = "/" + step.name
	defer func() { s.step = "" }()
	s.sync() // so that no measurement writes back the records of the one before
	step.run(s)
	if err := s.deleteTopics(); err != nil {
		s.fail("", "delete", fmt.Errorf("delete the topics: %w", err))
	}
}

// deleteTopics deletes all topics but the broker's own, and waits until their files are gone.
func (s *session) deleteTopics() error {
	if s.client() {
		return s.truncateProbe()
	}
	return s.admin(func(ctx context.Context, admin *kadm.Client) error {
		listed, err := admin.ListTopics(ctx)
		topics := slices.DeleteFunc(listed.Names(), func(name string) bool { return strings.HasPrefix(name, "_") })
		if err != nil || len(topics) == 0 {
			return err
		}
		deleted, err := admin.DeleteTopics(ctx, topics...)
		if err := errors.Join(err, deleted.Error()); err != nil {
			return err
		}
		return poll(ctx, func() bool {
			folders, _ := filepath.Glob(filepath.Join(filepath.Dir(s.cluster[0].Data), "node*", "[a-z]*-[0-9]*")) // the pattern is valid
			return len(folders) == 0
		})
	})
}

// truncateProbe frees the space of the probe's files.
func (s *session) truncateProbe() error {
	files, err := filepath.Glob(filepath.Join(s.cluster[0].Data, "*.log"))
	for _, file := range files {
		err = errors.Join(err, os.Truncate(file, 0))
	}
	return err
}

// admin calls do with a client of the cluster. It gets five minutes.
func (s *session) admin(do func(context.Context, *kadm.Client) error) error {
	const patience = 5 * time.Minute
	ctx, cancel := context.WithTimeout(s.ctx, patience)
	defer cancel()
	ctx, over := s.cluster.while(ctx)
	defer over()
	options := []kgo.Opt{kgo.SeedBrokers(s.cluster.addresses()...), kgo.MetadataMinAge(10 * time.Millisecond)}
	if s.w.tls {
		config, err := s.tlsConfig()
		if err != nil {
			return err
		}
		options = append(options, kgo.DialTLSConfig(config))
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		return err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	admin.SetTimeoutMillis(int32(patience.Milliseconds()))
	return do(ctx, admin)
}

// poll waits until something is done, or ctx ends.
func poll(ctx context.Context, done func() bool) error {
	for !done() {
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}
