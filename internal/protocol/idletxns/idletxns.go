// Package idletxns has the tagged fields by which a ListTransactions request bounds the idle
// transactional ids in its response. Kafka's listing has no pages, and Flink leaves millions of
// ids.
//
// An id is idle if it has no open or ending transaction. A broker that does not know the fields
// lists all ids.
package idletxns

import (
	"encoding/binary"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// tag is the number of the tagged field, in the request and in the response.
const tag = 10_060

// All is the limit of a request that has none.
const All = math.MaxInt32

// SetLimit asks for about n idle ids at most, from all brokers together.
func SetLimit(req *kmsg.ListTransactionsRequest, n int32) {
	req.UnknownTags.Set(tag, binary.BigEndian.AppendUint32(nil, uint32(n)))
}

// Limit returns the n of [SetLimit]. It is All if the field is missing or malformed.
func Limit(req *kmsg.ListTransactionsRequest) int32 {
	n := uint32(All)
	req.UnknownTags.Each(func(key uint32, value []byte) {
		if key == tag && len(value) == 4 {
			n = min(n, binary.BigEndian.Uint32(value))
		}
	})
	return int32(n)
}

// SetTruncated notes that a response omits idle ids because of the limit.
func SetTruncated(resp *kmsg.ListTransactionsResponse) { resp.UnknownTags.Set(tag, []byte{1}) }

// Truncated reports whether [SetTruncated] was called.
func Truncated(resp *kmsg.ListTransactionsResponse) (truncated bool) {
	resp.UnknownTags.Each(func(key uint32, _ []byte) { truncated = truncated || key == tag })
	return truncated
}
