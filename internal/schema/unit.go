package schema

import (
	"cmp"
	"fmt"
	"strconv"
)

// UnitChanged is the kind of an [Incompatibility] of two units. Confluent's registry has none.
const UnitChanged = "UNIT_CHANGED"

// A Unit says what a stored number counts, such as "milliseconds since 1970". It is empty if the
// schema does not say. A reader with another unit than the writer's gets no error, but another
// value: it takes 12.50 for 0.1250.
type Unit string

// DecimalUnit returns the unit of a decimal.
func DecimalUnit(scale int) Unit { return Unit(fmt.Sprint("a decimal with the scale ", scale)) }

// ConnectUnit returns the unit of a type of Kafka Connect or Debezium, by its name and its
// parameter "scale".
func ConnectUnit(name, scale string) Unit {
	if n, err := strconv.Atoi(scale); err == nil && name == "org.apache.kafka.connect.data.Decimal" {
		return DecimalUnit(n)
	}
	return connectUnits[name]
}

// The units of times. A timestamp with a zone has the same one as a local timestamp.
const (
	Days                Unit = "days since 1970"
	Millis              Unit = "milliseconds since 1970"
	Micros              Unit = "microseconds since 1970"
	Nanos               Unit = "nanoseconds since 1970"
	MillisSinceMidnight Unit = "milliseconds since midnight"
	MicrosSinceMidnight Unit = "microseconds since midnight"
)

var connectUnits = map[string]Unit{
	"org.apache.kafka.connect.data.Date":      Days,
	"org.apache.kafka.connect.data.Time":      MillisSinceMidnight,
	"org.apache.kafka.connect.data.Timestamp": Millis,
	"io.debezium.time.Date":                   Days,
	"io.debezium.time.Time":                   MillisSinceMidnight,
	"io.debezium.time.MicroTime":              MicrosSinceMidnight,
	"io.debezium.time.NanoTime":               "nanoseconds since midnight",
	"io.debezium.time.Timestamp":              Millis,
	"io.debezium.time.MicroTimestamp":         Micros,
	"io.debezium.time.NanoTimestamp":          Nanos,
	"io.debezium.time.MicroDuration":          "a duration in microseconds",
	"io.debezium.time.NanoDuration":           "a duration in nanoseconds",
}

// Misreads reports whether a reader with this unit takes a writer's values for others. A schema may
// add or drop a unit, since that only says more or less about the same values.
func (u Unit) Misreads(writer Unit) bool { return u != "" && writer != "" && u != writer }

// UnitChange returns the incompatibility of a place, such as "field price", whose unit differs.
func (c *Comparison) UnitChange(place string, reader, writer Unit) Incompatibility {
	return Incompatibility{Kind: UnitChanged, Reason: fmt.Sprintf("%s is %s in %s, but %s in %s",
		place, writer, cmp.Or(c.Writer, "the writer's schema"), reader, cmp.Or(c.Reader, "the reader's schema"))}
}
