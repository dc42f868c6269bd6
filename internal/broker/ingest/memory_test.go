//go:build !race

// With the race detector pools lose what they hold, so that allocations cannot be counted.

package ingest_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
)

// allocated returns how many bytes the process allocates during f, with empty pools.
func allocated(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// TestManyFieldsTakeNoMemory: an object costs what a string of its size does, and the buffers that
// grow while it is compacted.
func TestManyFieldsTakeNoMemory(t *testing.T) {
	var fields strings.Builder
	for i := range 100_000 {
		fmt.Fprintf(&fields, `"%x":0,`, i)
	}
	object, text := "{"+fields.String()+`"z":0}`, `"`+strings.Repeat("x", fields.Len())+`"`
	inCluster(t, map[string]string{"message.max.bytes": "1000"}, func(c *cluster) {
		for _, test := range [][3]string{{"", proxyJSON, `{"records":[{"value":%s}]}`}, {"?key-field=k", plain, `{"k":%s}`}} {
			cost := func(value string) uint64 {
				body := fmt.Sprintf(test[2], value)
				return allocated(func() { c.expect(c.post("POST /topics/t/partitions/0"+test[0], test[1], body), "413 ") })
			}
			if usual, got := cost(text), cost(object); got > usual+13*uint64(len(object)) {
				c.t.Errorf("%s: an object takes %d bytes, and a string %d", test[2], got, usual)
			}
		}
	})
}
