package config

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// values are the settings of a node, a topic or a group: one for every key of a table.
//
// The getters take the name of a key in the table. They panic for an unknown key or one of another
// type, because the names are constants in the program.
type values struct {
	table    *table
	settings map[string]setting
}

func newValues(t *table) values { return values{t, make(map[string]setting, len(t.keys))} }

// get returns a setting. It panics if the table has no such key, or the key is not of one of the
// types.
func (v *values) get(name string, types ...kmsg.ConfigType) setting {
	s, ok := v.settings[name]
	if !ok {
		panic("config: there is no key named " + name)
	}
	if k := v.table.find(name); len(types) > 0 && !slices.Contains(types, k.Type) {
		panic(fmt.Sprintf("config: %s is of type %s", name, kafkaTypes[k.Type]))
	}
	return s
}

// Int returns a key of type INT or SHORT; 0 if it is null.
func (v *values) Int(name string) int { return int(v.get(name, Int, Short).integer) }

// Long returns a key of type INT, SHORT or LONG; 0 if it is null.
func (v *values) Long(name string) int64 { return v.get(name, Int, Short, Long).integer }

// Bytes returns the same as Long. It is for keys that count bytes.
func (v *values) Bytes(name string) int64 { return v.Long(name) }

// Double returns a key of type DOUBLE.
func (v *values) Double(name string) float64 { return v.get(name, Double).double }

// Bool returns a key of type BOOLEAN.
func (v *values) Bool(name string) bool { return v.get(name, Boolean).boolean }

// String returns any key in Kafka's canonical form; empty if it is null.
func (v *values) String(name string) string { return v.get(name).text }

// List returns a key of type LIST. The caller must not change the slice.
func (v *values) List(name string) []string { return v.get(name, List).list }

// IsNull reports whether a key has no value, which is null in Java.
func (v *values) IsNull(name string) bool { return v.get(name).null }

// IsSet reports whether the key was set, even to its default.
func (v *values) IsSet(name string) bool {
	return v.get(name).origin.Source != kmsg.ConfigSourceDefaultConfig
}

// Origin returns where the value of a key was set.
func (v *values) Origin(name string) Origin { return v.get(name).origin }

// Duration returns a key that is a time. The end of its name gives the unit. Times that
// are too long become the longest time.Duration. Negative ones stay negative, which means
// "no limit" in Kafka.
func (v *values) Duration(name string) time.Duration {
	k := v.table.find(name)
	n := v.Long(name)
	switch k.Unit() {
	case "ms":
		return saturate(n, time.Millisecond)
	case "s":
		return saturate(n, time.Second)
	case "min":
		return saturate(n, time.Minute)
	case "h":
		return saturate(n, time.Hour)
	}
	panic("config: " + name + " is not a duration")
}

func saturate(n int64, unit time.Duration) time.Duration {
	if n > math.MaxInt64/int64(unit) {
		return math.MaxInt64
	}
	if n < math.MinInt64/int64(unit) {
		return math.MinInt64
	}
	return time.Duration(n) * unit
}
