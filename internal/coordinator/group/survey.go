package group

import (
	"time"

	"ottla/internal/coordinator/share"
	"ottla/internal/metadata"
)

// Survey asks for a [Status] of each group, by id: the answer is a []Status.
type Survey struct{}

// A Status is what lists and metrics show of a group.
type Status struct {
	Group        string
	Type         string // classic, consumer, share or streams, as ListGroups prints it (KIP-848, KIP-1043)
	ProtocolType string // "consumer", or what the members of a classic group say; may be empty
	State        string // as ListGroups prints it
	Members      int
	// Rebalances goes up by one with each rebalance. It is the generation of a classic group and
	// the epoch of any other.
	Rebalances int32
	// Offsets are the committed offsets by topic and partition: of the next record to read.
	Offsets map[string]map[int32]int64
	// Reads are the topics in Offsets that the group seems to be reading: a member subscribes to
	// them, or there are no members, as with Flink, and the last commit is less than readLately
	// ago.
	Reads map[string]bool

	// SharePartitions are those of a share group. Its Offsets are empty until SetShareOffsets.
	SharePartitions []share.Key
	// Finished counts the records behind Offsets that a share group is done with.
	Finished map[string]map[int32]int64
}

// SetShareOffsets sets Offsets and Finished from the summaries of all SharePartitions. It leaves
// out a topic that is gone or of which a summary has failed, and partitions without start offset.
func (s *Status) SetShareOffsets(img *metadata.Image, summaries map[share.Key]share.Result) {
	s.Offsets, s.Finished = map[string]map[int32]int64{}, map[string]map[int32]int64{}
	var failed []string
	for _, k := range s.SharePartitions {
		switch t, r := img.Topic(k.TopicID), summaries[k]; {
		case t == nil:
		case r.Code != 0:
			failed = append(failed, t.Name)
		case r.State.StartOffset >= 0:
			if s.Offsets[t.Name] == nil {
				s.Offsets[t.Name], s.Finished[t.Name] = map[int32]int64{}, map[int32]int64{}
			}
			s.Offsets[t.Name][k.Partition] = r.State.StartOffset
			s.Finished[t.Name][k.Partition] = int64(max(r.State.DeliveryCompleteCount, 0))
		}
	}
	for _, name := range failed {
		delete(s.Offsets, name)
	}
}

// readLately is longer than most readers without members take from one commit to the next. Flink
// commits at each checkpoint.
const readLately = 12 * time.Minute

func (m *Machine) survey() []Status {
	out := make([]Status, 0, len(m.active)+len(m.packed))
	for id, g := range m.all() {
		s := g.status()
		s.Group, s.Offsets, s.Reads = id, map[string]map[int32]int64{}, map[string]bool{}
		for _, t := range g.offsets.topics {
			topic, partitions := t.name, t.partitions
			s.Offsets[topic] = make(map[int32]int64, len(partitions))
			last := int64(0)
			for _, o := range partitions {
				s.Offsets[topic][o.partition] = o.offset
				last = max(last, o.commitMs)
			}
			if g.hasMembers() && g.isSubscribed(topic) || !g.hasMembers() && m.nowMs()-last < readLately.Milliseconds() {
				s.Reads[topic] = true
			}
		}
		if g, ok := g.group.(*shareGroup); ok {
			s.SharePartitions = m.sharePartitions(id)
			for _, t := range g.topics {
				if g.isSubscribed(t.name) {
					s.Reads[t.name] = true
				}
			}
		}
		out = append(out, s)
	}
	return out
}
