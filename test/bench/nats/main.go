// Command nats measures ottla beside NATS JetStream, and prints the table of
// docs/explain/comparison.md. It is a module of its own, so that ottla does not depend on NATS.
// It needs Linux, and the ports from 22001 to 22013.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"syscall"
)

func main() {
	rounds := flag.Int("rounds", 3, "how often each figure is measured")
	flag.Parse()
	if flag.NArg() != 2 || *rounds < 1 {
		log.Fatal("usage: nats [-rounds N] PATH/nats-server PATH/ottla")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	brokers := []*broker{
		{binary: flag.Arg(0), configure: configureNATS, connect: connectNATS},
		{binary: flag.Arg(1), configure: configureOttla, connect: connectOttla},
	}
	for round := range *rounds {
		for _, w := range workloads {
			for i := range brokers {
				b := brokers[(round+i)%len(brokers)]
				if err := b.run(ctx, w); err != nil {
					log.Fatalf("%s: %s: %v", b.binary, w.name, err)
				}
			}
		}
	}
	fmt.Println("| work | figure | NATS JetStream | ottla |\n| --- | --- | --- | --- |")
	for _, r := range brokers[0].rows {
		fmt.Printf("| %s | %s | %s | %s |\n", r.work, r.figure, cell(brokers[0].values[r]), cell(brokers[1].values[r]))
	}
}

// cell returns the median of the values, with the lowest and the highest if they differ.
func cell(values []float64) string {
	slices.Sort(values)
	low, high := twoDigits(values[0]), twoDigits(values[len(values)-1])
	if low == high {
		return low
	}
	median := (values[(len(values)-1)/2] + values[len(values)/2]) / 2
	return fmt.Sprintf("%s (%s–%s)", twoDigits(median), low, high)
}

func twoDigits(v float64) string {
	rounded, _ := strconv.ParseFloat(fmt.Sprintf("%.2g", v), 64) // a printed number parses
	return strconv.FormatFloat(rounded, 'f', -1, 64)
}
