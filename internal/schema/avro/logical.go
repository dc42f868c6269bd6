package avro

import (
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"

	"ottla/internal/schema/jsonout"
)

// A timeType is a logical type that counts units from 1970, or from midnight.
type timeType struct {
	kind   kind
	unit   time.Duration
	layout string
}

// timeTypes has those of the specification. Debezium writes its own, unless time.precision.mode is
// connect.
var timeTypes = map[string]timeType{
	"date":                   {kindInt, 24 * time.Hour, time.DateOnly},
	"time-millis":            {kindInt, time.Millisecond, jsonout.ClockLayout},
	"time-micros":            {kindLong, time.Microsecond, jsonout.ClockLayout},
	"timestamp-millis":       {kindLong, time.Millisecond, jsonout.ZonedLayout},
	"timestamp-micros":       {kindLong, time.Microsecond, jsonout.ZonedLayout},
	"timestamp-nanos":        {kindLong, time.Nanosecond, jsonout.ZonedLayout},
	"local-timestamp-millis": {kindLong, time.Millisecond, jsonout.LocalLayout},
	"local-timestamp-micros": {kindLong, time.Microsecond, jsonout.LocalLayout},
	"local-timestamp-nanos":  {kindLong, time.Nanosecond, jsonout.LocalLayout},

	"io.debezium.time.Date":           {kindInt, 24 * time.Hour, time.DateOnly},
	"io.debezium.time.Time":           {kindInt, time.Millisecond, jsonout.ClockLayout},
	"io.debezium.time.MicroTime":      {kindLong, time.Microsecond, jsonout.ClockLayout},
	"io.debezium.time.NanoTime":       {kindLong, time.Nanosecond, jsonout.ClockLayout},
	"io.debezium.time.Timestamp":      {kindLong, time.Millisecond, jsonout.LocalLayout},
	"io.debezium.time.MicroTimestamp": {kindLong, time.Microsecond, jsonout.LocalLayout},
	"io.debezium.time.NanoTimestamp":  {kindLong, time.Nanosecond, jsonout.LocalLayout},
}

func (l timeType) time(n int64) time.Time {
	if l.unit > time.Second {
		return time.Unix(n*int64(l.unit/time.Second), 0).UTC()
	}
	second := int64(time.Second / l.unit)
	return time.Unix(n/second, n%second*int64(l.unit)).UTC()
}

func (l timeType) format(n int64) string { return l.time(n).Format(l.layout) }

// parse is the inverse of format. It refuses a time that the unit cannot express exactly.
func (l timeType) parse(s string) (n int64, ok bool) {
	at, err := time.Parse(l.layout, s)
	if err != nil {
		return 0, false
	}
	if l.layout == jsonout.ClockLayout {
		at = at.AddDate(1970, 0, 0)
	}
	if l.unit > time.Second {
		n = at.Unix() / int64(l.unit/time.Second)
	} else {
		n = at.Unix()*int64(time.Second/l.unit) + int64(at.Nanosecond())/int64(l.unit)
	}
	return n, l.time(n).Equal(at)
}

// durationFormat prints the months, days, seconds and milliseconds of the logical type duration.
const durationFormat = "P%dM%dDT%d.%03dS"

// parseDuration returns the months, days and milliseconds of a text in durationFormat.
func parseDuration(s string) (parts [3]uint32, ok bool) {
	var seconds, millis uint32
	if _, err := fmt.Sscanf(s, durationFormat, &parts[0], &parts[1], &seconds, &millis); err != nil {
		return parts, false
	}
	parts[2] = seconds*1000 + millis
	return parts, s == fmt.Sprintf(durationFormat, parts[0], parts[1], parts[2]/1000, parts[2]%1000)
}

// maxDigits bounds the arithmetic on a decimal. It is more than Decode prints.
const maxDigits = 2000

// validLogicalBytes reports whether bytes are a value of the logical type of t.
func validLogicalBytes(t *node, b []byte) bool {
	switch t.logical {
	case "decimal":
		if len(b) == 0 || len(b) > maxDigits {
			return false
		}
		n := new(big.Int).SetBytes(b)
		if b[0] >= 0x80 {
			n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
		}
		return withinPrecision(t, n)
	case "big-decimal": // the unscaled number as bytes, and the scale
		r := decoder{jsonout.New(), b}
		unscaled := r.sized()
		r.long()
		return len(unscaled) > 0 && len(r.data) == 0 && r.Err() == nil
	}
	return true
}

func withinPrecision(t *node, unscaled *big.Int) bool {
	precision, ok := intValue(t.source.Members()["precision"])
	return !ok || len(new(big.Int).Abs(unscaled).String()) <= precision
}

// parseDecimal returns the two's complement of a number of the decimal type t. It refuses a number
// that exceeds the type's scale, precision or size.
func parseDecimal(t *node, number json.Number) ([]byte, bool) {
	_, exponent, _ := strings.Cut(strings.ToLower(string(number)), "e")
	if e, _ := strconv.Atoi(exponent); len(number) > maxDigits || e < -maxDigits || e > maxDigits || t.scale < 0 || t.scale > maxDigits {
		return nil, false
	}
	r, ok := new(big.Rat).SetString(string(number))
	if !ok || !r.Mul(r, new(big.Rat).SetInt(new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(t.scale)), nil))).IsInt() {
		return nil, false
	}
	n := r.Num()
	if !withinPrecision(t, n) {
		return nil, false
	}
	negative := n.Sign() < 0
	if negative {
		n.Not(n)
	}
	size := n.BitLen()/8 + 1
	if t.kind == kindFixed {
		if size > t.size || t.size > maxDigits {
			return nil, false
		}
		size = t.size
	}
	b := n.FillBytes(make([]byte, size))
	if negative {
		for i := range b {
			b[i] = ^b[i]
		}
	}
	return b, true
}

// logicalKeys returns the properties that define the logical type of t, if Java knows that type and
// finds it valid. Normalization prints them first.
func logicalKeys(t *node) []string {
	name, _ := t.source.Text("logicalType")
	l, valid := timeTypes[name]
	valid = valid && l.kind == t.kind && !strings.Contains(name, ".") // not Debezium's
	switch name {
	case "uuid":
		valid = t.kind == kindString || t.kind == kindFixed && t.size == 16
	case "duration":
		valid = t.kind == kindFixed && t.size == 12
	case "big-decimal":
		valid = t.kind == kindBytes
	case "decimal":
		precision, _ := intValue(t.source.Members()["precision"])
		fits := t.kind == kindBytes || t.kind == kindFixed && float64(precision) <= math.Log10(2)*(8*float64(t.size)-1)
		switch {
		case !fits || precision <= 0 || t.scale < 0 || t.scale > precision:
		case t.scale == 0:
			return []string{"logicalType", "precision"}
		default:
			return []string{"logicalType", "precision", "scale"}
		}
	}
	if !valid {
		return nil
	}
	return []string{"logicalType"}
}
