//go:build linux

package rig

import (
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// Results is a table whose rows have a figure, a baseline to compare it with, or both. The zero
// value is empty. Several goroutines may add to it.
type Results struct {
	mu   sync.Mutex
	rows []row
}

type row struct {
	name             string
	baseline, figure *float64 // nil unless measured
}

// Add sets the figure of a row.
func (r *Results) Add(name string, figure float64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.rowLocked(name).figure = &figure
}

// AddBaseline sets the baseline of a row.
func (r *Results) AddBaseline(name string, baseline float64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.rowLocked(name).baseline = &baseline
}

func (r *Results) rowLocked(name string) *row {
	i := slices.IndexFunc(r.rows, func(r row) bool { return r.name == name })
	if i < 0 {
		i, r.rows = len(r.rows), append(r.rows, row{name: name})
	}
	return &r.rows[i]
}

// Print prints Markdown with the given headings, after all rows have been added. The ratio is that
// of the figure to the baseline.
func (r *Results) Print(baseline, figure string) {
	fmt.Printf("\n| %d cores | %s | %s | ratio |\n| --- | --- | --- | --- |\n", runtime.NumCPU(), baseline, figure)
	for _, row := range r.rows {
		ratio := ""
		if row.baseline != nil && row.figure != nil {
			ratio = fmt.Sprintf("%.2f", *row.figure / *row.baseline)
		}
		fmt.Printf("| %s | %s | %s | %s |\n", row.name, format(row.baseline), format(row.figure), ratio)
	}
}

// ParseResults returns the baseline and the figure of each row that [Results.Print] has printed.
// One that is missing is 0.
func ParseResults(printed string) map[string][2]float64 {
	rows := map[string][2]float64{}
	for line := range strings.Lines(printed) {
		if cells := strings.Split(strings.TrimPrefix(line, "| "), " | "); len(cells) == 4 {
			baseline, _ := strconv.ParseFloat(cells[1], 64)
			figure, _ := strconv.ParseFloat(cells[2], 64)
			rows[cells[0]] = [2]float64{baseline, figure}
		}
	}
	return rows
}

func format(figure *float64) string {
	switch {
	case figure == nil:
		return ""
	case *figure >= 10:
		return fmt.Sprintf("%.0f", *figure)
	}
	return fmt.Sprintf("%.1f", *figure)
}
