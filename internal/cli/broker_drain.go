package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/admin"
)

// cordoned is the setting that keeps new replicas away from a broker.
const cordoned = "cordoned.log.dirs"

func (a *app) brokerDrain() *cobra.Command {
	var how moving
	var rate string
	var undo bool
	return a.leaf(leaf{
		use: "drain ID", short: "Move all replicas of a broker to the others, so that it can go. It gets no new ones.",
		example: "ottla broker drain 4 --dry-run\nottla broker drain 4 --throttle 50M\nottla broker drain 4 --undo",
		args:    cobra.ExactArgs(1), complete: a.completeBrokers, result: []MovedPartition{},
		flags: func(f *pflag.FlagSet) {
			f.StringVar(&rate, "throttle", "", "the most bytes per second that a broker sends and fetches for it, such as 50M")
			f.BoolVar(&how.leave, "no-wait", false, "return at once; the brokers go on")
			f.BoolVar(&undo, "undo", false, "let the broker have new replicas again; those that have moved stay where they are")
			a.changes(f)
		},
		run: func(ctx context.Context, args []string) error {
			id, err := nodeID(args[0])
			if err != nil {
				return err
			}
			if how.throttle, err = parseThrottle(rate); err != nil {
				return err
			}
			adm, err := a.admin(ctx)
			if err != nil {
				return err
			}
			defer adm.Close()
			if undo && a.dryRun {
				a.note("dry run: nothing changed")
				return nil
			}
			if undo {
				err := altered(adm.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: cordoned}}, id))
				if err == nil {
					a.note("broker %d gets new replicas again; those that have moved stay where they are", id)
				}
				return err
			}
			return a.drain(ctx, adm, id, how)
		},
	})
}

func (a *app) drain(ctx context.Context, adm *kadm.Client, id int32, how moving) error {
	m, err := adm.Metadata(ctx)
	if err != nil {
		return admin.Failed("ask for metadata", err, "", "")
	}
	moves, err := drained(id, m)
	if err != nil {
		return err
	}
	var unfinished error
	if !how.leave { // else the moves wait in the cluster until the leaders are back
		moves, unfinished = withoutOffline(id, moves, m)
	}
	if a.dryRun {
		return errors.Join(a.showDryRun(moves), unfinished)
	}
	agreed, err := a.confirm(fmt.Sprintf("move %s away from broker %d", plenty(len(moves), "replica"), id))
	if err != nil || !agreed {
		return err
	}
	if slices.ContainsFunc(m.Brokers, func(b kadm.BrokerDetail) bool { return b.NodeID == id }) {
		all := "*"
		if err := altered(adm.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: cordoned, Value: &all}}, id)); err != nil {
			return err
		}
	}
	if len(moves) == 0 {
		return errors.Join(movedListing.show(a, nil), unfinished)
	}
	return errors.Join(a.carryOut(ctx, adm, moves, how), unfinished)
}

// drained returns where the replicas of a broker are to go. Each goes to the broker with the fewest
// replicas of those in a rack where the partition has no other, if there is one. It keeps its place
// among the replicas, so the leaderships are spread as well.
func drained(id int32, m kadm.Metadata) ([]assignment, error) {
	racks, replicas := map[int32]string{}, map[int32]int{}
	for _, b := range m.Brokers {
		if racks[b.NodeID] = fmt.Sprint(b.NodeID); b.Rack != nil {
			racks[b.NodeID] = "rack " + *b.Rack
		}
	}
	m.Topics.EachPartition(func(p kadm.PartitionDetail) {
		for _, b := range p.Replicas {
			replicas[b]++
		}
	})
	var moves []assignment
	var stuck []assignment // partitions that no other broker can take
	for _, t := range m.Topics.Sorted() {
		for _, p := range t.Partitions.Sorted() {
			at := slices.Index(p.Replicas, id)
			if at < 0 {
				continue
			}
			used := map[string]bool{}
			for _, b := range p.Replicas {
				used[racks[b]] = used[racks[b]] || b != id
			}
			best := int32(-1)
			for _, b := range m.Brokers.NodeIDs() {
				if b == id || slices.Contains(p.Replicas, b) {
					continue
				}
				if best < 0 || used[racks[b]] != used[racks[best]] && !used[racks[b]] || used[racks[b]] == used[racks[best]] && replicas[b] < replicas[best] {
					best = b
				}
			}
			if best < 0 {
				stuck = append(stuck, assignment{topic: p.Topic, partition: p.Partition})
				continue
			}
			replicas[best]++
			to := slices.Clone(p.Replicas)
			to[at] = best
			moves = append(moves, assignment{p.Topic, p.Partition, p.Replicas, to})
		}
	}
	if len(stuck) == 0 {
		return moves, nil
	}
	others := len(slices.DeleteFunc(m.Brokers.NodeIDs(), func(b int32) bool { return b == id }))
	return nil, cannotMove(id, stuck, fmt.Sprintf("without broker %d there are only %s", id, plenty(others, "broker")),
		"start another broker first, or give them fewer replicas: ottla partition move TOPIC --to …")
}

// withoutOffline returns the moves of partitions that have a leader, and an error that names the
// other topics. Their new replicas would have nothing to copy from, and would hold up the rest.
func withoutOffline(id int32, moves []assignment, m kadm.Metadata) ([]assignment, error) {
	var online, offline []assignment
	for _, move := range moves {
		if m.Topics[move.topic].Partitions[move.partition].Leader < 0 {
			offline = append(offline, move)
		} else {
			online = append(online, move)
		}
	}
	if len(offline) == 0 {
		return online, nil
	}
	return online, cannotMove(id, offline, "there is no leader to copy from", "start their brokers, and drain again; see: ottla partition list --offline")
}

// cannotMove reports the partitions that keep a drain from finishing.
func cannotMove(id int32, stuck []assignment, cause, remedy string) error {
	return fmt.Errorf("drain broker %d: %s cannot move: %s; topics: %s (%s)",
		id, plenty(len(stuck), "partition"), cause, strings.Join(topicsMoved(stuck), ", "), remedy)
}

// topicsMoved returns the topics of moves, which are sorted by topic.
func topicsMoved(moves []assignment) (topics []string) {
	for _, m := range moves {
		topics = append(topics, m.topic)
	}
	return slices.Compact(topics)
}
