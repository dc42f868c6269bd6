package report

import (
	"fmt"
	"slices"
)

// KeyedReplicated is the workload that compares three replicas with the floor. Its lines are named
// KeyedReplicated/RATE, with FirstMinute before the slash for a new cluster.
const (
	KeyedReplicated = "keyed-replicated"
	FirstMinute     = "/first-minute"
)

// ReplicaRates are the records a second of [KeyedReplicated]. 0 is unlimited.
var ReplicaRates = []int{1000, 10000, 20000, 0}

// KeyedPartitions is over how many partitions the published figures of [KeyedReplicated] are.
const KeyedPartitions = 100

// besideFloor shows how near three durable replicas come to the least that they can cost.
func (d *writer) besideFloor() {
	partitions := float64(KeyedPartitions)
	if i := slices.IndexFunc(d.rs, func(l Line) bool { return l.Of == KeyedReplicated && l.Values["partitions"] > 0 }); i >= 0 {
		partitions = d.rs[i].Values["partitions"]
	}
	d.printf("## What three replicas cost\n\n"+
		"Three nodes share the machine and its disk, with `min.insync.replicas=2`. They take keyed records for %s partitions at each rate for 5 s: in the cluster's first minute, and again after it. CPU is that of all three. Latencies include waiting for a core.\n\n"+
		"[The floor](../../test/bench/load/floor.go) is a program that does only the unavoidable work. It checks each batch's CRC, appends it to a segment and a journal on all three nodes, and responds after their commits. It never syncs its segments, which a broker must.\n"+
		"Apache Kafka has no figure here, since three JVMs under load need six cores.\n\n", short(partitions))
	header := []string{"records a second", "figure", "the floor", "ottla", "ratio", "ottla's first minute"}
	syncingFloor := slices.ContainsFunc(d.rs, func(l Line) bool { return l.Broker == SyncingFloor })
	if syncingFloor {
		header = append(header, "the floor, syncing its segments")
	}
	var rows [][]string
	add := func(label string, rate int, figures ...[2]string) {
		warm, early := fmt.Sprint(KeyedReplicated, "/", rate), fmt.Sprint(KeyedReplicated, FirstMinute, "/", rate)
		if !slices.ContainsFunc(d.rs, func(l Line) bool { return l.Workload == warm }) {
			return
		}
		for _, f := range figures {
			floor, ottla := d.rs.atRate(Floor, warm, f[0]), d.rs.atRate(Ottla, warm, f[0])
			row := []string{label, f[1], floor.String(), ottla.String(), "–", d.rs.atRate(Ottla, early, f[0]).String()}
			if floor.saturated+ottla.saturated == 0 {
				row[4] = ratio(ottla.Stat, floor.Stat)
			}
			if syncingFloor {
				row = append(row, d.rs.atRate(SyncingFloor, warm, f[0]).String())
			}
			rows = append(rows, row)
		}
	}
	for _, rate := range ReplicaRates {
		if rate == 0 {
			add("unlimited", rate, [2]string{"mb_s", "MB/s"})
		} else {
			add(short(float64(rate)), rate, [2]string{"broker_cores", "CPU, cores"}, p50, p99)
		}
	}
	d.table(header, rows)
}

// A ratedStat is a figure at a fixed rate, with the conditions that limit its meaning.
type ratedStat struct {
	Stat
	saturated int // rounds in which the broker did not sustain the rate; they have no latencies
	disturbed bool
}

func (rs Results) atRate(broker, workload, metric string) ratedStat {
	return ratedStat{rs.Stat(broker, workload, metric), rs.Stat(broker, workload, "saturated").N, rs.Stat(broker, workload, "machine_stolen").Max > MostStolen}
}

func (s ratedStat) String() string {
	text := s.orDash()
	switch {
	case s.saturated > 0 && s.N == 0:
		text = "**saturated**"
	case s.saturated > 0:
		text += fmt.Sprintf(", **saturated** in %d", s.saturated)
	}
	if s.disturbed {
		text += ", **disturbed**"
	}
	return text
}
