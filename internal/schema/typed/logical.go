package typed

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// A Logical is a type that is stored as another, its base: a date as an int, for instance.
type Logical struct {
	Type Type
	// Convert returns the value of Type for a value of the base that is not
	// null. The result may alias v.
	Convert func(v Value, a *Arena) (Value, error)
}

// ConnectDecimal is the name of Kafka Connect's decimal type. In JSON its values
// are either bytes in base64, or numbers, which [ParseDecimal] reads.
const ConnectDecimal = "org.apache.kafka.connect.data.Decimal"

const (
	precisionParameter  = "connect.decimal.precision"
	scaleParameter      = "scale"
	columnTypeParameter = "__debezium.source.column.type"
)

// ConnectParameters picks the parameters that [Connect] reads from a JSON object.
func ConnectParameters(object map[string]any) map[string]string {
	parameters := map[string]string{}
	for _, key := range []string{precisionParameter, scaleParameter, columnTypeParameter} {
		parameters[key], _ = object[key].(string)
	}
	return parameters
}

// Connect returns the meaning of a schema of Kafka Connect that has a name and
// parameters, whichever converter wrote it. It knows Debezium's names too. ok
// is false if the values stay those of base.
func Connect(name string, parameters map[string]string, base Type) (_ Logical, ok bool) {
	switch {
	case name == ConnectDecimal && base.Kind == Binary:
		precision, err := strconv.Atoi(parameters[precisionParameter])
		if err != nil {
			precision = MaxPrecision
		}
		scale, err := strconv.Atoi(parameters[scaleParameter])
		return Unscaled(precision, scale), err == nil
	case name == "io.debezium.data.VariableScaleDecimal":
		return ScaledStruct(base, Type{Kind: String})
	case base.Kind == Long && strings.HasPrefix(parameters[columnTypeParameter], "BIGINT UNSIGNED"):
		// By default Debezium lets the upper half of MySQL's type wrap around.
		return Logical{Uint64(), func(v Value, a *Arena) (Value, error) { return Uint64Value(uint64(v.Int), a), nil }}, true
	}
	return Temporal(connectTimes[name], base.Kind)
}

// connectTimes has the names for [Temporal]. Debezium's MicroTime and
// MicroDuration need no conversion, and its types of nanoseconds stay exact as longs.
var connectTimes = map[string]string{
	"org.apache.kafka.connect.data.Date":      "date",
	"org.apache.kafka.connect.data.Time":      "time-millis",
	"org.apache.kafka.connect.data.Timestamp": "timestamp-millis",
	"io.debezium.time.Date":                   "date",
	"io.debezium.time.IsoDate":                "date",
	"io.debezium.time.Time":                   "time-millis",
	"io.debezium.time.Timestamp":              "local-timestamp-millis",
	"io.debezium.time.MicroTimestamp":         "local-timestamp-micros",
	"io.debezium.time.IsoTimestamp":           "date-time-local",
	"io.debezium.time.ZonedTimestamp":         "date-time",
}

// Temporal returns a type of dates or times: by Avro's name if base is an
// integer, and by JSON Schema's format if it is String.
//
// A time of day is a Long of microseconds, not a Time. Spark does not open a
// table that has a Time, and MySQL's TIME ranges over ±838 hours.
func Temporal(name string, base Kind) (_ Logical, ok bool) {
	if base == Int {
		base = Long
	}
	for _, t := range temporals {
		if t.name == name && t.base == base {
			return Logical{Type{Kind: t.kind}, t.convert}, true
		}
	}
	return Logical{}, false
}

var temporals = []struct {
	name       string
	base, kind Kind
	convert    func(Value, *Arena) (Value, error)
}{
	{"date", Long, Date, fromDays},
	{"time-millis", Long, Long, fromMillis},
	{"timestamp-millis", Long, TimestampTZ, fromMillis},
	{"timestamp-micros", Long, TimestampTZ, fromMicros},
	{"local-timestamp-millis", Long, Timestamp, fromMillis},
	{"local-timestamp-micros", Long, Timestamp, fromMicros},
	{"date", String, Date, fromDateText},
	{"date-time", String, TimestampTZ, fromTimestampText},
	{"date-time-local", String, Timestamp, fromTimestampText},
}

// Debezium writes these for PostgreSQL's infinite timestamps, whatever the unit.
const (
	infinity         = 9223372036825200000
	negativeInfinity = -9223372036832400000
)

func fromDays(v Value, _ *Arena) (Value, error) {
	if v.Int != int64(int32(v.Int)) {
		return Value{}, fmt.Errorf("a date of %d days is out of range", v.Int)
	}
	return v, nil
}

func fromMicros(v Value, _ *Arena) (Value, error) { return v, nil }

func fromMillis(v Value, _ *Arena) (Value, error) {
	switch {
	case v.Int >= math.MinInt64/1000 && v.Int <= math.MaxInt64/1000:
		return IntValue(v.Int * 1000), nil
	case v.Int == infinity || v.Int == negativeInfinity:
		return v, nil
	}
	return Value{}, fmt.Errorf("a time of %d milliseconds is out of range", v.Int)
}

func fromDateText(v Value, _ *Arena) (Value, error) {
	if days, ok := ParseDate(v.Bytes); ok {
		return IntValue(days), nil
	}
	return Value{}, errors.New("the text is not a date such as 2026-12-24")
}

func fromTimestampText(v Value, _ *Arena) (Value, error) {
	switch micros, ok := ParseTimestamp(v.Bytes); {
	case ok:
		return IntValue(micros), nil
	case string(v.Bytes) == "infinity":
		return IntValue(infinity), nil
	case string(v.Bytes) == "-infinity":
		return IntValue(negativeInfinity), nil
	}
	return Value{}, errors.New("the text is not a time such as 2026-12-24T18:30:05Z")
}

// Unscaled returns the decimal type whose base is the unscaled number as Binary.
func Unscaled(precision, scale int) Logical {
	t := DecimalOf(precision, scale)
	return Logical{t, func(v Value, a *Arena) (Value, error) { return DecimalValue(v.Bytes, scale, t, a) }}
}

// ScaledStruct returns the type t, which is from [DecimalOf], if base is a
// struct with an unscaled "value" and its "scale".
func ScaledStruct(base, t Type) (_ Logical, ok bool) {
	value, scale := base.Index("value"), base.Index("scale")
	if value < 0 || scale < 0 || base.Fields[value].Type.Kind != Binary || base.Fields[scale].Type.Kind != Int {
		return Logical{}, false
	}
	return Logical{t, func(v Value, a *Arena) (Value, error) {
		return DecimalValue(v.Items[value].Bytes, int(v.Items[scale].Int), t, a)
	}}, true
}
