// Package query finds records, for `ottla consume` and for the console's searches, live views and
// downloads. A [Query] says which records are wanted, and a [Reader] compares fetched batches with
// it. A [Tail] drives a Reader through ranges of offsets, or follows topics for ever.
//
// A record that does not match is compared where it lies in its batch, and costs no allocation.
// It is decoded only if it names a schema and the query depends on that part of it.
//
// "No match" is true: a filter that cannot be parsed is an error, and a record that cannot be
// compared is reported as a [Match] with a Problem.
package query

import (
	"encoding/json"
	"strconv"
	"strings"
	"time"

	"ottla/internal/admin"
	"ottla/internal/base/quote"
)

// A Query selects the records for which all its parts hold. The zero value selects all. Keys and
// values are compared as they are shown: decoded if they have a schema, and in hex if binary.
type Query struct {
	Keys       []string // the key is any of these
	Texts      []string // each is in the key, the value or a header
	IgnoreCase bool     // for Texts
	Fields     []string // conditions such as buyer.city=Berlin; see condition.go
	Headers    []string // conditions such as trace=7

	Partitions []int32 // empty for all
	// From and To bound the offsets in each partition, without To itself. Their zero values are
	// the start and the end.
	From, To admin.StartRule
	// Since and Until bound each record's own timestamp, without Until itself. Zero is no bound.
	Since, Until time.Time
}

// Check returns an error, with the remedy, if a condition cannot be parsed.
func (q *Query) Check() error {
	_, err := newFilter(q)
	return err
}

// HasConditions reports whether the content of a record decides about a match.
func (q *Query) HasConditions() bool {
	return len(q.Keys)+len(q.Texts)+len(q.Fields)+len(q.Headers) > 0
}

// ValueContains returns the entry of [Query.Fields] for a text anywhere in the value.
func ValueContains(text string) string {
	var condition strings.Builder
	condition.WriteString("$ contains ")
	quoted := json.NewEncoder(&condition)
	quoted.SetEscapeHTML(false)
	_ = quoted.Encode(text) // a string always has a JSON form
	return strings.TrimSuffix(condition.String(), "\n")
}

// Flags returns the flags of `ottla consume` that make the query, quoted for a shell.
func (q *Query) Flags() string {
	var words []string
	add := func(flag string, values ...string) {
		for _, v := range values {
			words = append(words, flag, v)
		}
	}
	for _, p := range q.Partitions {
		add("-p", strconv.Itoa(int(p)))
	}
	add("--offset", bounds(q.From, q.Since)...)
	add("--until", bounds(q.To, q.Until)...)
	add("--key", q.Keys...)
	add("--search", q.Texts...)
	add("--field", q.Fields...)
	add("--header", q.Headers...)
	if q.IgnoreCase {
		words = append(words, "-i")
	}
	return quote.Words(words...)
}

// bounds returns one end of a range as the values of --offset or --until.
func bounds(rule admin.StartRule, t time.Time) (values []string) {
	n := strconv.FormatInt(rule.N, 10)
	switch {
	case rule.Kind == "":
	case rule.Kind == "at", rule.Kind == "end" && rule.N < 0:
		values = append(values, n)
	case rule.Kind == "time":
		t = time.UnixMilli(rule.N)
	case rule.N == 0:
		values = append(values, rule.Kind)
	default:
		values = append(values, "+"+n)
	}
	if !t.IsZero() {
		values = append(values, "@"+t.UTC().Format(time.RFC3339Nano))
	}
	return values
}
