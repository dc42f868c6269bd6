package quorum

import (
	"errors"
	"fmt"
	"slices"

	"ottla/internal/protocol/records"
	"ottla/internal/record"
)

// kraftVersion is the kraft.version of ottla's quorums. From 1 on, the log names the voters with
// their directories and addresses (KIP-853).
const kraftVersion = 1

// appendControl adds a control record to a control batch.
func appendControl(b *record.Builder, timestamp int64, t record.ControlType, m records.Message) *record.Builder {
	b.Append(record.Record{Timestamp: timestamp, Key: record.AppendControlKey(nil, t), Value: records.Append(nil, m, 0)})
	return b
}

// appendVoters adds the two records that name the voters. Apache Kafka's leader writes the same
// into a new log.
func appendVoters(b *record.Builder, timestamp int64, voters []Replica) *record.Builder {
	appendControl(b, timestamp, record.ControlKRaftVersion, &records.KRaftVersionRecord{KRaftVersion: kraftVersion})
	return appendControl(b, timestamp, record.ControlKRaftVoters, votersRecord(voters))
}

func votersRecord(voters []Replica) *records.VotersRecord {
	m := new(records.VotersRecord)
	for _, r := range voters {
		voter := records.VotersVoter{VoterID: r.NodeID, VoterDirectoryID: r.DirectoryID}
		voter.KRaftVersionFeature.MaxSupportedVersion = kraftVersion
		for _, e := range r.Endpoints {
			voter.Endpoints = append(voter.Endpoints, records.VotersEndpoint{Name: e.Name, Host: e.Host, Port: e.Port})
		}
		m.Voters = append(m.Voters, voter)
	}
	return m
}

// appendVotersBatch appends a control batch that names the voters, and nothing else.
func appendVotersBatch(dst []byte, timestamp int64, voters []Replica) []byte {
	b := record.NewBuilder(dst, record.BatchOptions{Flags: record.FlagControl})
	return appendVoters(b, timestamp, voters).Bytes()
}

// appendLeaderChange appends the control batch with which a new leader begins. group are the
// members of the quorum. If voters is not empty, the batch also names them with their addresses.
func appendLeaderChange(dst []byte, timestamp int64, leader int32, group []member, voters []Replica) []byte {
	b := record.NewBuilder(dst, record.BatchOptions{Flags: record.FlagControl})
	m := &records.LeaderChangeMessage{LeaderID: leader}
	for _, g := range group {
		m.Voters = append(m.Voters, records.LeaderChangeVoter{VoterID: g.nodeID})
	}
	// Raft does not say who voted for the leader, and nobody reads this field.
	m.GrantingVoters = []records.LeaderChangeVoter{{VoterID: leader}}
	appendControl(b, timestamp, record.ControlLeaderChange, m)
	if len(voters) > 0 {
		appendVoters(b, timestamp, voters)
	}
	return b.Bytes()
}

// appendSnapshotHead fills the first batch of a checkpoint.
func appendSnapshotHead(b *record.Builder, timestamp int64, head checkpointHead) *record.Builder {
	appendControl(b, timestamp, record.ControlSnapshotHeader, &records.SnapshotHeaderRecord{LastContainedLogTimestamp: head.timestamp})
	if len(head.voters) > 0 {
		appendVoters(b, timestamp, head.voters)
	}
	return b
}

// appendSnapshotFooter fills the last batch of a checkpoint.
func appendSnapshotFooter(b *record.Builder, timestamp int64) *record.Builder {
	return appendControl(b, timestamp, record.ControlSnapshotFooter, new(records.SnapshotFooterRecord))
}

// eachControl calls visit with each record of a control batch.
func eachControl(batch []byte, visit func(t record.ControlType, r record.Record) error) error {
	return record.Iterate(batch, func(r record.Record) error {
		t, err := record.ParseControlKey(r.Key)
		if err != nil {
			return err
		}
		return visit(t, r)
	})
}

// absorb reads the control records among batches, and updates leader and voters accordingly.
func absorb(batches []byte, leader *leadership, voters *[]Replica) error {
	return eachBatch(batches, func(h record.Header, batch []byte) error {
		if !h.Attributes.Control() {
			return nil
		}
		return eachControl(batch, func(t record.ControlType, r record.Record) error {
			switch t {
			case record.ControlLeaderChange:
				change := new(records.LeaderChangeMessage)
				err := decodeControl(r.Value, change)
				*leader = leadership{id: change.LeaderID, epoch: h.LeaderEpoch, offset: r.Offset}
				return err
			case record.ControlKRaftVoters:
				var err error
				*voters, err = parseVoters(r.Value)
				return err
			}
			return nil
		})
	})
}

// decodeControl decodes the value of a control record, which begins with its version.
func decodeControl(value []byte, m records.Message) error {
	if len(value) < 2 {
		return errors.New("a control record has no version: it is truncated")
	}
	return records.Decode(value, m, int16(value[0])<<8|int16(value[1]))
}

func parseVoters(value []byte) ([]Replica, error) {
	m := new(records.VotersRecord)
	if err := decodeControl(value, m); err != nil {
		return nil, err
	}
	voters := make([]Replica, 0, len(m.Voters))
	for _, v := range m.Voters {
		r := Replica{NodeID: v.VoterID, DirectoryID: v.VoterDirectoryID}
		for _, e := range v.Endpoints {
			r.Endpoints = append(r.Endpoints, Endpoint{Name: e.Name, Host: e.Host, Port: e.Port})
		}
		voters = append(voters, r)
	}
	return voters, nil
}

// parseSnapshotHead reads the first batch of a checkpoint.
func parseSnapshotHead(h record.Header, batch []byte) (checkpointHead, error) {
	var head checkpointHead
	found := false
	if !h.Attributes.Control() {
		return head, errors.New("it does not begin with a snapshot header")
	}
	err := eachControl(batch, func(t record.ControlType, r record.Record) error {
		switch t {
		case record.ControlSnapshotHeader:
			m := new(records.SnapshotHeaderRecord)
			err := decodeControl(r.Value, m)
			head.timestamp, found = m.LastContainedLogTimestamp, true
			return err
		case record.ControlKRaftVoters:
			var err error
			head.voters, err = parseVoters(r.Value)
			return err
		}
		return nil
	})
	if err == nil && !found {
		err = errors.New("it does not begin with a snapshot header")
	}
	if err != nil {
		return head, fmt.Errorf("snapshot header: %w", err)
	}
	return head, nil
}

// endsSnapshot reports whether a control batch is the footer of a checkpoint.
func endsSnapshot(batch []byte) (bool, error) {
	last := false
	err := eachControl(batch, func(t record.ControlType, _ record.Record) error {
		last = t == record.ControlSnapshotFooter
		return nil
	})
	return last, err
}

// sameVoters reports whether two lists name the same voters at the same addresses, in any order.
func sameVoters(a, b []Replica) bool {
	if len(a) != len(b) {
		return false
	}
	for _, r := range a {
		same := func(o Replica) bool {
			return o.NodeID == r.NodeID && o.DirectoryID == r.DirectoryID && slices.Equal(o.Endpoints, r.Endpoints)
		}
		if !slices.ContainsFunc(b, same) {
			return false
		}
	}
	return true
}
