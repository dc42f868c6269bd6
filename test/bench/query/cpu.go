//go:build linux

package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// recordBytes is the size of each value.
const recordBytes = 300

// fill writes the orders to a file, a line each, and to the topic orders with their ids as keys.
func (b *bench) fill(ctx context.Context) error {
	file, err := os.Create(filepath.Join(b.dir, "orders.jsonl"))
	if err != nil {
		return err
	}
	out, random := bufio.NewWriter(file), rand.New(rand.NewPCG(1, 2))
	pick := func(words ...string) string { return words[random.IntN(len(words))] }
	for i := range b.records {
		line := fmt.Sprintf(`{"id":"order-%d","time":%d,"status":%q,"items":[{"sku":"sku-%05d","count":%d},{"sku":"sku-%05d","count":%d}],"buyer":{"id":%d,"city":"%s"},"total":%d.%02d,"note":"`,
			i, 1_800_000_000_000+int64(i)*7, pick("created", "paid", "shipped"), random.IntN(50_000), 1+random.IntN(5), random.IntN(50_000), 1+random.IntN(5),
			1_000_000+i*7919%(b.records/3), pick("Berlin", "Lyon", "Oslo", "Porto", "Turin", "Leeds", "Gent", "Graz", "Riga", `M\u00fcnchen`), random.IntN(1000), random.IntN(100))
		for len(line) < recordBytes {
			line += pick("please ", "leave ", "the ", "parcel ", "at ", "door ", "ring ", "twice ", "gift ", "wrap ", "before ", "noon ")
		}
		fmt.Fprintf(out, "%s\"}\n", line[:recordBytes-len(`"}`)])
	}
	if err := errors.Join(out.Flush(), file.Close(), b.broker.Create(ctx, partitions, "orders")); err != nil {
		return err
	}
	_, _, err = b.shell(ctx, `cut -d'"' -f4 orders.jsonl | paste -d' ' - orders.jsonl | "$OTTLA" produce orders -b $BROKER -f '%k %v\n'`)
	return err
}

// shell runs a pipeline. It returns its output, and the CPU time of its processes. That of the
// broker counts if the console searches.
func (b *bench) shell(ctx context.Context, line string) (output string, cpuSeconds float64, err error) {
	cmd := exec.CommandContext(ctx, "bash", "-o", "pipefail", "-c", line)
	cmd.Dir, cmd.Stderr = b.dir, os.Stderr
	cmd.Env = append(os.Environ(), "OTTLA="+b.binary, "BROKER="+b.broker.Address, "CONSOLE="+b.broker.Console, "LC_ALL=C")
	before, errBefore := b.broker.Usage()
	out, err := cmd.Output()
	after, errAfter := b.broker.Usage()
	if err := errors.Join(err, errBefore, errAfter); err != nil {
		return "", 0, fmt.Errorf("%s: %w", line, err)
	}
	if cpuSeconds = (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds(); strings.Contains(line, "$CONSOLE") {
		cpuSeconds += after.CPUSeconds - before.CPUSeconds
	}
	return string(out), cpuSeconds, nil
}

// A way is a pipeline, with the name of its row.
type way struct{ row, line string }

// compare runs a baseline and other ways in turns, and adds their median CPU times. All must print
// as many lines, and at least one.
func (b *bench) compare(ctx context.Context, baseline string, ways ...way) error {
	ways = append([]way{{line: baseline}}, ways...)
	seconds, want := make([][]float64, len(ways)), 0
	for range b.rounds {
		for i, w := range ways {
			output, cpu, err := b.shell(ctx, w.line)
			if err != nil {
				return err
			}
			if i == 0 {
				want = strings.Count(output, "\n")
			}
			if got := strings.Count(output, "\n"); got != want || got == 0 {
				return fmt.Errorf("%s prints %d lines, and %s prints %d", w.line, got, baseline, want)
			}
			seconds[i] = append(seconds[i], cpu)
		}
	}
	for i, w := range ways[1:] {
		b.results.AddBaseline(w.row, median(seconds[0]))
		b.results.Add(w.row, median(seconds[1+i]))
	}
	return nil
}

func median(figures []float64) float64 { return slices.Sorted(slices.Values(figures))[len(figures)/2] }

// buyer has a few orders, and fieldSearch is the console's download of them.
const (
	buyer       = "1000000"
	fieldSearch = "/api/v1/topics/orders/download?field=buyer.id%3D" + buyer
)

func (b *bench) searches(ctx context.Context) error {
	const kcat, consume = "kcat -C -e -q -b $BROKER -t orders ", `"$OTTLA" consume orders -e -b $BROKER `
	err := b.compare(ctx, kcat+"| jq -c 'select(.buyer.id == "+buyer+")'",
		way{"`consume` by a field, against `kcat \\| jq`, CPU seconds", consume + "--field buyer.id=" + buyer},
		way{"the same in the console", `curl -fsS "$CONSOLE` + fieldSearch + `"`},
		way{"`consume` by a field with `<=`, which no search for bytes can shorten", consume + "--field 'buyer.id<=" + buyer + "'"})
	if err != nil {
		return err
	}
	key := fmt.Sprint("order-", b.records/2)
	return b.compare(ctx, kcat+`-f '%k %s\n' | grep '^`+key+` '`,
		way{"`consume` by a key, against `kcat \\| grep`, CPU seconds", consume + "--key " + key},
		way{"the same up to the first match, with `-n 1`", consume + "-n 1 --key " + key})
}

func (b *bench) keyField(ctx context.Context) error {
	if err := b.broker.Create(ctx, partitions, "written"); err != nil {
		return err
	}
	const produce = `"$OTTLA" produce written -b $BROKER -o jsonl <orders.jsonl `
	return b.compare(ctx, produce, way{"`produce --key-field`, against plain lines, CPU seconds", produce + "--key-field id"})
}
