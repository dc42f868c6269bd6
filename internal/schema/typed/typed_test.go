package typed

import (
	"bytes"
	"fmt"
	"math"
	"math/big"
	"testing"
	"time"

	"pgregory.net/rapid"

	_ "ottla/test/rapidseed"
)

func bigOf(b []byte) *big.Int {
	n := new(big.Int).SetBytes(b)
	if len(b) > 0 && b[0] >= 0x80 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
	}
	return n
}

// shifted returns r × 10^exponent.
func shifted(r *big.Rat, exponent int) *big.Rat {
	power, _ := new(big.Rat).SetString(fmt.Sprint("1e", exponent))
	return power.Mul(power, r)
}

// checkDecimal requires the exact number in the fewest bytes, or an error if the type lacks it.
func checkDecimal(t *rapid.T, number *big.Rat, convert func(Type) (Value, error)) {
	for precision := 1; precision <= MaxPrecision; precision++ {
		typ := DecimalOf(precision, rapid.IntRange(0, precision).Draw(t, "scale"))
		want := shifted(number, typ.Scale)
		fits := want.IsInt() && len(new(big.Int).Abs(want.Num()).String()) <= precision
		got, err := convert(typ)
		if fits != (err == nil) || fits && (len(got.Bytes) == 0 || bigOf(got.Bytes).Cmp(want.Num()) != 0) {
			t.Fatalf("%v as %v: %x, %v", number, typ, got.Bytes, err)
		}
		if len(got.Bytes) > 1 && bigOf(got.Bytes[1:]).Cmp(want.Num()) == 0 {
			t.Fatalf("%x is longer than necessary", got.Bytes)
		}
	}
}

func TestDecimalValueAgreesWithBig(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		digits := rapid.OneOf(rapid.Byte(), rapid.SampledFrom([]byte{0, 0x7f, 0x80, 0xff}))
		unscaled, scale := rapid.SliceOfN(digits, 0, 20).Draw(t, "unscaled"), rapid.IntRange(-3, 40).Draw(t, "scale")
		number := shifted(new(big.Rat).SetInt(bigOf(unscaled)), -scale)
		checkDecimal(t, number, func(typ Type) (Value, error) { return DecimalValue(unscaled, scale, typ, new(Arena)) })
		got, err := DecimalValue(unscaled, scale, Type{Kind: String}, new(Arena))
		if want := number.FloatString(max(scale, 0)); err != nil || string(got.Bytes) != want {
			t.Fatalf("got %s, %v; want %s", got.Bytes, err, want)
		}
	})
}

func TestParseNumbersAgreesWithBig(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.StringMatching(`-?([0-9]{1,42}(\.[0-9]{1,9}0{0,40})?([eE][+-]?[0-9]{1,2})?|922337203685477580[789]|9{37,39})`).Draw(t, "text")
		number, _ := new(big.Rat).SetString(text)
		checkDecimal(t, number, func(typ Type) (Value, error) { return ParseDecimal([]byte(text), typ, new(Arena)) })
		if n, ok := ParseLong([]byte(text)); ok != (number.IsInt() && number.Num().IsInt64()) || ok && n != number.Num().Int64() {
			t.Fatalf("got %d, %t", n, ok)
		}
	})
	for _, text := range []string{"", "-", ".", "1e", "1.2.3", "1 ", "NaN", "0x1", "1e99999999999"} {
		if _, err := ParseDecimal([]byte(text), DecimalOf(10, 2), new(Arena)); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

func TestParseTimestampAgreesWithTime(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		at := time.Unix(rapid.Int64Range(-62e9, 253e9).Draw(t, "seconds"), rapid.Int64Range(0, 1e9-1).Draw(t, "nanos"))
		at = at.In(time.FixedZone("", 60*rapid.IntRange(-14*60, 14*60).Draw(t, "minutes")))
		for _, text := range []string{at.Format(time.RFC3339Nano), at.Format("2006-01-02 15:04:05.000000-0700"), at.UTC().Format("2006-01-02T15:04:05.999999")} {
			if got, ok := ParseTimestamp([]byte(text)); !ok || got != at.UnixMicro() {
				t.Fatalf("%s: got %d, %t; want %d", text, got, ok, at.UnixMicro())
			}
		}
	})
	for _, text := range []string{"", "2026-12-24", "2026-02-29T00:00:00Z", "0000-00-00 00:00:00", "2026-12-24T24:00:00Z", "2026-12-24T18:30:05.Z", "2026-12-24T18:30:05+1", "2026-12-24T18:30:05Zx"} {
		if _, ok := ParseTimestamp([]byte(text)); ok {
			t.Errorf("%q was accepted", text)
		}
	}
}

func TestConnect(t *testing.T) {
	const connect, debezium = "org.apache.kafka.connect.data.", "io.debezium.time."
	text := func(s string) Value { return BytesValue([]byte(s)) }
	for _, test := range []struct {
		name       string
		parameters map[string]string
		base       Kind
		value      Value
		want       string
	}{
		{connect + "Decimal", map[string]string{"scale": "2", "connect.decimal.precision": "5"}, Binary, text("\xcf\xc7"), "decimal(5, 2) -123.45"},
		{connect + "Decimal", map[string]string{"scale": "2", "connect.decimal.precision": "4"}, Binary, text("\xcf\xc7"), "the number does not fit decimal(4, 2)"},
		{connect + "Decimal", map[string]string{"scale": "6", "connect.decimal.precision": "65"}, Binary, text("\xcf\xc7"), `string "-0.012345"`},
		{connect + "Decimal", map[string]string{"scale": "0"}, Binary, text("\x01"), "decimal(38, 0) 1"},
		{connect + "Decimal", map[string]string{"scale": "2000000000"}, Binary, text("\x01"), "the decimal has more than 1000 digits"},
		{connect + "Date", nil, Int, IntValue(-1), "date 1969-12-31"},
		{connect + "Date", nil, Binary, text(""), "unchanged"},
		{connect + "Time", nil, Int, IntValue(1500), "long 1500000"},
		{connect + "Timestamp", nil, Long, IntValue(1500), "timestamptz 1970-01-01T00:00:01.5Z"},
		{connect + "Timestamp", nil, Long, IntValue(math.MaxInt64), "a time of 9223372036854775807 milliseconds is out of range"},
		{debezium + "Timestamp", nil, Long, IntValue(-1), "timestamp 1969-12-31T23:59:59.999"},
		{debezium + "MicroTimestamp", nil, Long, IntValue(1), "timestamp 1970-01-01T00:00:00.000001"},
		{debezium + "NanoTimestamp", nil, Long, IntValue(1), "unchanged"},
		{debezium + "MicroTime", nil, Long, IntValue(-838 * 3600e6), "unchanged"},
		{debezium + "IsoDate", nil, String, text("2024-02-29Z"), "date 2024-02-29"},
		{debezium + "ZonedTimestamp", nil, String, text("2026-12-24T18:30:05.25+01:00"), "timestamptz 2026-12-24T17:30:05.25Z"},
		{"", map[string]string{"__debezium.source.column.type": "BIGINT UNSIGNED"}, Long, IntValue(-1), "decimal(20, 0) 18446744073709551615"},
	} {
		got := "unchanged"
		if l, ok := Connect(test.name, test.parameters, Type{Kind: test.base}); ok {
			v, err := l.Convert(test.value, new(Arena))
			if got = fmt.Sprint(l.Type, " ", l.Type.Format(v)); err != nil {
				got = err.Error()
			}
		}
		if got != test.want {
			t.Errorf("%s: got %s, want %s", test.name, got, test.want)
		}
	}
}

func TestMapValueKeepsTheLastValue(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var items []Value
		last := map[byte]int64{}
		for i, key := range rapid.SliceOf(rapid.ByteMax(20)).Draw(t, "keys") {
			items, last[key] = append(items, BytesValue([]byte{key}), IntValue(int64(i))), int64(i)
		}
		got := MapValue(items, new(Arena)).Items
		if len(got) != 2*len(last) {
			t.Fatalf("got %v, want %v", got, last)
		}
		for i := 0; i < len(got); i += 2 {
			if last[got[i].Bytes[0]] != got[i+1].Int {
				t.Fatalf("got %v, want %v", got, last)
			}
		}
	})
}

func TestArenaPiecesAreZeroAndSeparate(t *testing.T) {
	var a Arena
	for range 3 {
		var pieces [][]byte
		for n := range 100 {
			piece := a.Bytes(n)
			if !bytes.Equal(piece, make([]byte, n)) || cap(piece) != n {
				t.Fatalf("Bytes(%d) = %x, with the capacity %d", n, piece, cap(piece))
			}
			pieces = append(pieces, append(piece[:0], bytes.Repeat([]byte{byte(n)}, n)...))
		}
		for n, piece := range pieces {
			if bytes.Count(piece, []byte{byte(n)}) != n {
				t.Fatalf("piece %d was overwritten: %x", n, piece)
			}
		}
		a.Reset()
	}
}
