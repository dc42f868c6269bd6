package group

import (
	"encoding/binary"
	"iter"
	"unique"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A classicProtocol is a protocol that a member supports, with the member's metadata for it.
//
// A consumer's metadata begins with its topics, which are the same for each of its assignors and
// usually for all members. Equal lists of topics therefore share their memory. Two protocols are
// equal if their names and metadata are.
type classicProtocol struct {
	name   string
	topics topicList
	rest   string // of the metadata
}

func newClassicProtocol(name string, metadata []byte) classicProtocol {
	end := topicsEnd(metadata)
	return classicProtocol{name, topicList(unique.Make(string(metadata[:end]))), string(metadata[end:])}
}

func protocolsOf(req *kmsg.JoinGroupRequest) []classicProtocol {
	out := make([]classicProtocol, len(req.Protocols))
	for i, p := range req.Protocols {
		out[i] = newClassicProtocol(p.Name, p.Metadata)
	}
	return out
}

// metadata returns a copy of the metadata.
func (p classicProtocol) metadata() []byte {
	topics := p.topics.encoded()
	return append(append(make([]byte, 0, len(topics)+len(p.rest)), topics...), p.rest...)
}

// A topicList is the start of a ConsumerProtocolSubscription, which is the same in all versions:
// the version, then an array of strings. It is empty for metadata that does not begin so.
type topicList unique.Handle[string]

// The positions of the array's length and of its first string.
const topicCountAt, topicsAt = 2, 6

// topicsEnd returns the length of the topicList with which metadata begins.
func topicsEnd(metadata []byte) int {
	if len(metadata) < topicsAt {
		return 0
	}
	left, end := binary.BigEndian.Uint32(metadata[topicCountAt:]), topicsAt
	for ; left > 0 && end+2 <= len(metadata); left-- {
		n := int16(binary.BigEndian.Uint16(metadata[end:]))
		if n < 0 {
			return 0
		}
		end += 2 + int(n)
	}
	if left > 0 || end > len(metadata) {
		return 0
	}
	return end
}

func (l topicList) encoded() string { return unique.Handle[string](l).Value() }

// names yields the topics. They share the memory of the list.
func (l topicList) names() iter.Seq[string] {
	return func(yield func(string) bool) {
		s := l.encoded()
		for at := topicsAt; at < len(s); {
			end := at + 2 + int(s[at])<<8 + int(s[at+1])
			if !yield(s[at+2 : end]) {
				return
			}
			at = end
		}
	}
}
