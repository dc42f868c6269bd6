package report

import (
	"fmt"
	"slices"
)

// Guarantees is the workload that compares the brokers on one node, with and without syncs.
const Guarantees = "guarantees"

// guaranteeLoads are the loads that it measures with each guarantee.
var guaranteeLoads = []load{
	{"Kafka's producer test", Guarantees + "/java"},
	{"batches of 64 KiB for 16 partitions", Guarantees + "/bulk16"},
	{"keyed records with a consumer group", Guarantees + "/keyed"},
}

// guarantees compares the brokers three ways: with their defaults, both syncing, and neither.
func (d *writer) guarantees() {
	d.printf("## Beside Apache Kafka\n\n")
	if summary := sameGuarantee(d.rs); summary != "" {
		d.printf("%s\n\n", summary)
	}
	d.printf("A *syncing* Apache Kafka has `flush.messages=1`, and like ottla acknowledges only what is on disk. Its documentation recommends replication instead, which one node does not show. *Not durable* is `ottla.acks.durable=false`.\n\n" +
		"Kafka's producer test sends 300,000 records of 1 KiB to one partition, with the Java client's defaults. The large batches come from four connections, and the keyed records go to 100 partitions.\n" +
		"A measurement takes seconds, so without syncs much of it ends in the page cache.\n\n")
	var rows [][]string
	add := func(l load, metric, unit string) {
		stat := func(broker string) Stat { return d.rs.Stat(broker, l.workload, metric) }
		if stat(Apache).N+stat(Ottla).N == 0 {
			return
		}
		rows = append(rows, []string{l.label + d.rs.disturbance(l.workload), unit, stat(Apache).orDash(), stat(Syncing).orDash(), stat(Ottla).orDash(), stat(Cached).orDash(),
			ratio(stat(Ottla), stat(Apache)), ratio(stat(Ottla), stat(Syncing)), ratio(stat(Cached), stat(Apache))})
	}
	java, bulk, keyed := guaranteeLoads[0], guaranteeLoads[1], guaranteeLoads[2]
	add(java, "mb_s", "MB/s")
	add(load{java.label + ", `acks=1`", java.workload + "-acks-1"}, "mb_s", "MB/s")
	add(bulk, "mb_s", "MB/s")
	add(bulk, "broker_cpu_s_per_gb", cpuPerGB)
	add(keyed, "mb_s", "MB/s")
	d.table([]string{"work", "figure", "Apache", "Apache, syncing", "ottla", "ottla, not durable", "ratio: defaults", "both sync", "neither syncs"}, rows)
}

// sameGuarantee returns a sentence with the range of ottla's throughput over Apache's, for each way
// to compare them. It is empty unless all loads were measured in all ways.
func sameGuarantee(rs Results) string {
	var ranges []any
	for _, pair := range [][2]string{{Ottla, Syncing}, {Cached, Apache}, {Ottla, Apache}} {
		var ratios []float64
		for _, l := range guaranteeLoads {
			ours, theirs := rs.Stat(pair[0], l.workload, "mb_s"), rs.Stat(pair[1], l.workload, "mb_s")
			if ours.N == 0 || theirs.Median == 0 {
				return ""
			}
			ratios = append(ratios, ours.Median/theirs.Median)
		}
		ranges = append(ranges, twoDigits(slices.Min(ratios))+" to "+twoDigits(slices.Max(ratios)))
	}
	return fmt.Sprintf("On one node and under three loads, ottla has %s times Apache Kafka's throughput if both sync before they acknowledge, and %s times if neither does. "+
		"With the defaults, where only ottla syncs, it has %s times.", ranges...)
}
