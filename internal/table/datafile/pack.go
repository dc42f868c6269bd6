package datafile

import (
	"encoding/binary"

	"ottla/internal/schema/typed"
)

// A packed value is a tag and, unless it is null, a varint: the number itself, or the count of the
// bytes or items that follow.
const (
	nullTag = iota
	intTag
	bytesTag
	itemsTag
)

// Pack appends a compact form of v, for rows that wait in memory: a typed.Value takes 64 bytes for
// each field. The form needs no type, so it outlives a change of the schema. It is never stored.
func Pack(dst []byte, v typed.Value) []byte {
	switch {
	case !v.Valid:
		return append(dst, nullTag)
	case len(v.Bytes) > 0:
		return append(binary.AppendVarint(append(dst, bytesTag), int64(len(v.Bytes))), v.Bytes...)
	case len(v.Items) > 0:
		dst = binary.AppendVarint(append(dst, itemsTag), int64(len(v.Items)))
		for _, item := range v.Items {
			dst = Pack(dst, item)
		}
		return dst
	}
	return binary.AppendVarint(append(dst, intTag), v.Int)
}

// Unpack is the inverse of [Pack]. The value aliases src. An empty src is null.
func Unpack(src []byte, a *typed.Arena) (v typed.Value) {
	if len(src) > 0 {
		unpackTo(&v, src, a)
	}
	return v
}

func unpackTo(v *typed.Value, src []byte, a *typed.Arena) (rest []byte) {
	if src[0] == nullTag {
		return src[1:]
	}
	n, size := binary.Varint(src[1:])
	v.Valid, rest = true, src[1+size:]
	switch src[0] {
	case intTag:
		v.Int = n
	case bytesTag:
		v.Bytes, rest = rest[:n], rest[n:]
	case itemsTag:
		v.Items = a.Values(int(n))
		for i := range v.Items {
			rest = unpackTo(&v.Items[i], rest, a)
		}
	}
	return rest
}
