package protocol

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// groupsTag is the tagged field of an Envelope with the groups of its principal: a compact string
// for each, without a count.
const groupsTag = 10160

// SetEnvelopeGroups adds the groups of its principal to an Envelope, unless they are nil.
func SetEnvelopeGroups(e *kmsg.EnvelopeRequest, groups []string) {
	if groups == nil {
		return
	}
	value := []byte{}
	for _, name := range groups {
		value = kbin.AppendCompactString(value, name)
	}
	e.UnknownTags.Set(groupsTag, value)
}

// EnvelopeGroups returns what [SetEnvelopeGroups] has added. It fails for a malformed field.
func EnvelopeGroups(e *kmsg.EnvelopeRequest) (groups []string, err error) {
	e.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag != groupsTag {
			return
		}
		b := kbin.Reader{Src: value}
		for groups = []string{}; b.Ok() && len(b.Src) > 0; {
			groups = append(groups, b.CompactString())
		}
		if !b.Ok() {
			groups, err = nil, errors.New("the groups of the principal are malformed")
		}
	})
	return groups, err
}
